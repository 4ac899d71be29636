package broker

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/message"
)

// A Found destination is one of a list. What it costs to look at it is paid when somebody does.
type Found struct {
	q        *mailbox // one of the two
	t        *topic
	inFlight map[*counters]int
	r        *master
}

// Destination names it: a durable subscription by its topic.
func (f *Found) Destination() message.Destination {
	if f.t != nil {
		return f.t.dest
	}
	return f.q.dest
}

// Durable reports whether it is a durable subscription.
func (f *Found) Durable() bool { return f.q != nil && f.q.durable != nil }

// Stats looks at it.
func (f *Found) Stats() DestinationStats {
	if f.t != nil {
		return f.r.topicStatus(f.t, f.inFlight[&f.t.stats])
	}
	return f.q.status(f.inFlight[&f.q.stats])
}

// Counted looks at it, and leaves out what only the store knows: Pending and Bytes of its persistent messages, Paused and
// DeadLetters. For sums over 100,000 queues that is much cheaper.
func (f *Found) Counted() DestinationStats {
	if f.t != nil {
		return f.Stats()
	}
	return f.q.counted(f.inFlight[&f.q.stats])
}

// compare orders by kind and name, and durable subscriptions behind their topic.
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

// A listing is the order of all destinations that are not temporary. It is good until one comes or goes.
type listing struct {
	generation uint64
	all        []Found
}

// Find gives the destinations that keep wants, all with nil, in order of kind and name; nil when not serving.
func (b *Broker) Find(keep func(*Found) bool) []Found {
	r := b.current()
	if r == nil {
		return nil
	}
	inFlight := r.inFlight()
	out := []Found{}
	for _, some := range [][]Found{r.listed(), r.temporary()} {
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

// Each looks at all destinations, in that order. What fn gets is good until it returns.
func (b *Broker) Each(fn func(*DestinationStats)) {
	var s DestinationStats // one for all: there may be 100,000
	b.Walk(func(f *Found) bool {
		s = f.Stats()
		fn(&s)
		return true
	})
}

// Walk goes through all destinations, in that order, until fn returns false. What fn gets is good until it returns.
func (b *Broker) Walk(fn func(*Found) bool) {
	r := b.current()
	if r == nil {
		return
	}
	inFlight := r.inFlight()
	var f Found
	for _, some := range [][]Found{r.listed(), r.temporary()} {
		for i := range some {
			f = some[i]
			f.inFlight = inFlight
			if !fn(&f) {
				return
			}
		}
	}
}

func (r *master) listed() []Found {
	reg := &r.registry
	generation := reg.generation.Load() + reg.topicsCreated.Load()
	if l := reg.listing.Load(); l != nil && l.generation == generation {
		return l.all
	}
	reg.mu.RLock()
	all := make([]Found, 0, len(reg.queues)+len(reg.subs)+len(reg.topics))
	for _, q := range reg.queues {
		all = append(all, Found{q: q, r: r})
	}
	for _, q := range reg.subs {
		all = append(all, Found{q: q, r: r})
	}
	for _, t := range reg.topics {
		all = append(all, Found{t: t, r: r})
	}
	reg.mu.RUnlock()
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	reg.listing.Store(&listing{generation, all})
	return all
}

// temporary gives those that end with their connections.
func (r *master) temporary() (all []Found) {
	for _, x := range r.registry.allTemps() {
		f := Found{r: r}
		f.q, _ = x.(*mailbox)
		f.t, _ = x.(*topic)
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	return all
}
