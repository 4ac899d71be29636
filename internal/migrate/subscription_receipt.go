package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A published message reaches only the subscriptions that exist at the new broker at that time and
// that match one of its topics. A message therefore never counts as moved in general. Each stream
// has a receipt for each message that it has received at the new broker and not yet acknowledged at
// the old broker. A message is published whenever a stream reaches it without a receipt.
//
// The record of a batch lists the messages with their topics, and the subscriptions that existed.
// The next run restores the receipts from these records.

// A receipt proves that a message was published to one topic while the subscription existed.
type receipt struct {
	topic    string // "" means all topics
	record   *record
	restored bool // the record is from an interrupted run
}

// topicsOf returns the topics of a message, or one empty name if it is not addressed to topics.
func topicsOf(d *wire.MessageDispatch) []string {
	to := cmp.Or(d.Message.Destination, d.Destination)
	if to == nil || to.Kind != wire.TypeTopic {
		return []string{""}
	}
	return strings.Split(to.Name, ",")
}

// addReceipts records that the batch with the record r delivers a message to the subscription.
func (s *stream) addReceipts(d *wire.MessageDispatch, r *record) {
	key := messageKey(d)
	for _, topic := range topicsOf(d) {
		s.receipts[key] = append(s.receipts[key], receipt{topic: topic, record: r})
	}
}

// needs reports whether a pending message has not reached the subscription at the new broker.
func (s *stream) needs(d *wire.MessageDispatch) bool {
	receipts := s.receipts[messageKey(d)]
	return slices.ContainsFunc(topicsOf(d), func(topic string) bool {
		return !slices.ContainsFunc(receipts, func(r receipt) bool {
			return (r.topic == topic || r.topic == "") && (!r.restored || r.record.proves(d))
		})
	})
}

// topicSeparator separates a message key from a topic in a line of a record. A line without a topic
// applies to all topics.
const topicSeparator = "\x1f"

// recordLines returns one line for each topic that a message is published to.
func recordLines(d *wire.MessageDispatch) (lines string) {
	for _, topic := range topicsOf(d) {
		lines += messageKey(d) + topicSeparator + topic + "\n"
	}
	return lines
}

// receiverPrefix starts the lines of a record that name a subscription. Such a line is no message key.
const receiverPrefix = "receiver "

func (s *Subscription) receiverLine() string {
	return fmt.Sprintf("%s%q %q\n", receiverPrefix, s.Client, s.Name)
}

// receiverLines returns the record lines of the subscriptions that exist at the new broker.
func receiverLines(streams []*stream) string {
	var lines strings.Builder
	for _, s := range streams {
		if s.exists {
			lines.WriteString(s.sub.receiverLine())
		}
	}
	return lines.String()
}

// namesReceivers reports whether the record lists subscriptions. A record without them
// applies to all subscriptions that the new broker has.
func (r *record) namesReceivers() bool { return strings.Contains(r.ids, "\n"+receiverPrefix) }

// names reports whether the record lists the subscription.
func (r *record) names(s *Subscription) bool { return strings.Contains(r.ids, "\n"+s.receiverLine()) }

// restoreReceipts fills s.receipts from the records of interrupted runs.
func (s *stream) restoreReceipts(records []*record) {
	for _, r := range records {
		applies := s.found != nil
		if r.namesReceivers() {
			applies = r.names(s.sub)
		}
		if !applies {
			continue
		}
		for line := range strings.Lines(r.ids) {
			if !strings.HasPrefix(line, receiverPrefix) {
				key, topic, _ := strings.Cut(strings.TrimSuffix(line, "\n"), topicSeparator)
				s.receipts[key] = append(s.receipts[key], receipt{topic: topic, record: r, restored: true})
			}
		}
	}
}

// dropTaken removes the acknowledged messages from the buffer, together with their receipts. A
// receipt stays while the buffer has another copy of the message. A restored receipt always stays,
// because it may be for a copy that has not been buffered yet.
func (s *stream) dropTaken() {
	for _, d := range s.pending[:s.taken] {
		key := messageKey(d)
		for _, r := range s.receipts[key] {
			r.record.matched = true
		}
		if s.buffered[key] = s.buffered[key][1:]; len(s.buffered[key]) == 0 {
			delete(s.buffered, key)
			if s.receipts[key] = slices.DeleteFunc(s.receipts[key], func(r receipt) bool { return !r.restored }); len(s.receipts[key]) == 0 {
				delete(s.receipts, key)
			}
		}
	}
	s.pending, s.taken = s.pending[s.taken:], 0
}

// deleteAcknowledged deletes the records in w.kept that hold no receipt for a buffered message.
func (m *mover) deleteAcknowledged(ctx context.Context, w *writer, streams []*stream) error {
	needed := map[*record]bool{}
	for _, s := range streams {
		for key := range s.buffered {
			for _, r := range s.receipts[key] {
				needed[r.record] = true
			}
		}
	}
	all := w.kept
	w.kept = nil
	for _, r := range all {
		if needed[r] {
			w.kept = append(w.kept, r)
		} else if err := m.records.deleteNew(ctx, r.name); err != nil {
			return err
		}
	}
	return nil
}

// mayConcern reports whether the record may hold receipts for the subscription. A record without
// receivers has at most a topic. Without one, it belongs to the set in which its messages were found.
func (r *record) mayConcern(s *Subscription) bool {
	if r.namesReceivers() {
		return r.names(s)
	}
	if topic, ok := strings.CutPrefix(r.place, groupPrefix+" "); ok {
		return s.Topic == topic
	}
	return !r.matched && !s.isBridge() && !s.isShared()
}

// deleteRestored deletes the records of interrupted runs after the streams have been emptied. An
// interrupted run may have moved a different set of subscriptions, so a record stays if it may
// concern a subscription of the old broker that this run has not emptied.
func (m *mover) deleteRestored(ctx context.Context, records []*record, streams []*stream) error {
	if len(records) == 0 {
		return nil
	}
	if m.emptied == nil {
		m.emptied = map[[2]string]bool{}
	}
	for _, s := range streams {
		m.emptied[[2]string{s.sub.Client, s.sub.Name}] = true
	}
	others, err := (&Options{From: m.opt.From}).listDurables(ctx, &brokerState{})
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(k Subscription) bool { return m.emptied[[2]string{k.Client, k.Name}] })
	return m.records.deleteFinished(ctx, m.from, slices.DeleteFunc(records, func(r *record) bool {
		return slices.ContainsFunc(others, func(k Subscription) bool { return r.mayConcern(&k) })
	}))
}
