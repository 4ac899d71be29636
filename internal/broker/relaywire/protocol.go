package relaywire

import (
	"errors"
	"time"
)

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

// Tags let an edge find in its own log the actions of a master that has failed. The owner of a
// request's tag is the edge's session, and the number is that of the request. The other tags have
// the owners below.
const (
	TagGated    = iota + 1 // in a term record; the number is the MasterID of a master that starts with a closed gate
	TagUngated             // in a term record; the number is the MasterID of a master that serves at once
	TagAdmitted            // the number is a session whose connections this master holds
	TagOpened              // the master begins to serve, so sessions that it has not admitted cannot resume
	TagDropped             // the number is a session whose connections the master is about to release

	FirstSession = 1 << 8

	// ExposedConn marks the number in a session's tag as that of a connection that is exposed to the loss of
	// persistent messages.
	ExposedConn = 1 << 62
	// ReplacedConn marks it as that of a connection that the next connection of its client has replaced.
	ReplacedConn = 1 << 61
)

// ErrNeedsLogins means that the master would refuse all clients of the edge.
var ErrNeedsLogins = errors.New("the master requires logins, and this node checks none: restart it with the master's authentication plugin")
