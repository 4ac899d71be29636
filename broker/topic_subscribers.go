package broker

import (
	"iter"
	"slices"
)

// members returns the subscriptions that have not left.
func (a *audience) members() iter.Seq[*link] {
	return func(yield func(*link) bool) {
		for _, p := range a.parts {
			for _, l := range p.links {
				if !l.left.Load() && !yield(l) {
					return
				}
			}
		}
	}
}

// compact returns a copy without the links that have left. A part that has none is shared.
func (a *audience) compact() *audience {
	next := &audience{n: a.n, unfiltered: a.unfiltered}
	for _, p := range a.parts {
		if p.links = remaining(p.links); len(p.links) > 0 {
			next.parts = append(next.parts, p)
		}
	}
	return next
}

// remaining returns the links that have not left. It does not change the list, which may have readers.
func remaining(links []*link) []*link {
	left := func(l *link) bool { return l.left.Load() }
	if !slices.ContainsFunc(links, left) {
		return links
	}
	return slices.DeleteFunc(slices.Clone(links), left)
}

// recipients returns the audience for a message, or nil. All links in it are members.
func (t *topic) recipients() *audience {
	a := t.audience.Load()
	if a == nil || a.gone == 0 {
		return a
	}
	next := a.compact()
	if len(next.parts) == 0 {
		return nil
	}
	t.audience.CompareAndSwap(a, next)
	return next
}

// drop takes a subscription out of the audience, because the subscription ends. Its link stays in the
// list until the next message, or until half of the links have left: many may leave at once.
func (t *topic) drop(l *link) {
	l.left.Store(true)
	old := t.audience.Load()
	if old == nil {
		return
	}
	next := &audience{parts: old.parts, n: old.n - 1, gone: old.gone + 1, unfiltered: old.unfiltered - l.unfiltered()}
	t.stats.consumers.Store(int64(next.n))
	switch {
	case next.n == 0:
		next = nil
	case next.gone > next.n:
		next = next.compact()
	}
	t.audience.Store(next)
}

// consumers returns the consumers of a mailbox in the order of their arrival. The caller must not change the list.
func (b *mailbox) consumers() []*link {
	if b.linksGone.Load() > 0 {
		b.linksMu.Lock()
		b.compactLinks()
		b.linksMu.Unlock()
	}
	return b.allLinks()
}

// allLinks is consumers, but may include links that have left.
func (b *mailbox) allLinks() []*link {
	if links := b.links.Load(); links != nil {
		return *links
	}
	return nil
}

// compactLinks removes the links that have left. linksMu is held.
func (b *mailbox) compactLinks() {
	next := remaining(b.allLinks())
	b.links.Store(&next)
	b.linksGone.Store(0)
}

func (b *mailbox) consumerCame(l *link) {
	b.shard.r.shelf.selectors.consumerAdded(l)
	b.stats.consumers.Add(1)
	l.countMatch(1)
	b.linksMu.Lock()
	defer b.linksMu.Unlock()
	next := append(b.allLinks(), l) // readers do not look behind the end of their list
	b.links.Store(&next)
}

func (b *mailbox) consumerWent(l *link) {
	b.shard.r.shelf.selectors.consumerRemoved(l)
	b.stats.consumers.Add(-1)
	l.countMatch(-1)
	b.linksMu.Lock()
	defer b.linksMu.Unlock()
	l.left.Store(true)
	if 2*int(b.linksGone.Add(1)) >= len(b.allLinks()) {
		b.compactLinks()
	}
}
