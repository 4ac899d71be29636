package master

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// A selectorIndex spares a message the selectors that cannot match it, among those of a fixed list of subscriptions.
type selectorIndex struct {
	messages atomic.Int32 // counts up to indexAfter
	built    atomic.Pointer[selector.Index]
}

const (
	// minIndexed is the length of the shortest list for which an index is faster than the selectors.
	minIndexed = 16
	// indexAfter is the number of messages that a list must serve before it gets an index. Building one costs about as
	// much as these messages, so subscriptions that change all the time at most double the work.
	indexAfter = 16
)

// candidates returns the positions of the subscriptions that may select m, in ascending order. It reports false if
// all of the n subscriptions must be tried. selectors lists their selectors.
func (x *selectorIndex) candidates(m *message.Message, n int, selectors func() []*selector.Selector) ([]int32, bool) {
	if n < minIndexed {
		return nil, false
	}
	if x.messages.Load() < indexAfter && x.messages.Add(1) == indexAfter {
		all := selectors()
		for i, sel := range all {
			if readsDestination(sel) { // each copy has its own value
				all[i] = nil
			}
		}
		if index := selector.NewIndex(all); index.Excludes() {
			x.built.Store(index)
		}
	}
	index := x.built.Load()
	if index == nil {
		return nil, false
	}
	e := queue.Entry{Value: m}
	return index.Candidates(func(name string) any { return entryIdentifier(&e, name) }), true
}

// candidatesFor returns the subscribers that may select m. The result is never empty, because a shard must report on
// the message and release its bytes.
func (a *subscriberSet) candidatesFor(m *message.Message) *subscriberSet {
	positions, ok := a.selectors.candidates(m, a.n-a.unfiltered, func() (all []*selector.Selector) {
		for _, p := range a.parts {
			for _, l := range p.sources {
				all = append(all, l.sub.selector)
			}
		}
		return all
	})
	if !ok || len(positions) > a.n/2 {
		return a
	}
	if len(positions) == 0 {
		positions = []int32{0}
	}
	some, parts, before := new(subscriberSet), a.parts, 0
	for _, i := range positions {
		for int(i) >= before+len(parts[0].sources) {
			parts, before = parts[1:], before+len(parts[0].sources)
		}
		some.add(parts[0].sources[int(i)-before])
	}
	return some
}

// candidatesFor returns the targets that may select m. The caller must not change the slice.
func (rt *route) candidatesFor(m *message.Message) []target {
	positions, ok := rt.selectors.candidates(m, len(rt.targets), func() (all []*selector.Selector) {
		for _, t := range rt.targets {
			all = append(all, t.box.selector)
		}
		return all
	})
	if !ok || len(positions) > len(rt.targets)/2 {
		return rt.targets
	}
	some := make([]target, len(positions))
	for k, i := range positions {
		some[k] = rt.targets[i]
	}
	return some
}
