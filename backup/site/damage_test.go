package site

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/lone"
)

// Damaged data is replaced, but never with the data of an unrelated cluster.
func TestDamagedStandby(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(20)
	follow(t, fs, linkTo(h)).expectSameState(h)
	if err := fs.Remove(lone.Dir + "/store/CURRENT"); err != nil {
		t.Fatal(err)
	}

	s := follow(t, fs, linkTo(lone.Start(t, vfs.NewMem())))
	s.until("the other cluster is refused", func(st Status) bool {
		return strings.Contains(st.Damage, "CURRENT") && strings.Contains(st.Problem, "another cluster")
	})
	s.stop()

	s.cfg.Leaders[0].Source = linkTo(h)
	if err := errors.Join(s.Run(t.Context()), s.Close()); !errors.Is(err, ErrRepaired) {
		t.Fatal(err)
	}
	follow(t, fs, linkTo(h)).expectSameState(h)
}

// If the directory of a new standby is the data directory of a former node, "store" is that node's whole store.
func TestStandbyKeepsOtherFiles(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(1)
	for _, other := range []string{lone.Dir + "/store/log", lone.Dir + "/log/audit"} {
		fs := vfs.NewMem()
		if err := fs.MkdirAll(other, 0o750); err != nil {
			t.Fatal(err)
		}
		s := follow(t, fs, linkTo(h))
		s.until("a response", func(st Status) bool { return st.Problem != "" || !st.Heard.IsZero() })
		s.stop()
		if _, err := fs.Stat(other); err != nil {
			t.Error(err)
		}
	}
}
