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

	"github.com/quorate/quorate/internal/message"
)

// fakeNode is a Node that records the requests it receives.
type fakeNode struct {
	status  Status
	to      string
	err     error
	stopped atomic.Bool
}

func (s *fakeNode) Status() Status { return s.status }
func (s *fakeNode) Stop()          { s.stopped.Store(true) }
func (s *fakeNode) Explain(d message.Destination) Explanation {
	return Explanation{Destination: d.String()}
}
func (s *fakeNode) Transfer(_ context.Context, to string) error {
	s.to = to
	return s.err
}

// serve runs a server at path until the test ends.
func serve(t *testing.T, path string, n Node) *Client {
	t.Helper()
	ln, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- New(n, slog.New(slog.DiscardHandler)).Run(ctx, ln) }()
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
	n := &fakeNode{status: Status{Broker: "b", Role: Slave, Reason: "catching up", Members: []Member{{MemberName: "h1:1", Up: true}}}}
	// Use a directory so deep that the path does not fit into a socket address.
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 90), strings.Repeat("e", 90))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "quorate.sock")
	c := serve(t, path, n)
	ctx := t.Context()

	st, err := c.Status(ctx)
	if err != nil || st.Broker != "b" || len(st.Members) != 1 {
		t.Fatalf("status %+v, %v", st, err)
	}
	if h, err := c.Health(ctx); err != nil || h.Ready || h.Reason != "catching up" {
		t.Errorf("health %+v, %v", h, err)
	}
	if _, err := c.Transfer(ctx, "h2:1"); err != nil || n.to != "h2:1" {
		t.Errorf("transfer to %q, %v", n.to, err)
	}
	n.err = errors.New("h2:1 lags by 17 entries")
	if _, err := c.Transfer(ctx, ""); err == nil || err.Error() != n.err.Error() {
		t.Errorf("transfer: %v", err)
	}
	d := message.Destination{Kind: message.Topic, Name: "a b&c"}
	if x, err := c.Explain(ctx, d); err != nil || x.Destination != d.String() {
		t.Errorf("explanation %+v, %v", x, err)
	}
	if _, err := c.Explain(ctx, message.Destination{Kind: message.Queue}); err == nil || !strings.Contains(err.Error(), "has no name") {
		t.Errorf("Explain of an empty name: %v", err)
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
	if _, err := c.Status(t.Context()); !errors.Is(err, ErrNotRunning) {
		t.Errorf("Status on a stale socket: %v", err)
	}
	c = serve(t, path, &fakeNode{})
	if _, err := c.Status(t.Context()); err != nil {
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
