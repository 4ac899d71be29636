package platform

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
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
	path := filepath.Join(dir, "s")
	if _, err := DialPrivate(t.Context(), filepath.Join(path, "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a socket in a missing directory: %v", err)
	}
	peer, err := PeerOf(connectPrivately(t, path))
	if want := (Peer{os.Getuid(), os.Getpid()}); err != nil || peer != want || !IsSocket(path) || IsSocket(dir) {
		t.Errorf("peer %v, %v, want %v; IsSocket: %t, for the directory %t", peer, err, want, IsSocket(path), IsSocket(dir))
	}
}

// connectPrivately listens at path, and returns the first client's connection after it was served.
func connectPrivately(t *testing.T, path string) net.Conn {
	t.Helper()
	ln, err := ListenPrivate(path)
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	t.Cleanup(func() { ln.Close(); server.Wait() })
	server.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			defer conn.Close()
			conn.Write([]byte{1})
		}
	})
	conn, err := DialPrivate(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestMissingSocketOptionIsNoError(t *testing.T) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return errors.Join(SetUserTimeout(c, time.Second), tune(c, syscall.IPPROTO_TCP, 9999, 1))
	}}
	ln, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
}
