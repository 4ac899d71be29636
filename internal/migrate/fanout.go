package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// ActiveMQ applies virtual topics, composite destinations and mirrored queues to every message that
// it receives. The old broker has already made those copies, so they would be duplicated. Three
// steps prevent that:
//
//  1. A probe finds the destinations that a message reaches (fanout_probe.go).
//  2. The batch is refused if an application could receive a copy.
//  3. The copies are removed from the queues after the batch. A record in the batch's transaction
//     lists the queues, so the next run removes the copies after an interruption.

// errCopies is returned if the new broker would deliver a message to a consumer that must not
// receive it.
var errCopies = errors.New("the new broker would deliver extra messages")

// copiesPlace is the value of record.place in a record that lists unwanted copies of a batch. The
// first line of such a record is a selector for the copies, and each further line names a queue
// that holds them.
const copiesPlace = "copies"

// maxBacklog is the maximum number of messages that may precede the unwanted copies in a queue.
// ActiveMQ applies a selector only to the first maxPageSize messages, 200 by default, so it would
// not find copies behind a long backlog.
const maxBacklog = 100

// checkFanOut finds the queues into which the new broker will copy a batch, and stores their names
// in w.copies. It returns errCopies if an application could receive a copy before it is removed.
func (m *mover) checkFanOut(ctx context.Context, w *writer, all []*wire.MessageDispatch) error {
	w.copies = nil
	if !m.prober.enabled {
		return nil
	}
	routes, err := m.routesOf(ctx, w, all)
	if err != nil {
		return err
	}
	copies := map[wire.Destination]wire.Destination{} // maps the destination of each copy to the original destination
	for origin, r := range routes {
		if name := activeMQName(origin.Name); r.dropped && name != origin.Name {
			return &peer.Refused{Message: fmt.Sprintf("ActiveMQ would shorten the name %q to %q: let the clients consume its messages at the old broker, and run this again", origin.Name, name)}
		}
		// AllowCopies does not apply, because a filter or removeCopies could take the only copy.
		if r.dropped {
			return &peer.Refused{Message: fmt.Sprintf("the new broker forwards messages of %s without keeping them: remove that forwardOnly composite destination from its configuration, and run this again", destinationURI(&origin))}
		}
		for d := range r.copies {
			copies[d] = origin
		}
	}
	if len(copies) == 0 {
		return nil
	}
	state, err := m.to.readAdvisories(ctx)
	if err != nil {
		return err
	}
	for _, d := range slices.SortedFunc(maps.Keys(copies), func(a, b wire.Destination) int { return cmp.Compare(destinationURI(&a), destinationURI(&b)) }) {
		obstacle, err := m.copyObstacle(ctx, state, copies[d], d)
		switch origin := copies[d]; {
		case err != nil:
			return err
		case obstacle != "" && !m.opt.AllowCopies:
			return fmt.Errorf("%w: it copies %s to %s, %s, and run this again", errCopies, destinationURI(&origin), destinationURI(&d), obstacle)
		case obstacle == "" && d.Kind == wire.TypeQueue:
			w.copies = append(w.copies, d.Name)
		}
	}
	return nil
}

// copyObstacle checks whether unwanted copies from origin in the destination d of the new broker would reach an
// application. If so, it returns the reason and the remedy as part of an error message. Otherwise
// it returns "".
func (m *mover) copyObstacle(ctx context.Context, state *brokerState, origin, d wire.Destination) (string, error) {
	// A consumer of d would also get the batch's own messages or records, which have the same transaction id.
	if d.Kind == wire.TypeQueue && (origin.Kind == d.Kind && overlap(message.Queue, origin.Name, d.Name) || overlap(message.Queue, Records, d.Name)) {
		return "where a wildcard prevents the removal of the copies; remove the forwarding from its configuration", nil
	}
	if state.hasConsumers(d) {
		return "which has consumers there; stop them", nil
	}
	if d.Kind == wire.TypeQueue {
		q := Queue{Name: d.Name}
		if err := m.to.countQueue(ctx, &q); err != nil || q.Messages <= maxBacklog {
			return "", err
		}
		return fmt.Sprintf("where the copies cannot be removed because more than %d messages precede them; let the consumers of that queue empty it, then stop them", maxBacklog), nil
	}
	all, err := m.targetSubscriptions(ctx)
	if i := slices.IndexFunc(all, func(s Subscription) bool { return topicsOverlap(s.Topic, d.Name) }); i >= 0 {
		return fmt.Sprintf("which has the durable subscription %s there; remove the forwarding from its configuration", &all[i]), nil
	}
	return "", err
}

// targetSubscriptions returns the durable subscriptions of the new broker.
func (m *mover) targetSubscriptions(ctx context.Context) ([]Subscription, error) {
	return (&Options{From: m.opt.To}).listDurables(ctx, &brokerState{})
}

// hasConsumers reports whether an application consumes from a destination.
func (a *brokerState) hasConsumers(d wire.Destination) bool {
	for c := range a.consumers {
		if c.Kind == d.Kind && overlap(kindOf(&d), c.Name, d.Name) {
			return true
		}
	}
	return false
}

// copiesRecord returns the record of the copies that a transaction makes, or nil if it makes none.
func (w *writer) copiesRecord(tx *wire.LocalTransactionID, from string) *record {
	if len(w.copies) == 0 {
		return nil
	}
	selector := fmt.Sprintf("JMSXProducerTXID = 'TX:%s:%d'", tx.ConnectionID.Value, tx.Value)
	return &record{name: newBatchName(), from: from, place: copiesPlace, ids: selector + "\n" + strings.Join(w.copies, "\n")}
}

// removeCopies removes the unwanted copies that r lists from the new broker, and then deletes r. It
// does nothing if r is nil. Every error ends the migration run, because the selector might no
// longer find the copies once more messages are in their queues.
func (m *mover) removeCopies(ctx context.Context, r *record) error {
	if r == nil {
		return nil
	}
	lines := strings.Split(r.ids, "\n")
	for _, name := range lines[1:] {
		if err := m.removeSelected(ctx, &wire.Destination{Kind: wire.TypeQueue, Name: name}, lines[0]); err != nil {
			return fmt.Errorf("remove duplicates from queue://%s at %s: %s", name, m.to, err.Error())
		}
	}
	return m.records.deleteNew(ctx, r.name)
}

// removeSelected consumes the selected messages of a queue at the new broker until a browser finds no more of them.
func (m *mover) removeSelected(ctx context.Context, queue *wire.Destination, selector string) error {
	for last := time.Now(); time.Since(last) < responseTimeout; {
		// See sourceConsumer: no bridge may forward the queue's own messages yet, and ActiveMQ must forget
		// untagged copies, which have the ids of those messages.
		r, err := m.to.subscribe(ctx, &wire.ConsumerInfo{Destination: queue, Selector: selector, DispatchAsync: true, NetworkSubscription: true, BrokerPath: m.from.distantPath()})
		if err != nil {
			return err
		}
		for {
			b, err := r.nextBatch(ctx)
			if err != nil {
				return err
			}
			if len(b.messages) == 0 {
				break
			}
			if err := r.commitAck(ctx, b.messages); err != nil {
				return err
			}
			last = time.Now()
		}
		if err := r.close(ctx); err != nil {
			return err
		}
		if left, err := m.to.countSelected(ctx, queue, selector); err != nil || left == 0 {
			return err
		}
		if err := timing.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return fmt.Errorf("the broker does not deliver the messages that match %s: stop the queue's consumers", selector)
}
