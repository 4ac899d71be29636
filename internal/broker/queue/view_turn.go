package queue

import "cmp"

// A rank is the position of a consumer in its view: by descending priority, and then in the order of arrival.
type rank struct {
	priority   int
	membership uint64
	consumer   *Consumer
}

func (r rank) Compare(o rank) int {
	return cmp.Or(cmp.Compare(o.priority, r.priority), cmp.Compare(r.membership, o.membership))
}

// next returns the first possible rank after r.
func (r rank) next() rank { return rank{priority: r.priority, membership: r.membership + 1} }

func (c *Consumer) rank() rank { return rank{c.Priority, c.membership, c} }

func (v *view) add(c *Consumer) {
	v.joined++
	c.membership = v.joined
	v.members = append(v.members, c)
	if c.Pool != nil {
		v.pooled++
	}
	v.enlist(c)
}

func (v *view) remove(c *Consumer) {
	v.members, _ = removeSorted(v.members, c, byMembership)
	if c.Pool != nil {
		v.pooled--
	}
	v.delist(c)
}

// enlist adds the member c to the receivers if it has credit or a pool.
func (v *view) enlist(c *Consumer) {
	if c.enlisted = c.Pool != nil || c.Credit > 0; c.enlisted {
		v.receivers.Add(c.rank())
		c.noteParked()
	}
}

// delist removes the member c from the receivers.
func (v *view) delist(c *Consumer) {
	c.enlisted = false
	v.receivers.Delete(c.rank())
	v.behind.Delete(c.rank())
}

// noteParked adds c to view.behind if it belongs there.
func (c *Consumer) noteParked() {
	if c.enlisted && len(c.parked) > 0 {
		c.view.behind.Add(c.rank())
	}
}

// withParked yields the receivers that have parked entries.
func (v *view) withParked(yield func(*Consumer) bool) {
	for r, ok := v.behind.First(); ok; r, ok = v.behind.Seek(r.next()) {
		if len(r.consumer.parked) == 0 {
			v.behind.Delete(r)
		} else if !yield(r.consumer) {
			return
		}
	}
}

// canReceive reports whether any member has credit. It ignores the byte budgets of members without
// a pool.
func (v *view) canReceive() bool {
	if v.receivers.Len() > v.pooled {
		return true
	}
	if v.pooled > 0 {
		for _, c := range v.members {
			if c.canReceive() {
				return true
			}
		}
	}
	return false
}

// credit returns the total credit of the members, capped at maxPage.
func (v *view) credit() int {
	n := 0
	for c := range v.inTurn {
		if c.Pool != nil {
			n += max(c.Pool.Free()+int(c.lent.Load()), 0)
		} else {
			n += c.Credit
		}
		if n >= maxPage {
			return maxPage
		}
	}
	return n
}

// inTurn yields the receivers by descending priority. Those of one priority start at the turn, and wrap around.
func (v *view) inTurn(yield func(*Consumer) bool) {
	for first, more := v.receivers.First(); more; {
		turn := rank{priority: first.priority, membership: v.turn}
		r, ok := v.receivers.Seek(turn)
		for ; ok && r.priority == first.priority; r, ok = v.receivers.Seek(r.next()) {
			if !yield(r.consumer) {
				return
			}
		}
		for ; more && first.Compare(turn) < 0; first, more = v.receivers.Seek(first.next()) {
			if !yield(first.consumer) {
				return
			}
		}
		first, more = r, ok
	}
}

// pick returns the member to serve next, or nil if no member can receive. Among the members with
// the highest priority it chooses round-robin, or the first one if strict is set. The turn stays
// with that member.
func (v *view) pick(strict bool) *Consumer {
	if strict {
		v.turn = 0
	}
	for c := range v.inTurn {
		if c.canReceive() {
			v.turn = c.membership
			return c
		}
	}
	return nil
}

// next advances the turn to the member after c.
func (v *view) next(c *Consumer) {
	if v.turn = c.membership + 1; c == v.members[len(v.members)-1] {
		v.turn = 0
	}
}
