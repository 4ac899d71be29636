package console

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// fakeNode is a Node that records a request to stop.
type fakeNode struct {
	status  Status
	stopped atomic.Bool
}

func (s *fakeNode) Status() Status { return s.status }
func (s *fakeNode) Stop()          { s.stopped.Store(true) }

// serve runs a server for n at path until the test ends.
func serve(t *testing.T, path string, n Node) *Client {
	t.Helper()
	return run(t, path, New(n, slog.New(slog.DiscardHandler)))
}

func run(t *testing.T, path string, s *Server) *Client {
	t.Helper()
	ln, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, ln) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
		if _, err := os.Lstat(path); err == nil {
			t.Errorf("the socket file was not removed")
		}
	})
	return NewClient(path)
}

func TestClientRequests(t *testing.T) {
	n := &fakeNode{status: Status{Role: Slave, Reason: "catching up"}}
	// Use a directory so deep that the path does not fit into a socket address.
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 90), strings.Repeat("e", 90))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "quorate.sock")
	c := serve(t, path, n)
	ctx := t.Context()

	if h, err := c.Health(ctx); err != nil || h.Ready || h.Reason != "catching up" {
		t.Errorf("health %+v, %v", h, err)
	}
	if err := c.Stop(ctx); err != nil || !n.stopped.Load() {
		t.Errorf("stop: %v", err)
	}
	info, err := os.Lstat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("permissions %v, %v", info.Mode(), err)
	}
}

func TestSecondNodeIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	serve(t, path, &fakeNode{})
	if _, err := Listen(path); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v", err)
	}
}

func TestStaleSocketIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	dead.SetUnlinkOnClose(false)
	dead.Close()
	c := NewClient(path)
	if _, err := c.Health(t.Context()); !errors.Is(err, ErrNotRunning) {
		t.Errorf("Health on a stale socket: %v", err)
	}
	c = serve(t, path, &fakeNode{})
	if _, err := c.Health(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestRegularFileIsNotReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(path); err == nil {
		t.Error("Listen accepted a path that is a regular file")
	}
	if raw, _ := os.ReadFile(path); string(raw) != "precious" {
		t.Error("Listen removed the file")
	}
}
