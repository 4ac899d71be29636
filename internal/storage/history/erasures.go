package history

import (
	"maps"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// These marks replace the reason of a record.
const (
	// markErased is for an erased exit, and for an arrival or a job whose bytes the history has given up.
	markErased = 0xff
	// markUnsearched is for an acknowledgement in a period that was erased as a whole, because this node could not be
	// searched. The message may be innocent, so a read reports it as missing.
	markUnsearched = 0xfe
)

// erasures has the erasures that the index files may not reflect yet. Its fields are exported for the agenda's file.
type erasures struct {
	mu     sync.RWMutex
	Copies map[store.Copy]erasedWord // by wordOf
	Pasts  map[string][]erasedPast   // by name; those with a pattern are under ""
}

type erasedWord struct {
	Bits  uint64
	Entry wal.Index // of the last erasure that has set a bit
}

type erasedPast struct {
	store.Past
	Entry wal.Index
}

// wordOf returns the key and the bit of a copy in a set that has 64 neighbours in each word.
func wordOf(id copyID) (key store.Copy, bit uint64) {
	return store.Copy{Home: id.home, Seq: id.seq / 64}, 1 << (id.seq % 64)
}

// jobID treats a job as a copy in the home 0, which no queue has.
func jobID(job store.JobID) copyID { return copyID{0, store.Seq(job)} }

func newErasures() *erasures {
	return &erasures{Copies: map[store.Copy]erasedWord{}, Pasts: map[string][]erasedPast{}}
}

func (x *erasures) add(entry wal.Index, e *store.Erasure) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range e.Copies {
		key, bit := wordOf(copyID{c.Home, c.Seq})
		x.Copies[key] = erasedWord{x.Copies[key].Bits | bit, max(x.Copies[key].Entry, entry)}
	}
	switch e.Past.Scope {
	case store.OneQueue, store.OneSubscription:
		x.Pasts[e.Past.Name] = append(x.Pasts[e.Past.Name], erasedPast{e.Past, entry})
	case store.MatchingQueues, store.MatchingTopics:
		x.Pasts[""] = append(x.Pasts[""], erasedPast{e.Past, entry})
	}
}

// from returns the erasures from an entry on. x does not change, because readers of older index files still need it.
func (x *erasures) from(first wal.Index) *erasures {
	x.mu.RLock()
	defer x.mu.RUnlock()
	rest := newErasures()
	maps.Copy(rest.Copies, x.Copies)
	maps.DeleteFunc(rest.Copies, func(_ store.Copy, w erasedWord) bool { return w.Entry < first })
	for name, pasts := range x.Pasts {
		if pasts = slices.DeleteFunc(slices.Clone(pasts), func(p erasedPast) bool { return p.Entry < first }); len(pasts) > 0 {
			rest.Pasts[name] = pasts
		}
	}
	return rest
}

// markOf returns the mark of an event whose copy or job is erased, or else 0. A Past covers only exits, because only they
// prove that a message was not pending at the time of the erasure. x may be nil.
func (x *erasures) markOf(e *record) (mark uint8) {
	if x == nil || e.kind == store.Uploaded {
		return 0
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if e.kind != store.Emptied {
		if key, bit := wordOf(e.copyID()); x.Copies[key].Bits&bit != 0 {
			return markErased
		}
	}
	if e.kind != store.Left && e.kind != store.Emptied {
		return 0
	}
	name := e.place.Name
	if sub := e.place.Subscription; sub != nil {
		name = sub.Name
	}
	for _, pasts := range [...][]erasedPast{x.Pasts[name], x.Pasts[""]} {
		for i := range pasts {
			switch p := &pasts[i]; {
			case !p.covers(e):
			case p.First == 0 || e.reason != store.ReasonConsumed:
				return markErased
			default:
				mark = markUnsearched
			}
		}
	}
	return mark
}

func (p *erasedPast) covers(exit *record) bool {
	within := func(i wal.Index) bool { return p.First <= i && i <= p.Last }
	inPeriod := within(exit.entry) || within(exit.arrived)
	return exit.entry <= p.Entry && inPeriod && p.names(exit.place)
}

func (p *erasedPast) names(place *store.Holder) bool {
	sub := place.Subscription
	switch p.Scope {
	case store.OneQueue:
		return sub == nil && place.Name == p.Name
	case store.OneSubscription:
		return sub != nil && sub.Client == p.Client && sub.Name == p.Name
	case store.MatchingQueues:
		return sub == nil && wildcard.Includes(p.Name, place.Name)
	}
	return sub != nil && (sub.IsInternal() || wildcard.Overlap(p.Name, sub.Topic)) // an internal one has retained messages
}
