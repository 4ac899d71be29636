package master

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The consumer queues with one name at two bridged brokers act as one queue. If a bridge forwards the virtual topic too, both
// brokers would put a copy into that queue. A message therefore records the queues that it has fed. The bridge names those
// that it forwards, and the receiving broker skips them. A queue that only the receiver has still gets its copy there.

// takeFedQueues removes broker.FedQueues from a message, and notes the queues in s if a bridge has named them.
func (c *localConn) takeFedQueues(s *outgoing, m *message.Message) *message.Message {
	if _, listed := m.Property(broker.FedQueues); !listed {
		return m
	}
	if c.negotiated {
		for name := range strings.SplitSeq(textProperty(m, broker.FedQueues), ",") {
			put(&s.fedBefore, name, true)
		}
	}
	return m.Without(broker.FedQueues)
}

// feedOnce records the consumer queues of a routed message for the bridges that forward it. It then removes those that
// an earlier broker has fed from the targets.
func (s *outgoing) feedOnce(rules *ruleSet) {
	if len(s.topics) == 0 || !slices.ContainsFunc(s.boxes, func(b *mailbox) bool { return b.dest.Kind == message.Queue }) {
		return
	}
	virtual := rules.virtualTopics()
	if s.reachesBridge() {
		var fed []store.QueueID
		for _, b := range s.boxes {
			if virtual.feed(b.dest) {
				fed = append(fed, b.id)
			}
		}
		if len(fed) > 0 {
			s.msg = s.msg.With(message.FedProperty, formatRanges(fed))
		}
	}
	if len(s.fedBefore) > 0 { // a cached route may share the slice
		s.boxes = slices.DeleteFunc(slices.Clone(s.boxes), func(b *mailbox) bool { return s.fedBefore[b.dest.Name] && virtual.feed(b.dest) })
	}
}

// reachesBridge reports whether a bridge subscribes to one of the message's topics.
func (s *outgoing) reachesBridge() bool {
	for _, t := range s.topics {
		if set := t.topic.recipients(); set != nil {
			for l := range set.members() {
				if l.sub.conn.negotiated {
					return true
				}
			}
		}
	}
	return slices.ContainsFunc(s.boxes, (*mailbox).ofBridge)
}

// withoutFed returns m without message.FedProperty, or a sender's imitation of it.
func withoutFed(m *message.Message) *message.Message {
	if _, recorded := m.Property(message.FedProperty); recorded {
		return m.Without(message.FedProperty)
	}
	return m
}

// withFedQueues returns m with the names of the recorded queues that still exist.
func (ms *master) withFedQueues(m *message.Message, record string) *message.Message {
	var names []string
	for _, id := range parseRanges(record) {
		if q, ok := ms.cfg.Store.Queue(id); ok && q.Subscription == nil && q.Binned == nil {
			names = append(names, q.Name)
		}
	}
	if len(names) == 0 {
		return m
	}
	return m.With(broker.FedQueues, strings.Join(names, ","))
}

// formatRanges returns the value of message.FedProperty. It sorts ids.
func formatRanges(ids []store.QueueID) string {
	slices.Sort(ids)
	var ranges []string
	for len(ids) > 0 {
		n, text := 1, strconv.FormatUint(uint64(ids[0]), 10)
		for n < len(ids) && ids[n] == ids[n-1]+1 {
			n++
		}
		if n > 1 {
			text += "-" + strconv.FormatUint(uint64(ids[n-1]), 10)
		}
		ranges, ids = append(ranges, text), ids[n:]
	}
	return strings.Join(ranges, ",")
}

// maxFedQueues limits the result of parseRanges, because an earlier release has stored any property of a sender.
const maxFedQueues = 1 << 15

// parseRanges is the inverse of formatRanges. It returns nil for an invalid text.
func parseRanges(text string) (ids []store.QueueID) {
	for one := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(one, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(to, 10, 63)
		if firstErr != nil || lastErr != nil {
			return nil
		}
		for id := first; id <= last && len(ids) < maxFedQueues; id++ {
			ids = append(ids, store.QueueID(id))
		}
	}
	return ids
}
