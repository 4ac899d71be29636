package replica

import (
	"testing"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A store that was copied from a running node can have a state that is ahead of the end of its log.
// The state takes precedence, and the log continues at the next index after the state.
func TestAlign(t *testing.T) {
	log, err := wal.Open("/log", wal.Options{FS: memdisk.New()})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := log.Append(&wal.State{Term: 1}, []wal.Entry{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		state toyState
		last  wal.Index
	}{
		{toyState{}, 3},
		{toyState{Index: 2, Term: 1}, 3},
		{toyState{Index: 9, Term: 3}, 9},
	} {
		if err := Align(log, &toy{durable: c.state}); err != nil || log.LastIndex() != c.last {
			t.Errorf("state at %d: the log ends at %d, %v; want %d", c.state.Index, log.LastIndex(), err, c.last)
		}
	}
}
