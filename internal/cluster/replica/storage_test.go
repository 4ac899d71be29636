package replica

import "testing"

// [M10] The leader reads a limited amount of log for a lagging slave in each iteration of its loop.
// Without that limit, one response from the slave would make raft read the whole in-flight window.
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
