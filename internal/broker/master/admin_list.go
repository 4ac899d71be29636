package master

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/message"
)

// A Found is a destination in a listing. Its statistics are computed only on request.
type Found struct {
	q        *mailbox // exactly one of q and t is set
	t        *topic
	inFlight map[*counters]int
}

// Destination returns the destination. For a durable subscription, it returns the topic.
func (f *Found) Destination() message.Destination {
	if f.t != nil {
		return f.t.dest
	}
	return f.q.dest
}

// Durable reports whether f is a durable subscription.
func (f *Found) Durable() bool { return f.q != nil && f.q.durable != nil }

// Stats returns the statistics of the destination.
func (f *Found) Stats() DestinationStats {
	if f.t != nil {
		return f.t.withDurables(f.Counted(), f.inFlight)
	}
	s := f.q.status(f.inFlight[&f.q.stats])
	if f.Durable() {
		s.User = f.q.shard.master.durables.ownerOf(f.q)
	}
	return s
}

// Counted is like Stats, but omits the values that must be read from the store: Pending and Bytes
// of persistent messages, Paused and DeadLetters. Counted is therefore much cheaper than Stats for
// a sum over 100,000 queues. For such a sum, a topic also omits the deliveries of its durable subscriptions.
func (f *Found) Counted() DestinationStats {
	if f.t != nil {
		return f.t.status(f.inFlight[&f.t.stats])
	}
	return f.q.counted(f.inFlight[&f.q.stats])
}

// compare orders by kind and name, and durable subscriptions of one topic by their names.
func (f *Found) compare(o *Found) int {
	a, b := f.Destination(), o.Destination()
	if a.Kind != b.Kind {
		return cmp.Compare(a.Kind.String(), b.Kind.String())
	}
	if c := cmp.Compare(a.Name, b.Name); c != 0 || !f.Durable() || !o.Durable() {
		return c
	}
	return cmp.Compare(f.q.name, o.q.name)
}

// A listing is the sorted list of all destinations except temporary ones. It is valid until a
// destination is added or removed.
type listing struct {
	generation uint64
	all        []Found
}

// Find returns the destinations for which keep returns true, sorted by kind and name. A nil keep
// selects all. Find returns nil if this node is not the master.
func (b *Broker) Find(keep func(*Found) bool) []Found {
	ms := b.current()
	if ms == nil {
		return nil
	}
	inFlight := ms.conns.inFlight()
	out := []Found{}
	for _, some := range [][]Found{ms.registry.listed(), ms.registry.temporary()} {
		for i := range some {
			if keep == nil || keep(&some[i]) {
				f := some[i]
				f.inFlight = inFlight
				out = append(out, f)
			}
		}
	}
	return out
}

// Each calls fn with the statistics of each destination, in the order of Find. The argument is
// valid only until fn returns.
func (b *Broker) Each(fn func(*DestinationStats)) {
	var s DestinationStats // reused, because there may be 100,000 destinations
	b.Walk(func(f *Found) bool {
		s = f.Stats()
		fn(&s)
		return true
	})
}

// Walk calls fn for each destination, in the order of Find, until fn returns false. The argument is
// valid only until fn returns.
func (b *Broker) Walk(fn func(*Found) bool) {
	ms := b.current()
	if ms == nil {
		return
	}
	inFlight := ms.conns.inFlight()
	var f Found
	for _, some := range [][]Found{ms.registry.listed(), ms.registry.temporary()} {
		for i := range some {
			f = some[i]
			f.inFlight = inFlight
			if !fn(&f) {
				return
			}
		}
	}
}

func (reg *registry) listed() []Found {
	generation := reg.generation.Load() + reg.topicsCreated.Load()
	if l := reg.listing.Load(); l != nil && l.generation == generation {
		return l.all
	}
	reg.mu.RLock()
	all := make([]Found, 0, len(reg.queues)+len(reg.subs)+len(reg.topics))
	for _, q := range reg.queues {
		all = append(all, Found{q: q})
	}
	for _, q := range reg.subs {
		all = append(all, Found{q: q})
	}
	for _, t := range reg.topics {
		all = append(all, Found{t: t})
	}
	reg.mu.RUnlock()
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	reg.listing.Store(&listing{generation, all})
	return all
}

// temporary returns the temporary destinations, sorted by kind and name.
func (reg *registry) temporary() (all []Found) {
	for _, x := range reg.allTemps() {
		f := Found{}
		f.q, _ = x.(*mailbox)
		f.t, _ = x.(*topic)
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	return all
}
