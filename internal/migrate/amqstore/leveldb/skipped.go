package leveldb

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// An ackHistory holds the messages and acknowledgements of a subscription that are in the log.
//
// The index has one position for each subscription. An acknowledgement out of order, or a message that
// does not match the selector, moves that position past the pending messages, and ActiveMQ then deletes them
// from the index. The log still has each message and each acknowledgement.
type ackHistory struct {
	open            map[int64]content.Ref // unacknowledged messages, by sequence number
	replaced        map[int64]*reuse      // the open numbers that were used again after a restart
	created         bool                  // the next position is the initial one
	covered         int64                 // number of sequence numbers that precede the subscription or occur in the log
	last            int64                 // the last position in the log
	lastGap         int64                 // state.gapEnd at that record
	from, to        int64                 // the latest run of consecutive sequence numbers in the log
	highest         int64                 // the highest acknowledged number in the log
	acks            []span                // the acknowledged numbers since lastGap
	first, firstGap int64                 // the lowest number among the messages since the gap that ends at firstGap
}

// A span is a range of sequence numbers that includes both ends.
type span struct{ from, to int64 }

// A reuse holds the earlier messages of a sequence number. An acknowledgement names only the number, so all
// its messages stay pending until the log has an acknowledgement for each.
type reuse struct {
	earlier []content.Ref
	acks    int
}

// follow applies a log record to the ackHistory of each subscription that it concerns.
func (s *state) follow(kind byte, f *content.Fields) {
	key, entry := f[1].Int, f[2].Bytes
	c := s.collections[key]
	switch {
	case c == nil || s.differs[key][""]: // the key belongs to an earlier collection
	case kind == kindAddCollection:
		c.history = ackHistory{created: true}
	case kind == kindAddEntry && len(entry) == 8:
		c.sends++
		for sub := range s.subscribers[key] {
			if sub.topic == key && !sub.removed {
				h, seq := &sub.history, int64(binary.BigEndian.Uint64(entry))
				h.add(seq, content.Ref{Position: f[3].Int})
				if h.firstGap != s.gapEnd || seq < h.first {
					h.first, h.firstGap = seq, s.gapEnd
				}
			}
		}
	case string(entry) == "p" && c.topic != 0:
		h, seq := &c.history, f[3].Int
		if h.lastGap != s.gapEnd {
			h.acks = nil
		}
		if h.created {
			h.begin(seq, s.collections[c.topic], c.selects)
		} else if seq > 0 {
			h.noteAck(seq)
		}
		h.acknowledge(seq)
		h.last, h.lastGap = seq, s.gapEnd
	}
}

// begin applies the initial position. A retroactive subscription starts with the stored messages
// of its topic, which may be nil. A slave's index and a replay also list the consumed messages that ActiveMQ
// had deleted by then. Without a selector, ActiveMQ's position therefore decides about these messages.
func (h *ackHistory) begin(position int64, topic *collection, selects bool) {
	if topic != nil && selects {
		for seq, ref := range topic.entries {
			if seq > position {
				h.add(seq, content.Ref{Position: ref.Position})
			}
		}
	}
	h.created, h.covered = false, position
}

func (h *ackHistory) add(seq int64, ref content.Ref) {
	if h.open == nil {
		h.open, h.replaced = map[int64]content.Ref{}, map[int64]*reuse{}
	}
	if old, ok := h.open[seq]; ok && old != ref {
		h.replaced[seq] = cmp.Or(h.replaced[seq], new(reuse))
		h.replaced[seq].earlier = append(h.replaced[seq].earlier, old)
	}
	h.open[seq], h.created = ref, false
	h.covered++
	if seq != h.to+1 {
		h.from = seq
	}
	h.to = seq
}

func (h *ackHistory) acknowledge(seq int64) {
	if r := h.replaced[seq]; r != nil && r.acks < len(r.earlier) {
		r.acks++
		last := h.open[seq]
		last.Redeliveries = 1
		h.open[seq] = last
		return
	}
	delete(h.open, seq)
	delete(h.replaced, seq)
}

