package proc_test

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/rig"
)

// unbalancedNode returns a node whose management socket shows one lost message.
func unbalancedNode(t *testing.T) *proc.Node {
	n := &proc.Node{Name: "n1", Dir: t.TempDir(), Binary: "sleep", Args: []string{"600"}}
	socket, err := console.Listen(filepath.Join(n.Dir, "quorate.sock"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			_, _ = io.WriteString(w, `{"role":"master"}`)
			return
		}
		_, _ = io.WriteString(w, `[{"name":"queue://q","balance":{"enqueued":5,"pending":1,"exits":{"acknowledged":3},"unaccounted":0}}]`)
	})}
	go func() { _ = server.Serve(socket) }()
	t.Cleanup(func() { server.Close() })
	return n
}

// TestWrongBalanceFailsTheTest runs tests that do not check a balance themselves.
func TestWrongBalanceFailsTheTest(t *testing.T) {
	var tests sync.WaitGroup // each wrong balance takes some seconds to confirm
	for name, c := range map[string]struct {
		end   func(*proc.Node) error
		fails bool
	}{
		"running": {func(*proc.Node) error { return nil }, true},
		"stopped": {func(n *proc.Node) error { _ = n.Stop(t.Context()); return nil }, true}, // the signal ends sleep with an error
		"paused":  {(*proc.Node).Pause, false},
		"killed":  {(*proc.Node).Kill, false},
	} {
		n := unbalancedNode(t)
		tests.Go(func() {
			err := rig.Run(t.Context(), n.Dir, io.Discard, func(tb testing.TB) {
				proc.Cleanup(tb, []*proc.Node{n})
				if err := n.Start(); err != nil {
					tb.Fatal(err)
				}
				if err := c.end(n); err != nil {
					tb.Fatal(err)
				}
			})
			if (err != nil) != c.fails || err != nil && !strings.Contains(err.Error(), "n1: the balance of queue://q is wrong by 1") {
				t.Errorf("%s node: got %v, want a failure: %t", name, err, c.fails)
			}
		})
	}
	tests.Wait()
}
