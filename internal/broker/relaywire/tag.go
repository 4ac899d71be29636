package relaywire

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
