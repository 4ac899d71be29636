package proc

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// ThroughSlave is true if the variable QUORATE_EDGE is set. Tests that support it then connect their
// clients to a slave of a cluster with clients="all".
var ThroughSlave = os.Getenv("QUORATE_EDGE") != ""

// ForClients returns the setup for a test that connects to Cluster.Entry. With ThroughSlave, the
// cluster has at least three nodes, and all of them accept clients.
func (s Setup) ForClients() Setup {
	if ThroughSlave {
		s.Nodes, s.AllClients = max(s.Nodes, 3), true
	}
	return s
}

// Entry waits for a node that accepts clients. With Setup.AllClients it is a slave, and otherwise the
// master.
func (c *Cluster) Entry(ctx context.Context) *Node {
	c.T.Helper()
	if !c.setup.AllClients {
		return c.Master(ctx)
	}
	running := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Running() })
	c.Accepting(ctx, running...)
	master := c.Master(ctx)
	return running[(slices.Index(running, master)+1)%len(running)]
}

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
// other accept clients. No node is then shown as catching up, so the cluster survives the loss of its
// master. Accepting requires Setup.AllClients.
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
		if m.Edge == console.EdgeAccepting && !m.Learning {
			count++
		}
	}
	return count
}
