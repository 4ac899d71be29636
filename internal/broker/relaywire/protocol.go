package relaywire

import (
	"errors"
	"time"
)

// Version changes only if an edge and a master of different versions cannot work together.
const Version = 1

// The time limits of a relay stream.
const (
	// GateTimeout is how long a new master waits for the edges.
	GateTimeout = 2 * time.Second
	// PingInterval is the time between two requests of an edge to extend its lease.
	PingInterval = 100 * time.Millisecond
	// EdgeLease is how long after sending a ping that was answered an edge may write to clients.
	EdgeLease = time.Second
	// Silence is the time without input after which both ends close a relay stream. It exceeds
	// EdgeLease, so an edge stops writing before the master requeues the edge's deliveries.
	Silence = 3 * time.Second
	// AdmissionTimeout is how long an edge waits for the master's response to its first frame.
	AdmissionTimeout = 10 * time.Second
)

// ErrTooLate ends a stream after FrameRefused.
var ErrTooLate = errors.New("the node tried to resume its connections after the master had begun to serve")

// ErrNeedsLogins means that the master would refuse all clients of the edge.
var ErrNeedsLogins = errors.New("the master requires logins, and this node checks none: restart it with the master's authentication plugin")
