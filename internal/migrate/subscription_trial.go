package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// The new broker applies the selector of a subscription again to each moved message, and its result
// can differ from that of the old broker. The move changes some values, such as JMSXUserID, and the
// brokers interpret some expressions differently. The new broker must therefore evaluate the
// selectors. A trial publishes each batch to a temporary topic that has a consumer for each selector.

// checkSelectors returns an error unless the selectors at the new broker accept the messages of a
// batch for exactly the subscriptions that need them. sent is the record of the batch.
func (m *mover) checkSelectors(ctx context.Context, w *writer, streams []*stream, all []*wire.MessageDispatch, sent *record) error {
	filters := slices.Clone(w.otherSubscriptions)
	for _, s := range streams {
		if s.exists || s.dormant() {
			filters = append(filters, s.filter)
		}
	}
	filters = slices.DeleteFunc(filters, func(f filter) bool { return strings.TrimSpace(f.sub.Selector) == "" })
	if len(filters) == 0 {
		return nil
	}
	accepted, err := w.trial(ctx, filters, all)
	if err != nil {
		return fmt.Errorf("test the selectors at the new broker: %w", err)
	}
	for _, f := range filters {
		s := streamOf(streams, f.sub)
		for i, d := range all {
			topics := topicsOf(d)
			needed := s != nil && slices.Contains(s.receipts[sent.keys[i]], receipt{topic: topics[0], record: sent})
			switch selected := accepted[f.sub.Selector][i]; {
			case needed && !selected:
				return &peer.Refused{Message: fmt.Sprintf("the selector %q of the subscription %s would reject its pending message %s at the new broker; "+
					"let its application consume its messages at the old broker, stop the application, and run this again", f.sub.Selector, f.sub, d.Message.MessageID)}
			case !needed && selected && !m.opt.AllowCopies && topicsOverlap(f.sub.Topic, strings.Join(topics, ",")):
				return fmt.Errorf("%w: the selector %q of the subscription %s would accept message %s there, which is not pending for that subscription; "+
					"let the applications consume their messages at the old broker, stop them, and run this again", errCopies, f.sub.Selector, f.sub, d.Message.MessageID)
			}
		}
	}
	return nil
}

// trial returns, by selector, which messages the new broker selects. After an error, the temporary
// topic ends with the connection.
func (w *writer) trial(ctx context.Context, filters []filter, all []*wire.MessageDispatch) (accepted map[string][]bool, err error) {
	to, err := w.conn.createTemp(ctx, wire.TypeTempTopic)
	if err != nil {
		return nil, err
	}
	consumers, withBodies := map[string]*consumer{}, false
	for _, f := range filters {
		withBodies = withBodies || f.selector == nil // XPATH reads the body
		if text := f.sub.Selector; consumers[text] == nil {
			// OR has the lowest precedence, so the addition only lets the end marker through.
			info := &wire.ConsumerInfo{Destination: to, Selector: text + " OR " + probeProperty + " = TRUE", PrefetchSize: int32(len(all) + maxPrefetch)}
			if consumers[text], err = w.conn.subscribe(ctx, info); err != nil {
				return nil, err
			}
		}
	}
	positions, err := w.sendTrial(ctx, to, all, withBodies)
	if err != nil {
		return nil, err
	}
	accepted = map[string][]bool{}
	for text, r := range consumers {
		if accepted[text], err = r.readTrial(ctx, positions, len(all)); err != nil {
			return nil, err
		}
		if err := r.close(ctx); err != nil {
			return nil, err
		}
	}
	return accepted, w.conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: w.conn.ID(), Destination: to, OperationType: wire.RemoveDestination})
}

// sendTrial sends copies of the messages and an end marker to a temporary topic. It uses
// transactions, as the batch does. It returns the positions in all by the sequence number of the copy.
func (w *writer) sendTrial(ctx context.Context, to *wire.Destination, all []*wire.MessageDispatch, withBodies bool) (positions map[int64]int, err error) {
	var copies []*wire.Message
	positions = map[int64]int{}
	for i, d := range all {
		m, err := w.trialCopy(d, withBodies)
		if err != nil {
			return nil, &peer.Refused{Message: err.Error()}
		}
		copies, positions[m.MessageID.ProducerSequenceID] = append(copies, m), i
	}
	marker := w.conn.assignID(&wire.Message{Kind: wire.TypeMessage, BrokerPath: w.path})
	if marker.Properties, err = wire.AppendMap(nil, []wire.Property{{Name: probeProperty, Value: true}}); err != nil {
		return nil, err
	}
	for rest := append(copies, marker); len(rest) > 0; {
		if rest, err = w.conn.sendTrialPart(ctx, to, rest); err != nil {
			return nil, err
		}
	}
	return positions, nil
}

// ActiveMQ keeps the messages of a transaction in memory until the commit. Producer flow control
// therefore blocks a transaction forever if it exceeds the free memory. The policies of ordinary
// topics do not apply to a temporary topic, so a trial uses small transactions.
const (
	trialPartBytes    = 128 << 10 // the size at which a transaction of a trial is full
	trialPartMessages = 100       // ActiveMQ adds 1 KiB to the size of each message
)

// sendTrialPart sends the first messages in one transaction, and returns the others.
func (conn *connection) sendTrialPart(ctx context.Context, to *wire.Destination, all []*wire.Message) (rest []*wire.Message, err error) {
	tx := conn.newTransaction()
	if err := conn.step(ctx, tx, wire.Begin); err != nil {
		return nil, err
	}
	n := 0
	for size := 0; n < min(len(all), trialPartMessages) && size < trialPartBytes; n++ {
		all[n].Destination = to
		size += approxSize(all[n])
		if err := conn.sendIn(ctx, tx, all[n]); err != nil {
			return nil, err
		}
	}
	return all[n:], conn.step(ctx, tx, wire.CommitOnePhase)
}

// trialCopy returns a message with a new identity that looks to a selector like the published message.
func (w *writer) trialCopy(d *wire.MessageDispatch, withBody bool) (*wire.Message, error) {
	m, err := w.convert(d)
	if err != nil {
		return nil, err
	}
	w.renewIdentity(m)
	// JMSDestination is the original destination, which ActiveMQ replaces if it splits a list.
	if strings.Contains(m.Destination.Name, ",") {
		m.OriginalDestination = nil
	}
	m.OriginalDestination = cmp.Or(m.OriginalDestination, m.Destination)
	if m.Expiration != 0 { // an expired copy would count as rejected, and could become a dead letter
		m.Expiration = max(m.Expiration, time.Now().Add(24*time.Hour).UnixMilli())
	}
	if !withBody {
		m.Kind, m.Content, m.Compressed = wire.TypeMessage, nil, false
	}
	return m, nil
}

// readTrial reads up to the end marker, and returns which of the n messages have arrived.
func (r *consumer) readTrial(ctx context.Context, positions map[int64]int, n int) ([]bool, error) {
	wait, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	arrived := make([]bool, n)
	for {
		d, err := r.next(wait)
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = &peer.Refused{Message: fmt.Sprintf("no result for the selector %q within %v", r.info.Selector, responseTimeout)}
		}
		if err != nil {
			return nil, err
		}
		if d.Message == nil || d.Message.MessageID == nil {
			continue
		}
		i, isCopy := positions[d.Message.MessageID.ProducerSequenceID]
		if !isCopy {
			return arrived, nil
		}
		arrived[i] = true
	}
}
