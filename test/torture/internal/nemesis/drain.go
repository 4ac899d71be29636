package nemesis

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

// undoTimeout is how long a node may take to accept the end of a drain.
const undoTimeout = time.Minute

// acceptsAllClients reports whether every node accepts clients.
func acceptsAllClients(w *World) bool { return w.AllClients }

// drain drains a node, and undoes the drain during or after the disconnects.
func drain(a *Act) {
	n := a.one()
	if n == nil {
		return
	}
	client := console.NewClient(filepath.Join(n.Dir, "quorate.sock"))
	ask := func(method string, body any) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(a), 10*time.Second)
		defer cancel()
		return client.Ask(ctx, method, "/api/v1/cluster/drain", body, nil)
	}
	if _, err := n.Status(a); err != nil {
		a.Say("no drain of %s: %v", n.Name, err) // the node is still starting
		return
	}
	a.Say("drain %s: %v", n.Name, ask(http.MethodPost, api.Drain{})) // refused if no other node accepts clients
	a.waitFaultDuration()
	for end := time.Now().Add(undoTimeout); ; time.Sleep(200 * time.Millisecond) {
		err := ask(http.MethodDelete, nil)
		if err == nil {
			a.Say("the drain of %s is undone", n.Name)
			return
		}
		if time.Now().After(end) {
			a.T.Fatalf("%s does not undo its drain: %v", n.Name, err)
		}
	}
}
