package node

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/transport"
)

const (
	// filesBesides is how many descriptors a node has open besides its clients'
	// and the tables of its stores: other files of the stores, the log with its
	// readers, management, ZooKeeper. About 45 were seen. The rest is for web.HealthReserve.
	baseFiles = 60
	// filesForPeer is what each other node takes: its links, also while one is being
	// made anew, and a snapshot on its way to it.
	filesPerPeer = 4
	// mostTables is how many tables each of the stores keeps open if there is room.
	maxOpenTables = 490
	// fewestClients find a place however few files there may be.
	minClients = 8
)

// files is how a node divides the descriptors that its process may have. What the
// stores, the log and the links need comes first: a node that cannot open the
// next file of its log fails, and its clients would take the next master with them.
type fileBudget struct {
	limit   int // that may be open at a time
	index   int // tables of the store that stay open
	spill   int // tables of the temporary store
	refused int // clients that are being told that there is no place
	clients int // connections that have a place
	console int // connections to the console
}

// divide divides limit descriptors, of which others hold some, in a cluster with so
// many peers.
func newFileBudget(limit, held, peers int) fileBudget {
	f := fileBudget{limit: limit, index: min(limit/8, maxOpenTables), spill: min(limit/16, maxOpenTables), refused: min(limit/16, 32), console: max(min(limit/32, 100), 4)}
	kept := held + baseFiles + min(limit/16, access.MostAsking) + filesPerPeer*peers + f.index + f.spill + f.refused + f.console
	f.clients = max(limit-kept, minClients)
	return f
}

// openFiles returns how many files this process may open.
func maxOpenFiles() int { return platform.MaxOpenFiles() }

// inherited returns how many descriptors are open before the node opens anything.
func inheritedFiles() int {
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(fds)
}

// room returns the room for the clients of all connectors.
func (f fileBudget) connectionLimit() *transport.Room {
	return transport.NewRoom(f.clients, f.refused, fmt.Sprintf(
		"this node serves at most %d connections at a time, because its process may open %d files (ulimit -n)", f.clients, f.limit))
}
