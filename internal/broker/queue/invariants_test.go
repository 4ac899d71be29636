package queue

import (
	"slices"
	"testing"
)

// check verifies the invariants of a machine: its totals, delays, views and groups. It runs after
// every step of a model, so it omits t.Helper, which is slower than the checks.
func check(t testing.TB, m *Machine) {
	var n Machine // holds the recomputed totals
	gone, islands := 0, map[*view]int{}
	var before *Entry
	for _, e := range m.window.live() {
		if before != nil && !before.Place.Less(e.Place) {
			t.Fatalf("window out of order: %v precedes %v", before.Place, e.Place)
		}
		before = e
		switch e.state {
		case Ready:
			if e.view == nil {
				n.ready++
			} else {
				n.islands++
				islands[e.view]++
			}
			checkCursors(t, m, e)
		case Parked:
			n.parked++
		case Delayed:
			n.delayed++
		case Gone:
			gone++
		}
		if e.counted {
			n.add(e, e.Size)
		}
	}
	if n.ready != m.ready || n.islands != m.islands || n.parked != m.parked || n.delayed != m.delayed || gone != m.window.gone {
		t.Fatalf("totals: ready %d, want %d; islands %d, want %d; parked %d, want %d; delayed %d, want %d; gone %d, want %d",
			m.ready, n.ready, m.islands, n.islands, m.parked, n.parked, m.delayed, n.delayed, m.window.gone, gone)
	}
	if n.bytes != m.bytes || n.islandBytes != m.islandBytes || n.pending != m.pending {
		t.Fatalf("bytes %d, want %d; island bytes %d, want %d; pending %d, want %d", m.bytes, n.bytes, m.islandBytes, n.islandBytes, m.pending, n.pending)
	}
	checkScans(t, m, islands)
	checkDelays(t, m)
	checkViews(t, m)
	checkGroups(t, m)
}

// checkScans verifies the scan state of the views. islands has the number of Ready islands of each.
func checkScans(t testing.TB, m *Machine, islands map[*view]int) {
	for _, v := range m.views {
		if v.islands != islands[v] {
			t.Fatalf("view %q counts %d islands, but has %d", v.selector, v.islands, islands[v])
		}
		for s, r := range m.scanners {
			if v.seen[s].loading && (!r.running || v.waits[s]) || v.waits[s] && !r.wanted {
				t.Fatalf("%v: view %q has %+v and waits %v, but the scanner has %+v", Source(s), v.selector, v.seen[s], v.waits[s], r)
			}
		}
	}
}

func checkDelays(t testing.TB, m *Machine) {
	h := m.delays.heap
	for i, e := range h {
		if e.state != Delayed || int(e.heapIndex) != i+1 || h.Less(i, max(0, (i-1)/2)) {
			t.Fatalf("%v (%v, due at %d) is at heap index %d and records index %d", e.Place, e.state, e.when, i, e.heapIndex-1)
		}
	}
}

func checkCursors(t testing.TB, m *Machine, e *Entry) {
	for _, v := range m.views {
		if e.Place.Less(v.cursor) && e.Value != nil && (v.match == nil || v.match(e)) {
			t.Fatalf("%v is ready before the cursor %v of view %q", e.Place, v.cursor, v.selector)
		}
	}
}

// checkMember checks the lists that spare a search through the window or the members.
func checkMember(t testing.TB, m *Machine, c *Consumer) {
	var delivered []placed
	for _, e := range m.window.live() {
		if e.state == Delivered && e.consumer == c {
			delivered = append(delivered, placed{e})
		}
	}
	if !slices.Equal(delivered, c.delivered.Slice()) {
		t.Fatalf("%v holds %d entries, and lists %d", c.Value, len(delivered), c.delivered.Len())
	}
	if _, behind := c.view.behind.Find(c.rank()); c.enlisted && len(c.parked) > 0 && !behind {
		t.Fatalf("%v has credit and parked entries, but its view would not find them", c.Value)
	}
}

func checkViews(t testing.TB, m *Machine) {
	members := 0
	for _, v := range m.views {
		members += len(v.members)
		free, pooled := 0, 0
		for _, c := range v.members {
			switch {
			case c.Pool != nil:
				pooled++
			case c.Credit > 0:
				free++
			}
			checkMember(t, m, c)
		}
		if free+pooled != v.receivers.Len() || pooled != v.pooled {
			t.Fatalf("%q has %d free and %d pooled, not %d and %d", v.selector, free, pooled, v.receivers.Len()-v.pooled, v.pooled)
		}
		if v.gen == m.window.gen && v.cursor != endOfQueue {
			if i, _ := m.window.find(v.cursor); max(i, m.window.head) != max(v.index, m.window.head) {
				t.Fatalf("the cursor of %q, %v, is at %d, not at %d", v.selector, v.cursor, i, v.index)
			}
		}
	}
	if members != len(m.cs.all) {
		t.Fatalf("%d members of views, %d consumers", members, len(m.cs.all))
	}
}

func checkGroups(t testing.TB, m *Machine) {
	out, delayed, owned := map[string]int{}, map[string]int{}, map[*Consumer]int{}
	for _, e := range m.window.live() {
		if e.joined {
			out[e.Group]++
		}
		if e.state == Delayed && e.blocksGroup() {
			delayed[e.Group]++
		}
	}
	for name, g := range m.groups.byName {
		if g.out != out[name] || g.delayed != delayed[name] {
			t.Fatalf("group %s: %d out is %d, %d delayed is %d", name, g.out, out[name], g.delayed, delayed[name])
		}
		if g.owner != nil {
			owned[g.owner]++
		}
		if g.owner == nil && g.out == 0 && g.delayed == 0 {
			t.Fatalf("group %s is kept although it has no owner and no outstanding messages", name)
		}
		parked := func(e *Entry) bool { return e.state == Parked }
		if g.out == 0 && g.delayed == 0 && slices.ContainsFunc(g.others, parked) && !slices.ContainsFunc(g.parked, parked) {
			t.Fatalf("group %s keeps an owner that can receive none of its parked messages", name)
		}
		for i, e := range g.parked {
			if i > 0 && !g.parked[i-1].Place.Less(e.Place) {
				t.Fatalf("group %s: %v is parked before %v", name, g.parked[i-1].Place, e.Place)
			}
		}
		if wants := g.owner != nil && len(g.parked) > 0 && g.delayed == 0 && isAhead(g.parked[0], g.others); wants != (g.at >= 0) {
			t.Fatalf("group %s: %d parked, %d delayed, at %d in its owner's heap", name, len(g.parked), g.delayed, g.at)
		}
	}
	for _, c := range m.cs.all {
		if c.groups.Len() != owned[c] {
			t.Fatalf("%v owns %d groups, not %d", c.Value, owned[c], c.groups.Len())
		}
	}
}
