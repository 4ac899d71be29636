package migrate

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A merger merges the messages of several streams into one order that is consistent with each
// stream.
//
// A stream buffers only the start of its backlog. A message that is missing from a buffer may
// therefore still be pending. The merger orders messages by their arrival time, and departs from
// that order only if the buffers or the subscriptions show that it is wrong.
type merger struct {
	streams    []*stream
	laterCount map[string]int                               // by message key, the number of streams that have the message behind their next message
	lanes      map[*stream]map[lane][]*wire.MessageDispatch // see firstInLane
}

func newMerger(streams []*stream) *merger {
	g := &merger{streams, map[string]int{}, map[*stream]map[lane][]*wire.MessageDispatch{}}
	for _, s := range streams {
		for _, d := range s.pending[min(1, len(s.pending)):] {
			g.laterCount[messageKey(d)]++
		}
	}
	return g
}

// A candidate is a message that is the next message of some streams.
type candidate struct {
	*wire.MessageDispatch
	key     string
	leading []*stream // the streams whose next message it is
}

// next returns the message to publish next, and the streams that have it as their next message. No
// stream has that message at a later position, unless priorities have ordered the streams
// differently.
func (g *merger) next() (first *wire.MessageDispatch, leading []*stream) {
	all := g.candidates()
	if len(all) == 0 {
		return nil, nil
	}
	i := 0
	if len(all) > 1 {
		i = slices.IndexFunc(all, func(c *candidate) bool { return g.laterCount[c.key] == 0 && !g.expectedLater(c) && !g.premature(c) })
	}
	if i < 0 {
		i = max(slices.IndexFunc(all, func(c *candidate) bool { return !g.premature(c) }), 0)
	}
	return all[i].MessageDispatch, all[i].leading
}

// candidates returns the next messages of the streams, sorted by laterCount and then by age.
func (g *merger) candidates() (all []*candidate) {
	byKey := map[string]*candidate{}
	for _, s := range g.streams {
		d := s.head()
		if d == nil {
			continue
		}
		key := messageKey(d)
		if byKey[key] == nil {
			byKey[key] = &candidate{MessageDispatch: d, key: key}
			all = append(all, byKey[key])
		}
		byKey[key].leading = append(byKey[key].leading, s)
	}
	slices.SortStableFunc(all, func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(g.laterCount[a.key], g.laterCount[b.key]), cmp.Compare(arrival(a.Message), arrival(b.Message)),
			cmp.Compare(a.Message.MessageID.ProducerSequenceID, b.Message.MessageID.ProducerSequenceID))
	})
	return all
}

// arrival returns the time that orders a message among the messages of other subscriptions. A
// migration or an import fills one subscription after the other. The arrival times of its messages
// therefore do not show the order of publication, and their timestamps are used instead.
func arrival(m *wire.Message) int64 {
	if m.MessageID.Untagged() != m.MessageID {
		return m.Timestamp
	}
	return cmp.Or(m.BrokerInTime, m.Timestamp)
}

// receivers returns the streams that need a message, and the first copy that each of them needs.
// They include the streams that have the message at a later position.
func (g *merger) receivers(key string) (all []*stream, copies []*wire.MessageDispatch) {
	for _, s := range g.streams {
		if i := slices.IndexFunc(s.buffered[key], s.needs); i >= 0 {
			all, copies = append(all, s), append(copies, s.buffered[key][i])
		}
	}
	return all, copies
}

// checkSameMessage returns a refusal if another message has the key of d, because the merge would publish only one of them.
func (g *merger) checkSameMessage(d *wire.MessageDispatch) error {
	key := messageKey(d)
	for _, s := range g.streams {
		for _, other := range s.buffered[key] {
			first := s.buffered[key][0] // the copies of different subscriptions or topics can differ in the broker's properties
			if !bytes.Equal(other.Message.Content, d.Message.Content) || other.Message.Timestamp != d.Message.Timestamp ||
				copyKey(other) == copyKey(first) && !bytes.Equal(other.Message.Properties, first.Message.Properties) {
				return &peer.Refused{Message: fmt.Sprintf("different messages have the id %s: let the application of %s consume its messages at the old broker, "+
					"stop the application, and run this again", d.Message.MessageID, s.sub)}
			}
		}
	}
	return nil
}

// expectedLater reports whether a subscription that exists at the new broker would receive c ahead
// of its own next message.
func (g *merger) expectedLater(c *candidate) bool {
	return slices.ContainsFunc(g.streams, func(s *stream) bool {
		return s.exists && s.head() != nil && !slices.Contains(c.leading, s) && s.filter.matches(c.MessageDispatch)
	})
}

// premature reports whether publishing c now would create a subscription at the new broker too
// early. That subscription would then also receive the next message of another stream, although
// that message is not pending for the subscription.
func (g *merger) premature(c *candidate) bool {
	return slices.ContainsFunc(c.leading, func(s *stream) bool { return !s.exists && slices.ContainsFunc(g.streams, s.startsAfter) })
}

// startsAfter reports whether the buffers prove that the backlog of s starts after the next message
// of other. The message must match s and be missing from its buffer. That buffer must also hold the
// whole backlog, or a message that follows in other.
func (s *stream) startsAfter(other *stream) bool {
	if other.head() == nil || !s.lacks(other.head()) {
		return false
	}
	return s.whole || slices.ContainsFunc(other.pending[other.taken:], func(d *wire.MessageDispatch) bool { return len(s.buffered[messageKey(d)]) > 0 })
}

// advance moves the given streams past their next message, and reports whether any of them has run
// out of buffered messages.
func (g *merger) advance(leading []*stream) (exhausted bool) {
	for _, s := range leading {
		if s.taken++; s.taken == len(s.pending) {
			exhausted = true
		} else {
			g.laterCount[messageKey(s.pending[s.taken])]--
		}
	}
	return exhausted
}
