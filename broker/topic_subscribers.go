package broker

import (
	"iter"
	"slices"
)

// members returns the subscriptions that have not left.
func (a *subscriberSet) members() iter.Seq[*source] {
	return func(yield func(*source) bool) {
		for _, p := range a.parts {
			for _, l := range p.sources {
				if !l.closed.Load() && !yield(l) {
					return
				}
			}
		}
	}
}

// compact returns a copy without the links that have left. A part that has none is shared.
func (a *subscriberSet) compact() *subscriberSet {
	next := &subscriberSet{n: a.n, unfiltered: a.unfiltered}
	for _, p := range a.parts {
		if p.sources = remaining(p.sources); len(p.sources) > 0 {
			next.parts = append(next.parts, p)
		}
	}
	return next
}

// remaining returns the links that have not left. It does not change the list, which may have readers.
func remaining(sources []*source) []*source {
	left := func(l *source) bool { return l.closed.Load() }
	if !slices.ContainsFunc(sources, left) {
		return sources
	}
	return slices.DeleteFunc(slices.Clone(sources), left)
}

// recipients returns the audience for a message, or nil. All links in it are members.
func (t *topic) recipients() *subscriberSet {
	a := t.subscribers.Load()
	if a == nil || a.closed == 0 {
		return a
	}
	next := a.compact()
	if len(next.parts) == 0 {
		return nil
	}
	t.subscribers.CompareAndSwap(a, next)
	return next
}

// drop takes a subscription out of the audience, because the subscription ends. Its link stays in the
// list until the next message, or until half of the links have left: many may leave at once.
func (t *topic) drop(l *source) {
	l.closed.Store(true)
	old := t.subscribers.Load()
	if old == nil {
		return
	}
	next := &subscriberSet{parts: old.parts, n: old.n - 1, closed: old.closed + 1, unfiltered: old.unfiltered - l.unfiltered()}
	t.stats.consumers.Store(int64(next.n))
	switch {
	case next.n == 0:
		next = nil
	case next.closed > next.n:
		next = next.compact()
	}
	t.subscribers.Store(next)
}

// consumers returns the consumers of a mailbox in the order of their arrival. The caller must not change the list.
func (b *mailbox) consumers() []*source {
	if b.closedSources.Load() > 0 {
		b.sourcesMu.Lock()
		b.compactSources()
		b.sourcesMu.Unlock()
	}
	return b.allSources()
}

// allLinks is consumers, but may include links that have left.
func (b *mailbox) allSources() []*source {
	if sources := b.sources.Load(); sources != nil {
		return *sources
	}
	return nil
}

// compactLinks removes the links that have left. linksMu is held.
func (b *mailbox) compactSources() {
	next := remaining(b.allSources())
	b.sources.Store(&next)
	b.closedSources.Store(0)
}

func (b *mailbox) addConsumer(l *source) {
	b.shard.r.retained.selectors.consumerAdded(l)
	b.stats.consumers.Add(1)
	l.countMatch(1)
	b.sourcesMu.Lock()
	defer b.sourcesMu.Unlock()
	next := append(b.allSources(), l) // readers do not look behind the end of their list
	b.sources.Store(&next)
}

func (b *mailbox) removeConsumer(l *source) {
	b.shard.r.retained.selectors.consumerRemoved(l)
	b.stats.consumers.Add(-1)
	l.countMatch(-1)
	b.sourcesMu.Lock()
	defer b.sourcesMu.Unlock()
	l.closed.Store(true)
	if 2*int(b.closedSources.Add(1)) >= len(b.allSources()) {
		b.compactSources()
	}
}
