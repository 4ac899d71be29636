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
