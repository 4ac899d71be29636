package history

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/storage/store"
)

// A search hides the earlier stations of an erased copy by the same rule as a pruning; see fates.

// noteErased notes that a station is erased, which follows the earlier ones up to the entry of its arrival.
func (s *searcher) noteErased(f *followed) {
	if f.continues {
		s.erased[f.MessageID] = max(s.erased[f.MessageID], f.arrived)
	}
}

// dropEarlierStations drops the steps that precede the erased stations.
func (s *searcher) dropEarlierStations() {
	precedes := func(e *Step) bool { return e.Entry <= s.erased[e.MessageID] }
	ended := map[copyID]bool{}
	for i := range s.Steps {
		switch e := &s.Steps[i]; {
		case !precedes(e):
		case e.Kind == store.Left:
			ended[copyID{e.Place.Home, e.Seq}] = e.Reason != store.ReasonConsumed
		case e.Kind != store.Enqueued:
			_, err := s.h.store.Job(e.Job)
			ended[jobID(e.Job)] = errors.Is(err, store.ErrNoJob)
		}
	}
	s.Steps = slices.DeleteFunc(s.Steps, func(e Step) bool { return ended[copyID{e.Place.Home, e.Seq}] || ended[jobID(e.Job)] })
}
