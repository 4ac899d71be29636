package replica

import "testing"

// [M10] Reading for a slave that is far behind is bounded in one turn; without
// the budget one answer of the slave reads all that may be in flight.
func TestReadingIsBounded(t *testing.T) {
	withLeader(t, func(t *testing.T, _ *cluster, l *host) {
		for range 4 {
			if _, err := l.put(string(make([]byte, maxBatch))); err != nil {
				t.Fatal(err)
			}
		}
		s := storage{log: l.node.wal, budget: maxRead}
		first, last := uint64(l.node.wal.FirstIndex()), uint64(l.node.wal.LastIndex())
		n := 0
		for range 8 {
			es, err := s.Entries(first, last+1, 64<<20)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range es {
				n += len(e.GetData())
			}
			first += uint64(len(es))
		}
		if n > 2*maxRead {
			t.Errorf("%d bytes read in one turn", n)
		}
	})
}
