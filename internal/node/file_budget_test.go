package node

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
)

// The file descriptor budget for clients excludes the descriptors that the node itself may need.
func TestFileBudget(t *testing.T) {
	for _, c := range []struct{ limit, held, peers, clients int }{
		{limit: 64, held: 6, peers: 2, clients: minClients},
		{limit: 200, held: 6, peers: 2, clients: 47},
		{limit: 200, held: 56, peers: 4, clients: minClients},
		{limit: 1024, held: 6, peers: 2, clients: 614},
		{limit: 4096, held: 6, peers: 2, clients: 3040},
		{limit: 1 << 20, held: 6, peers: 0, clients: 1<<20 - 6 - baseFiles - 2*maxOpenTables - 32 - 100 - access.MostAsking},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			f := newFileBudget(c.limit, c.held, c.peers)
			if f.clients != c.clients {
				t.Errorf("%d clients", f.clients)
			}
			if all := c.held + baseFiles + filesPerPeer*c.peers + f.index + f.spill + f.refused + f.clients; all > c.limit && f.clients > minClients {
				t.Errorf("the budget uses %d descriptors, more than the limit", all)
			}
		})
	}
}

// A node that ran out of file descriptors recovers without an operator.
func TestDescriptorExhaustionIsTransient(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENFILE} {
		if err := fmt.Errorf("log: make segment 7: %w", cause); !isTransient(err) {
			t.Errorf("%v is not treated as transient", err)
		}
	}
	if isTransient(syscall.EIO) {
		t.Error("EIO is treated as transient")
	}
}
