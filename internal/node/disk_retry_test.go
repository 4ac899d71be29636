package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// When a full disk has free space again, the node requests a restart, unless the node is being
// stopped at that moment.
func TestAgain(t *testing.T) {
	t.Parallel()
	for name, stopped := range map[string]bool{"running": false, "stopped": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, report, err := config.Load(config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0"}})
			if err != nil {
				t.Fatal(err)
			}
			var n *Node
			serves := make(chan struct{})
			log := slog.New(logFunc(func(text string) {
				switch {
				case strings.HasPrefix(text, "Clients are accepted"):
					close(serves)
				case strings.HasPrefix(text, "The disk has recovered") && stopped:
					n.Stop()
				}
			}))
			if n, err = New(World{}, cfg, report, log, "test"); err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { ended <- n.Run(t.Context()) }()
			select {
			case <-serves:
			case err := <-ended:
				t.Fatal(err)
			}
			n.fail(syscall.ENOSPC)
			select {
			case err := <-ended:
				if errors.Is(err, ErrAgain) == stopped {
					t.Errorf("Run returned %v", err)
				}
			case <-time.After(5 * time.Minute):
				t.Fatal("the node did not probe its disk, or the disk is full")
			}
		})
	}
}

// A logFunc is a slog.Handler that passes each log message to a function.
type logFunc func(text string)

func (h logFunc) Enabled(context.Context, slog.Level) bool      { return true }
func (h logFunc) Handle(_ context.Context, r slog.Record) error { h(r.Message); return nil }
func (h logFunc) WithAttrs([]slog.Attr) slog.Handler            { return h }
func (h logFunc) WithGroup(string) slog.Handler                 { return h }

// A writable disk passes the probe even if its usage is unknown.
func TestProbeDiskWithUnknownUsage(t *testing.T) {
	n := &Node{cfg: &config.Config{Store: config.Store{Dir: t.TempDir()}}, env: World{FS: faultfs.Failing(vfs.Default, errorfs.OpGetDiskUsage, "", syscall.EPERM)}}
	if err := n.probeDisk(); err != nil {
		t.Error(err)
	}
}

func TestUnopenedNodeNamesItsDisk(t *testing.T) {
	t.Parallel()
	cfg, report, err := config.Load(config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	n, err := New(World{FS: faultfs.Failing(vfs.Default, errorfs.OpCreate, "TRY", syscall.ENOSPC)}, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	endpoint, err := console.Listen(cfg.AdminSocket)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = n.awaitDisk(t.Context(), endpoint, syscall.ENOSPC) })
	socket := console.NewClient(cfg.AdminSocket)
	if st, err := socket.Status(t.Context()); err != nil || st.Store.Directory != cfg.Store.Dir {
		t.Errorf("the status has the store %q: %v", st.Store.Directory, err)
	}
	if x, err := socket.Explain(t.Context(), message.Topics("t")); err != nil || x.Destination != "topic://t" {
		t.Errorf("the explanation is %+v: %v", x, err)
	}
	if err := socket.Ask(t.Context(), "GET", "/api/v1/cluster?on=master", nil, nil); err == nil {
		t.Error("the node answers for the master")
	}
	if _, err := AskDrops(t.Context(), socket, cfg); err == nil || !strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
		t.Errorf("got %v, want the error of the disk", err)
	}
}
