package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/message"
)

// A Found is a destination in a listing. Its statistics are computed only on request.
type Found struct {
	q *mailbox // exactly one of q and t is set
	t *topic
}

// Destination returns the destination. For a durable subscription, it returns the topic.
func (f Found) Destination() message.Destination {
	if f.t != nil {
		return f.t.dest
	}
	return f.q.dest
}

// Durable reports whether f is a durable subscription.
func (f Found) Durable() bool { return f.q != nil && f.q.durable != nil }

// Stats returns the statistics of the destination.
func (f *Found) Stats() DestinationStats {
	if f.t != nil {
		return f.t.withDurables(f.Counted())
	}
	s := f.q.status()
	if f.Durable() {
		s.User = f.q.shard.master.durables.ownerOf(f.q)
		if !s.Active {
			s.Offline = time.UnixMilli(f.q.lastUse.used.Load())
		}
	}
	return s
}

// Counted is like Stats, but omits the values that must be read from the store: Pending and Bytes
// of persistent messages, Paused and DeadLetters. Counted is therefore much cheaper than Stats for
// a sum over 100,000 queues. For such a sum, a topic also omits the deliveries of its durable subscriptions.
func (f *Found) Counted() DestinationStats {
	if f.t != nil {
		return f.t.status()
	}
	return f.q.counted()
}

// Compare orders by name, and durable subscriptions of one topic by their names. Both must be in one catalog.
func (f Found) Compare(o Found) int {
	c := cmp.Compare(f.Destination().Name, o.Destination().Name)
	if c != 0 || !f.Durable() {
		return c
	}
	return cmp.Or(cmp.Compare(f.q.name, o.q.name), cmp.Compare(f.q.id, o.q.id))
}

// listed has all destinations except temporary ones. It changes under the registry's lock. Its readers do not take
// that lock, so a destination must be complete before it is added.
type listed struct{ queues, topics, durables catalog[Found] }

// topicsAndDurables merges the two lists, so that each topic precedes its subscriptions.
func (l *listed) topicsAndDurables() []Found {
	topics, durables := l.topics.all(), l.durables.all()
	all := make([]Found, 0, len(topics)+len(durables))
	for _, t := range topics {
		for len(durables) > 0 && durables[0].q.dest.Name < t.t.dest.Name {
			all, durables = append(all, durables[0]), durables[1:]
		}
		all = append(all, t)
	}
	return append(all, durables...)
}

// Find returns the destinations for which keep returns true, sorted by kind and name. Temporary destinations come
// last. A nil keep selects all. Find returns nil if this node is not the master.
func (b *Broker) Find(keep func(*Found) bool) []Found {
	if b.current() == nil {
		return nil
	}
	out := []Found{}
	b.Walk(func(f *Found) bool {
		if keep == nil || keep(f) {
			out = append(out, *f)
		}
		return true
	})
	return out
}

// Durable returns the statistics of one durable subscription, and reports whether it exists.
func (b *Broker) Durable(client, name string) (DestinationStats, bool) {
	_, box, err := b.lookupDurable("show subscription", client, name)
	if err != nil {
		return DestinationStats{}, false
	}
	return (&Found{q: box}).Stats(), true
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
	l := &ms.registry.listed
	for _, list := range []func() []Found{l.queues.all, l.topicsAndDurables, ms.registry.temporary} {
		some := list()
		for i := range some {
			if !fn(&some[i]) {
				return
			}
		}
	}
}

// temporary returns the temporary destinations, sorted by kind and name.
func (reg *registry) temporary() (all []Found) {
	for _, x := range reg.allTemps() {
		f := Found{}
		f.q, _ = x.(*mailbox)
		f.t, _ = x.(*topic)
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b Found) int {
		return cmp.Or(cmp.Compare(a.Destination().Kind.String(), b.Destination().Kind.String()), a.Compare(b))
	})
	return all
}
