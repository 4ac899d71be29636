package replica

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"net"
	"testing"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// recordingConn is a connection that keeps what is written to it.
type recordingConn struct {
	net.Conn
	written bytes.Buffer
}

func (c *recordingConn) Write(p []byte) (int, error) { return c.written.Write(p) }

// Two checkpoints can have different files with the same name, size and modification time. A slave
// that holds the older file from an interrupted transfer must receive the newer one. Otherwise it
// would restore the older state in place of the newer snapshot.
func TestSameNameInTwoCheckpoints(t *testing.T) {
	const older, newer = "state at 2157", "state at 2341"
	n := &Node{fs: memdisk.New()} // all files have the same modification time
	conn, peer := net.Pipe()
	defer func() { _, _ = conn.Close(), peer.Close() }()
	for _, step := range []struct {
		dir, content, held string
		sent               bool
	}{
		{"/000001", older, "", true},
		{"/000002", newer, older, true},
		{"/000003", newer, newer, false},
	} {
		if err := n.fs.MkdirAll(step.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		path := n.fs.PathJoin(step.dir, "META")
		f, err := n.fs.Create(path, diskCategory)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Write([]byte(step.content))
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		out := &recordingConn{Conn: conn}
		held := map[string]fingerprint{"META": sha256.Sum256([]byte(step.held))}
		if err := n.streamFile(stream{out}, path, snapshotFile{name: "META", size: int64(len(step.content))}, held); err != nil {
			t.Fatal(err)
		}
		if sent := bytes.Contains(out.written.Bytes(), []byte(step.content)); sent != step.sent {
			t.Errorf("the master has %q and the slave has %q: sent is %v, want %v", step.content, step.held, sent, step.sent)
		}
	}
}
