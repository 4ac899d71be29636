package proc

import (
	"context"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/console"
)

// Status returns the status that the node reports on its management socket.
func (n *Node) Status(ctx context.Context) (console.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the process may be paused
	defer cancel()
	return console.NewClient(filepath.Join(n.Dir, "quorate.sock")).Status(ctx)
}

func (n *Node) isMaster(ctx context.Context) bool {
	st, err := n.Status(ctx)
	return err == nil && st.Role == console.Master && st.Ready
}

// Accepting waits until the given nodes, or all nodes if none is given, are in service and see each
// other accept clients. It requires Setup.AllClients.
func (c *Cluster) Accepting(ctx context.Context, nodes ...*Node) {
	c.T.Helper()
	if len(nodes) == 0 {
		nodes = c.Nodes
	}
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for _, n := range nodes {
		for {
			st, err := n.Status(ctx)
			if err == nil && st.Ready && st.InService() && countAccepting(st.Members) >= len(nodes) {
				break
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				c.T.Fatalf("%s does not accept clients: %s, edge %s, %q, %v", n.Name, st.Role, st.Edge, st.Reason, err)
			}
		}
	}
}

func countAccepting(members []console.Member) (count int) {
	for _, m := range members {
		if m.Edge == console.EdgeAccepting {
			count++
		}
	}
	return count
}
