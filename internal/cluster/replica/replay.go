package replica

import (
	"fmt"

	"github.com/quorate/quorate/internal/storage/wal"
)

// Align resets the log to continue after the Machine's state, if the log does not contain the
// state's last entry. That happens if the node crashed while installing a snapshot, or if its store
// was copied while it was running.
func Align(l *wal.Log, m Machine) error {
	index, term, _ := m.Applied()
	if t, err := l.Term(index); index == 0 || err == nil && t == term {
		return nil
	}
	return l.Reset(index, term)
}

// Replay applies the entries after the Machine's position, up to and including upTo, as a starting
// node would. It is used to inspect a store that no node has open.
func Replay(l *wal.Log, m Machine, upTo wal.Index) error {
	from, _, _ := m.Applied()
	if from == 0 && l.FirstIndex() == bootstrapIndex+1 { // the bootstrap has no log entry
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
