package replica

import (
	"fmt"

	"github.com/quorate/quorate/wal"
)

// Align has a log go on where the machine's state ends, if it does not have that entry. Then
// the node died while it installed a snapshot, or its store was copied while it ran.
func Align(l *wal.Log, m Machine) error {
	index, term, _ := m.Applied()
	if t, err := l.Term(index); index == 0 || err == nil && t == term {
		return nil
	}
	return l.Reset(index, term)
}

// Replay applies the entries of a log above the machine's place, up to and with
// the given one, as a node does that starts: to look at the state of a store
// that no node has open.
func Replay(l *wal.Log, m Machine, upTo wal.Index) error {
	from, _, _ := m.Applied()
	if from == 0 && l.FirstIndex() == bootstrapIndex+1 { // the founding itself is not in the log
		m.Settle(bootstrapIndex, bootstrapTerm, nil)
		from = bootstrapIndex
	}
	for i := from + 1; i <= upTo; {
		entries, err := l.Entries(i, upTo+1, 1<<20)
		if err != nil {
			return fmt.Errorf("replay: %w", err)
		}
		for _, e := range entries {
			if e.Kind == 0 && len(e.Data) > 0 {
				if _, _, err := eachBatch(e.Data, func(offset int, batch []byte) { m.Apply(e.Index, e.Term, offset, batch) }); err != nil {
					return fmt.Errorf("replay entry %d: %w", e.Index, err)
				}
			}
			m.Settle(e.Index, e.Term, nil)
		}
		i += wal.Index(len(entries))
	}
	return nil
}
