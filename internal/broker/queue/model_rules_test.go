package queue

import (
	"fmt"
	"strings"
)

// deliver checks one delivery against the rules.
func (w *model) deliver(e *Entry, c *Consumer) {
	n := e.Value.(*modelMessage)
	var d *modelConsumer
	for _, o := range w.consumers {
		if o.c == c {
			d = o
		}
	}
	switch {
	case d == nil:
		w.t.Fatalf("%v is delivered to a consumer that has left", e.Place)
	case w.ended[e.Place] != "":
		w.t.Fatalf("%v is delivered after it was %s", e.Place, w.ended[e.Place])
	case w.out[e.Place].n != nil:
		w.t.Fatalf("%v is delivered twice", e.Place)
	case w.m.paused:
		w.t.Fatalf("%v is delivered by a paused queue", e.Place)
	case c.Match != nil && !c.Match(&Entry{Value: n}):
		w.t.Fatalf("%v is %s, the consumer selects %s", e.Place, n.kind, c.Selector)
	case n.due > w.now:
		w.t.Fatalf("%v is delivered at %d but is due at %d", e.Place, w.now, n.due)
	case n.expires != 0 && w.now >= n.expires:
		w.t.Fatalf("%v is delivered at %d but expired at %d", e.Place, w.now, n.expires)
	}
	if o := w.m.cs.owner(); o != nil && o != c {
		w.t.Fatalf("%v bypasses the exclusive consumer", e.Place)
	}
	w.visible = cut(w.visible, n)
	w.inOrder(n, d)
	h := delivery{n: n, e: e, d: d, owed: w.credit(e, d)}
	w.out[e.Place] = h
	d.list = append(d.list, h)
	if !e.Volatile && w.rnd.IntN(2) == 0 {
		e.Value = nil
	}
}

// credit checks that d may receive another message, and reports whether the delivery counts against
// the prefetch.
func (w *model) credit(e *Entry, d *modelConsumer) (owed bool) {
	asked, out, limit := &d.pulls, &d.owed, d.prefetch
	if d.c.Pool != nil {
		asked, out, limit = &w.flow, &w.lent, 0
	}
	if *asked > 0 {
		*asked--
		return false
	}
	if *out++; *out > limit {
		w.t.Fatalf("%v is delivered to %v, which then has %d messages with a limit of %d", e.Place, d.c.Value, *out, limit)
	}
	return true
}

// inOrder checks the delivery of n to consumer d. No earlier message may be available to d, and n's
// message group must be in order and not held by another consumer.
func (w *model) inOrder(n *modelMessage, d *modelConsumer) {
	for _, u := range w.visible {
		if !u.at.Less(n.at) {
			break
		}
		if d.c.Match != nil && !d.c.Match(&Entry{Value: u}) {
			continue
		}
		if u.group != "" && u.group == n.group || !w.delayed(u) && w.couldHave(d, u) {
			w.t.Fatalf("%v (%+v) is delivered before %v (%+v)\n%s", n.at, *n, u.at, *u, w.dump())
		}
		if w.m.limits.StrictOrder && w.delayed(u) {
			w.t.Fatalf("%v does not wait for %v", n.at, u.at)
		}
	}
	if n.group == "" {
		return
	}
	for p, h := range w.out {
		if h.n.group == n.group && h.d != d {
			w.t.Fatalf("%v and %v are in group %s but went to different consumers", n.at, p, n.group)
		}
	}
}

// delayed reports whether u is waiting for its redelivery time.
func (w *model) delayed(u *modelMessage) bool {
	i, known := w.m.window.find(u.at)
	return known && w.m.window.list[i].state == Delayed
}

// couldHave reports whether the rules of message groups allow d to receive u. The result is false
// while an earlier message of u's group is waiting for another consumer.
func (w *model) couldHave(d *modelConsumer, u *modelMessage) bool {
	if u.group == "" {
		return true
	}
	g := w.m.groups.byName[u.group]
	return g != nil && g.owner == d.c && g.delayed == 0 && isAhead(&Entry{Place: u.at}, g.others)
}

