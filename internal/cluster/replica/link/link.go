// Package link provides the replication connections between the nodes of a cluster. The encrypted
// and authenticated mesh carries opaque payloads in three priority classes and reports broken
// connections immediately.
//
// A link between two nodes consists of two TCP connections, one for each direction. A node sends on
// the connection that it dialed and receives on the connection that it accepted. The link is up
// while both are open. If one breaks, the link goes down and the other is closed. handshake.go and
// frame.go show the wire formats, and DESIGN.md explains them.
package link

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// ID identifies a node. It is created with the node's directory and is never zero.
type ID uint64

// Starts lists the latest incarnations of a node, oldest first, padded with leading zeros. Peers
// use the list to distinguish a node that has restarted from a node that runs on a copy of its
// directory.
type Starts [32]uint64

// A Hello is the description that a node sends at the start of a connection.
type Hello struct {
	ID          ID
	Cluster     [16]byte // zero if the node belongs to no cluster
	MemberName  string   // the node's member name
	Incarnation uint64   // identifies this start; higher than all earlier ones
	Before      Starts   // the earlier incarnations
	Replicas    int
	Address     string // the node's replication address, host:port
	Empty       bool   // the node has no store
	Proof       Proof  // set by the mesh in a peer's hello; ignored in the result of Config.Self
}

// A Class is the priority of a payload. Urgent payloads wait for at most one fragment of the other
// two classes, which alternate.
type Class uint8

// The classes.
const (
	Urgent Class = iota // votes, heartbeats, probes
	Append              // log entries
	Bulk                // everything else
	classes
)

// A Handler receives the events of a Mesh. Its methods run on the mesh's goroutines. For each peer,
// Up and Down alternate, and Receive is called only between them. Payloads of one class arrive in
// the order in which they were sent.
type Handler interface {
	// Admit rejects a peer by returning an error. The error text is sent to the peer. Admit is also
	// called for a peer that has rejected this node, and for a keyless peer, which is refused in any case.
	Admit(peer Hello) error
	Up(peer Hello)
	Down(peer ID, err error)
	// Receive takes ownership of a payload. It must not block.
	Receive(peer ID, class Class, payload []byte)
	// Stream handles a separate connection that a peer opened with Open. The handler must close it.
	// The mesh also closes it if Run ends while Stream is running.
	Stream(peer Hello, kind string, conn net.Conn)
}

// An Updater is a Handler that is notified when a connected peer changes its hello; see UpdateSelf.
// Update is called between Up and Down. Admit is called first, and the link is closed if it returns
// an error.
type Updater interface {
	Update(peer Hello)
}

// A Network creates connections. It is TCP, or an in-memory network in tests.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Config configures a Mesh. A zero field selects the default given in its comment.
type Config struct {
	Self    func() Hello  // called for each connection
	Token   string        // shared secret; both sides prove that they have it without sending it
	Key     *nodekey.Key  // defaults to a new key
	Papers  func() Papers // called for each connection; defaults to none
	Network Network
	Bind    string // host:port
	Handler Handler
	Log     *slog.Logger
	Clock   func() time.Duration // defaults to Now

	TLS         *tls.Config // the operator's certificates, which both ends present; nil if there are none
	TLSName     string      // name required in every node's certificate; empty means the host of the node's address
	TLSOptional bool        // also connect to nodes without a valid certificate

	KeepAlive     time.Duration    // keep-alive interval on an idle connection; 100 ms
	Silence       time.Duration    // a connection is closed after this time without data; 3 s
	HandshakeTime time.Duration    // timeout for a handshake; 5 s
	QueueBytes    [classes]int     // send queue limit per peer and class; 1, 64 and 16 MiB
	HalfOpen      int              // maximum number of concurrent incoming handshakes; 64
	MaxPayload    int              // maximum size of a payload in bytes; 16 MiB
	Retry         [2]time.Duration // initial and maximum delay between dial attempts; 50 ms, 1 s
}

func (c Config) withDefaults() Config {
	duration := func(d *time.Duration, v time.Duration) {
		if *d <= 0 {
			*d = v
		}
	}
	number := func(n *int, v int) {
		if *n <= 0 {
			*n = v
		}
	}
	duration(&c.KeepAlive, 100*time.Millisecond)
	duration(&c.Silence, timing.Timeout(3*time.Second))
	duration(&c.HandshakeTime, timing.Timeout(5*time.Second))
	duration(&c.Retry[0], 50*time.Millisecond)
	duration(&c.Retry[1], time.Second)
	number(&c.QueueBytes[Urgent], 1<<20)
	number(&c.QueueBytes[Append], int(limits.AppendMemory.Base))
	number(&c.QueueBytes[Bulk], int(limits.BulkMemory.Base))
	number(&c.HalfOpen, 64)
	number(&c.MaxPayload, 16<<20)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Key == nil {
		c.Key = nodekey.New(nodekey.NewSeed())
	}
	if c.Papers == nil {
		c.Papers = func() Papers { return Papers{} }
	}
	if c.Clock == nil {
		c.Clock = Now
	}
	return c
}
