package node

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/transport"
	"github.com/quorate/quorate/internal/security/access"
)

const (
	// baseFiles is the number of file descriptors that a node needs in addition to client
	// connections and store tables: other store files, retained log segments, the log and its
	// readers, the management socket and ZooKeeper. These use about 53. The remainder covers
	// web.HealthReserve.
	baseFiles = 68
	// filesPerPeer is the number of descriptors for each other node: replication connections,
	// including one that is reconnecting, and a snapshot transfer.
	filesPerPeer = 4
	// maxOpenTables is the maximum number of tables that each store keeps open.
	maxOpenTables = 490
	// maxForwarded is the maximum number of running management requests from and to other nodes.
	maxForwarded = 100
	// minClients is the number of client connections allowed however low the descriptor limit is.
	minClients = 8
)

// A fileBudget divides the file descriptors of the process among their uses. The stores, the log
// and replication have priority over clients. Otherwise clients could use up the descriptors, the
// node would fail when it opens its next log segment, and the same clients would then make the next
// master fail too.
type fileBudget struct {
	limit     int // descriptor limit of the process
	index     int // open tables of the store
	spill     int // open tables of the spill store
	refused   int // connections that are being rejected because of the connection limit
	clients   int // accepted client connections
	console   int // console connections
	forwarded int // management requests from and to other nodes
}

// newFileBudget divides limit descriptors, of which held are already open, for a node with the
// given number of peers.
func newFileBudget(limit, held, peers int) fileBudget {
	f := fileBudget{limit: limit, index: min(limit/8, maxOpenTables), spill: min(limit/16, maxOpenTables), refused: min(limit/16, 32), console: max(min(limit/32, 100), 4)}
	kept := held + baseFiles + min(limit/16, access.MostAsking) + filesPerPeer*peers + f.index + f.spill + f.refused + f.console
	if peers > 0 {
		f.forwarded = max(min(limit/128, maxForwarded), 4)
		kept += f.forwarded
	}
	f.clients = max(limit-kept, minClients)
	return f
}

// maxOpenFiles returns the descriptor limit of the process.
func maxOpenFiles() int { return platform.MaxOpenFiles() }

// inheritedFiles returns the number of descriptors that are open before the node opens any.
func inheritedFiles() int {
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(fds)
}

// relayFiles returns the number of descriptors for the relay streams of the other nodes.
func relayFiles(s *config.Store) int { return s.Replicas - 1 }

// connectionLimit returns the connection limit that all connectors share.
func (f fileBudget) connectionLimit() *transport.ConnLimit {
	return transport.NewConnLimit(f.clients, f.refused, fmt.Sprintf(
		"this node accepts at most %d connections, because its process is limited to %d open files (ulimit -n)", f.clients, f.limit))
}
