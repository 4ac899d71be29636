package console

import (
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

// TestChanges checks that the node gets an audit record for a stop, and none for a request that only reads.
func TestChanges(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	n := &auditedNode{}
	c := serve(t, filepath.Join(t.TempDir(), "s"), n)
	if _, err := c.Health(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := Change{User: me.Username, Source: "local socket, process " + strconv.Itoa(os.Getpid()), Do: "stop"}
	if len(n.changes) != 1 || n.changes[0] != want {
		t.Errorf("got %+v, want %+v", n.changes, want)
	}
}
