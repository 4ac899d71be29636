package node

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console"
)

// TestBrokenStore transfers leadership to a node whose store has failed. Its log works, so it can
// win the election, but it must step down because it cannot serve clients.
func TestBrokenStore(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master, broken := all[0], all[1]
	master.expectElections(2)
	broken.fail(errors.New("the index is broken"))
	expectTransfer(t, master.Transfer(t.Context(), broken.name))
	byRole([]*testNode{master, all[2]})
}

// A node whose store is deleted reports the failure and leaves the cluster. A master transfers
// leadership first.
func TestStoreIsDeleted(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	dir := all[0].cfg.Store.Dir
	if err := os.Rename(dir, dir+".gone"); err != nil {
		t.Fatal(err)
	}
	byRole(all[1:])
	all[0].await("it reports the failure", func(st console.Status) bool {
		// The store's index may be the first to detect a missing file, and then the reason differs.
		return st.Role == console.Failed && (strings.Contains(st.Reason, "deleted") || strings.Contains(st.Reason, "no such file"))
	})
	// A checkpoint for a slave may have recreated the directory. Move the store back, because the
	// node needs it to shut down.
	if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".gone", dir)); err != nil {
		t.Fatal(err)
	}
}