// quiesce processes all pending events, and then checks that no consumer with credit is left
// waiting for a message that it could receive.
func (w *model) quiesce() {
	for {
		for len(w.log)+len(w.posted)+len(w.inbox)+len(w.loader) > 0 {
			w.next(&w.log)
			w.next(&w.posted)
			w.next(&w.inbox)
			w.next(&w.loader)
		}
		w.dispatch()
		check(w.t, w.m)
		// Two consumers of one pool in a stalled machine pass a credit back and forth. A broker gives a pool one consumer in each machine.
		if (!w.woken || w.m.stalled) && len(w.log)+len(w.posted)+len(w.inbox)+len(w.loader) == 0 {
			break
		}
	}
	if w.m.blocked(w.now) {
		return
	}
	for _, d := range w.consumers {
		if o := w.m.cs.owner(); !d.c.canReceive() || o != nil && o != d.c {
			continue
		}
		for _, u := range w.visible {
			if w.m.stalled || d.c.Match != nil && !d.c.Match(&Entry{Value: u}) || w.delayed(u) || !w.free(u) && !w.couldHave(d, u) {
				continue
			}
			w.t.Fatalf("%v (%+v) is not delivered although %v has credit\n%s", u.at, *u, d.c.Value, w.dump())
		}
		if d.prefetch == 0 && d.c.Pool == nil && !w.m.Dry(d.c) && len(d.c.parked) == 0 {
			w.t.Fatalf("no message is available for %v, but Dry is false", d.c.Value)
		}
	}
}

// free reports whether u belongs to a group that has no owner and no outstanding messages.
func (w *model) free(u *modelMessage) bool {
	g := w.m.groups.byName[u.group]
	return u.group != "" && (g == nil || g.owner == nil && g.out == 0 && g.delayed == 0)
}

// drain consumes all remaining messages.
func (w *model) drain() {
	w.finish(true)
	w.m.Pause(false)
	for len(w.consumers) > 0 {
		w.leave(w.consumers[0])
	}
	w.trims = 1 << 30 // earlier calls to Trim may still drop messages
	for range 2 {
		d := &modelConsumer{c: &Consumer{Credit: 3, Value: "last"}, prefetch: 3}
		if len(w.consumers) == 0 && w.rnd.IntN(2) == 0 {
			d.selects("a")
		}
		w.consumers = append(w.consumers, d)
		w.m.Add(d.c)
	}
	for range 20000 {
		w.unlock()
		w.next(&w.log)
		w.next(&w.posted)
		w.next(&w.inbox)
		w.next(&w.loader)
		if h, ok := w.takeDelivery(); ok {
			w.m.Ack(h.e, h.d.c)
			w.consume(h, "consumed")
		}
		w.now += 3
		w.dispatch()
		check(w.t, w.m)
		if len(w.ended) == w.sent && len(w.log)+len(w.posted)+len(w.inbox)+len(w.loader) == 0 {
			break
		}
	}
	if len(w.ended) != w.sent || len(w.store)+len(w.spill) != 0 {
		w.t.Fatalf("%d sent, %d consumed or dead, %d in the store, %d in the spill, %d visible\n%s",
			w.sent, len(w.ended), len(w.store), len(w.spill), len(w.visible), w.dump())
	}
	if st := w.m.Status(); st.Ready+st.Parked+st.Delayed+st.Delivered+st.Held != 0 || st.Bytes != 0 {
		w.t.Fatalf("left over: %+v", st)
	}
	if n := len(w.m.reads.open); n > 0 || w.m.scanners[Stored].running || w.m.scanners[Spilled].running || w.m.spilled != 0 {
		w.t.Fatalf("%d reads in progress, scanners %+v, %d in the spill", n, w.m.scanners, w.m.spilled)
	}
	w.pool.Flow(0)
	if w.pool.Free() != -w.lent {
		w.t.Fatalf("the pool has %d, should have %d", w.pool.Free(), -w.lent)
	}
}

// dump formats the machine's state for a failure message.
func (w *model) dump() string {
	var b strings.Builder
	for _, e := range w.m.window.live() {
		fmt.Fprintf(&b, "%v %v, message %v, group %q, island %v\n", e.Place, e.state, e.Value != nil, e.Group, e.view != nil)
	}
	for s, o := range w.m.source {
		fmt.Fprintf(&b, "%v: %+v\n", Source(s), o)
	}
	for _, v := range w.m.views {
		fmt.Fprintf(&b, "view %q from %v, active %v, %d free, seen %+v\n", v.selector, v.cursor, v.active, v.receivers.Len(), v.seen)
	}
	for _, g := range w.m.sortedGroups() {
		fmt.Fprintf(&b, "group %s owner %v, %d out, %d delayed, %d parked, %d for others\n", g.name, g.owner != nil, g.out, g.delayed, len(g.parked), len(g.others))
	}
	fmt.Fprintf(&b, "limits %+v, stalled %v, reloading %v", w.m.limits, w.m.stalled, w.m.reloading)
	return b.String()
}
