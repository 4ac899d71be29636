package replica

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A copy of a node's state and log starts a new cluster. The new cluster adds empty nodes and
// rejects members of the old cluster.
func TestRefound(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 30 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.converge()
		old := l.node.Status().Table.Cluster
		copied, empty := others(c, l)[0], others(c, l)[1]
		copied.kill(0)
		empty.kill(0)
		if err := Refound(copied.mem, "/node", old); !errors.Is(err, ErrFounded) {
			t.Errorf("a node's own directory: %v", err)
		}
		if err := copied.mem.Remove("/node/IDENTITY"); err != nil {
			t.Fatal(err)
		}
		if err := Refound(copied.mem, "/node", old); err != nil {
			t.Fatal(err)
		}
		empty.wipe()
		copied.start()
		c.eventually("the restored node leads", func() bool { return copied.node.Status().Role == Leader })
		empty.start()
		c.eventually("the old member is refused", func() bool { return len(copied.node.Status().Strangers) > 0 })
		if now := copied.node.Status().Table.Cluster; now == old {
			t.Error("the restored node kept the old cluster ID")
		}
		l.kill(0)
		l.wipe()
		l.start()
		c.eventually("three members", func() bool { return memberCount(copied) == 3 && !copied.node.Status().Alone })
		c.converge()
	})
}

// A damaged bootstrap record that a node has moved aside is not copied into the new store.
// Otherwise the node would move its log aside again after every recovery.
func TestDamagedBootstrapRecordIsSkipped(t *testing.T) {
	for name, damaged := range map[string]bool{"sound": false, "damaged": true} {
		fs := vfs.NewMem()
		old, next := &Node{cfg: Config{Dir: "/old"}, fs: fs}, &Node{cfg: Config{Dir: "/new"}, fs: fs}
		if err := errors.Join(fs.MkdirAll("/old", 0o755), fs.MkdirAll("/new", 0o755), old.writeMeta(fileBootstrap, []byte{bootstrapDone, 1, 2})); err != nil {
			t.Fatal(err)
		}
		if damaged {
			f, err := fs.OpenReadWrite(old.path(fileBootstrap), diskCategory)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt([]byte{9}, 6); err != nil {
				t.Fatal(err)
			}
			_ = f.Close()
		}
		if err := errors.Join(old.moveAside(fileBootstrap), TakeFounding(fs, "/old", "/new")); err != nil {
			t.Fatal(err)
		}
		if b, err := next.readMeta(fileBootstrap); err != nil || (b == nil) != damaged {
			t.Errorf("%s: the new store has %v, %v", name, b, err)
		}
	}
}
