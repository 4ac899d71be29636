package platform

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// These tests have no build constraint: they state what every system must provide.

func open(t *testing.T, name string) *os.File {
	t.Helper()
	f, err := OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestLockedFileIsReadable(t *testing.T) {
	name := filepath.Join(t.TempDir(), "pid")
	holder, other := open(t, name), open(t, name)
	_, err := holder.WriteString("7")
	if err := errors.Join(err, Lock(holder)); err != nil {
		t.Fatal(err)
	}
	if exclusive, shared := Lock(other), LockShared(other); exclusive != ErrLocked || shared != ErrLocked {
		t.Errorf("second locks: %v and %v, want ErrLocked", exclusive, shared)
	}
	text := make([]byte, 1)
	if _, err := other.ReadAt(text, 0); err != nil || string(text) != "7" {
		t.Errorf("read %q, %v", text, err)
	}
}

func TestRenameAndSyncOpenFile(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	open(t, from)
	if err := errors.Join(os.Rename(from, to), Sync(to), Sync(dir)); err != nil {
		t.Error(err)
	}
	if err := Sync(from); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Sync of a missing file: %v", err)
	}
}

func TestTryBind(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if err := TryBind(ln.Addr().(*net.TCPAddr)); !Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want EADDRINUSE", err)
	}
}

func TestPeerAtLongPath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	err := WithShortPath(filepath.Join(dir, "s"), func(short string) error {
		ln, err := net.Listen("unix", short)
		if err != nil {
			return err
		}
		defer ln.Close()
		conn, err := net.Dial("unix", short)
		if err != nil {
			return err
		}
		defer conn.Close()
		peer, err := PeerOf(conn)
		if want := (Peer{UID: os.Getuid(), PID: os.Getpid()}); peer != want {
			t.Errorf("got %+v, want %+v", peer, want)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