func (h *ackHistory) noteAck(seq int64) {
	h.highest = max(h.highest, seq)
	if n := len(h.acks); n > 0 && h.acks[n-1].to+1 == seq {
		h.acks[n-1].to = seq
	} else {
		h.acks = append(h.acks, span{seq, seq})
	}
}

// hasHole reports whether the latest acknowledgements pass over an unexplained number below limit.
func (h *ackHistory) hasHole(explained func(seq int64) bool, limit int64) bool {
	slices.SortFunc(h.acks, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	var end int64
	for i, s := range h.acks {
		for seq := end + 1; i > 0 && seq < min(s.from, limit); seq++ {
			if !explained(seq) {
				return true
			}
		}
		end = max(end, s.to)
	}
	return false
}

// hasAck reports whether the log has both the message and its acknowledgement.
func (h *ackHistory) hasAck(seq int64) bool {
	_, open := h.open[seq]
	return !open && h.from <= seq && seq <= h.to
}

// noteGap records that the log before a position is missing.
func (s *state) noteGap(end int64) {
	s.gapEnd, s.audit = end, newAudit(end)
	for _, c := range s.collections {
		c.history.created = false
	}
}

// noteDamage records that a range before a position is unreadable. Like a gap, it may have had acknowledgements.
func (s *state) noteDamage(end int64) {
	s.gapEnd = end
	for _, c := range s.collections {
		c.history.lastGap, c.history.acks = end, nil // the rest of the file is already applied
	}
}

// skipped returns the unacknowledged messages of a subscription that the index does not list as
// pending.
func (c *collector) skipped(key int64, s *subscription) content.Skipped {
	h, indexed := &s.history, c.state.collections[s.topic].entries
	maps.DeleteFunc(h.open, func(seq int64, ref content.Ref) bool {
		_, listed := indexed[seq]
		return listed && seq > s.acked || c.held[[2]int64{key, ref.Position}]
	})
	all := slices.AppendSeq(c.replacedAfter(0, key, s), maps.Values(h.open))
	slices.SortFunc(all, byPosition)
	found := content.Skipped{Incomplete: c.state.gapEnd > 0 && h.covered < s.acked}
	gapEnd := c.state.gapEnd
	if h.last == s.acked { // each acknowledgement sets the position, also backwards, so the later gaps had none
		gapEnd = h.lastGap
	}
	for _, ref := range all {
		if ref.Part = c.parts[s.topic]; ref.Position < gapEnd {
			ref.Redeliveries = 1
			found.BeforeGap = append(found.BeforeGap, ref)
		} else {
			found.Messages = append(found.Messages, ref)
		}
	}
	if c.skipsIntoGap(key, s) {
		found.Incomplete = true
	} else if s.Selector == "" { // where the log is missing, ActiveMQ's position decides
		found.Incomplete = false
	}
	return found
}

// skipsIntoGap reports whether the log shows that a subscription has passed over a message that the import cannot recover.
func (c *collector) skipsIntoGap(key int64, s *subscription) bool {
	h, limit := &s.history, s.history.highest
	if c.state.gapEnd == 0 || h.last != s.acked { // a deleted file has later acknowledgements
		return false
	}
	if h.firstGap == c.state.gapEnd {
		limit = h.first // the log has all later messages
	}
	return h.hasHole(func(seq int64) bool {
		indexed, listed := c.state.collections[s.topic].entries[seq]
		logged, open := h.open[seq]
		return listed && (seq > s.acked || c.held[[2]int64{key, indexed.Position}]) || open && logged.Position >= h.lastGap
	}, limit)
}

// replacedAfter returns the replaced messages of a subscription from a log position on, unless a branch holds them.
func (c *collector) replacedAfter(position, key int64, s *subscription) (all []content.Ref) {
	for _, r := range s.history.replaced {
		for _, ref := range r.earlier {
			if ref.Position >= position && !c.held[[2]int64{key, ref.Position}] {
				all = append(all, content.Ref{Position: ref.Position, Part: c.parts[s.topic], Redeliveries: int32(min(r.acks, 1))})
			}
		}
	}
	slices.SortFunc(all, byPosition)
	return all
}

func byPosition(a, b content.Ref) int { return cmp.Compare(a.Position, b.Position) }
