package console

import (
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"
)

// auditedNode is a fakeNode that keeps its audit records.
type auditedNode struct {
	fakeNode
	changes []Change
}

func (w *auditedNode) Changed(c Change) { w.changes = append(w.changes, c) }

// TestChanges checks that the node gets an audit record for each operation, including a failed one.
func TestChanges(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	n := &auditedNode{}
	c := serve(t, filepath.Join(t.TempDir(), "s"), n)
	if _, err := c.Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.err = errors.New("no")
	if _, err := c.Transfer(t.Context(), "h1:1"); err == nil {
		t.Fatal("Transfer succeeded, want an error")
	}
	if err := c.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []Change{{Do: "transfer", On: "h1:1", Err: n.err}, {Do: "stop"}}
	if len(n.changes) != len(want) {
		t.Fatalf("got %+v", n.changes)
	}
	for i, w := range want {
		w.User, w.Source = me.Username, "local socket, process "+strconv.Itoa(os.Getpid())
		if n.changes[i] != w {
			t.Errorf("got %+v, want %+v", n.changes[i], w)
		}
	}
}
