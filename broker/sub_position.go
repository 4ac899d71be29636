package broker

import (
	"slices"

	"github.com/quorate/quorate/store"
)

// VolatileNumber returns the id of a non-persistent message's queue or durable subscription, and
// the message's number there. [Delivery.Number] does the same for a persistent message. The number
// stays the same for every delivery of the message. Both results are 0 if the message is
// persistent, or is not in a queue or a durable subscription.
func (d *Delivery) VolatileNumber() (queue, number uint64) {
	if d.remote != nil {
		return d.remote.number(true)
	}
	if d.source == nil || d.entry == nil || !d.entry.Volatile || d.source.box.id == 0 {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Sub
}

// Prefetched returns the range of sequence numbers (see Delivery.Number) of the subscription's n
// oldest stored messages, where n is its prefetch. An earlier consumer may have received these
// messages. first and last are 0 if no message is stored. Prefetched reads from the store, and
// fails unless the subscription is attached to one queue or durable subscription.
func (s *Subscription) Prefetched() (queue, first, last uint64, err error) {
	if s.edge != nil {
		r, err := awaitCall[[3]uint64](s.edge.newCall("Prefetched", none{}))
		return r[0], r[1], r[2], err
	}
	box := s.storedMailbox()
	if box == nil {
		return 0, 0, 0, &Error{Kind: KindNotMaster, Op: "read a subscription", Detail: "the subscription is closed"}
	}
	var after store.Pos
	for left := s.spec.Prefetch; left > 0; {
		list, err := s.conn.r.cfg.Store.Load(box.id, after, left, 1<<20)
		if err != nil {
			return 0, 0, 0, storeError("read a subscription", err)
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			seq := uint64(list[i].Pos.Seq)
			if last = max(last, seq); first == 0 || seq < first {
				first = seq
			}
		}
		after, left = list[len(list)-1].Pos, left-len(list)
	}
	return uint64(box.id), first, last, nil
}

// SortNotes sorts notes of an owner in the order in which they entered the log.
func (c *Conn) SortNotes(owner string, names []string) {
	if c.edge != nil {
		copy(names, query[[]string](c, "SortNotes", pair[string, []string]{owner, names}))
		return
	}
	ret := &c.r.retained
	ret.mu.Lock()
	defer ret.mu.Unlock()
	own := ret.notes[owner]
	position := func(name string) store.Pos {
		if e := own[name]; e != nil {
			return e.pos
		}
		return store.Pos{}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		switch p, q := position(a), position(b); {
		case p.Less(q):
			return -1
		case q.Less(p):
			return 1
		}
		return 0
	})
}
