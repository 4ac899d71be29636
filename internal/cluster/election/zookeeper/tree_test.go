package zookeeper

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
)

// nameIsTakenOver checks that a node detects the loss of its znode after the path was recreated and
// another node registered under the same name.
func nameIsTakenOver(t *testing.T, e testEnsemble) {
	member := func() *tree {
		ens := ensemble{servers: e.Addrs(), timeout: 10 * time.Second, log: slog.New(slog.DiscardHandler)}
		s, err := ens.connect(t.Context(), waitTimeout)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.close)
		return newTree(s, e.path, "record", false)
	}
	first, second := member(), member()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	join := func(m *tree) {
		t.Helper()
		must(m.prepare())
		must(m.refresh())
		must(m.join([]byte("{}"), func([]byte) bool { return false }))
	}
	join(first)
	c := observer(t, e)
	must(c.Delete(e.path+"/"+first.own, -1))
	must(c.Delete(e.path, -1))
	join(second)
	if first.own != second.own {
		t.Fatalf("the names are %s and %s", first.own, second.own)
	}
	first.s.invalidate()
	must(first.refresh())
	if !first.removed() || second.removed() {
		t.Error("a node mistakes another node's znode for its own")
	}
}

// closedParent checks that a node creates its path below a chroot whose parent it may not read.
func closedParent(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	if _, err := c.Create(e.path+"/chroot", nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.SetACL(e.path, zk.DigestACL(zk.PermAll, "root", "secret"), -1); err != nil {
		t.Fatal(err)
	}
	s, err := (&ensemble{servers: e.Addrs(), timeout: 10 * time.Second, log: slog.New(slog.DiscardHandler)}).connect(t.Context(), waitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for range 2 { // the second node finds the path
		node := newTree(s, e.path+"/chroot/a/b/orders", "record", false)
		if err := errors.Join(node.prepare(), node.refresh()); err != nil {
			t.Fatal(err)
		}
	}
}
