package broker

// An Outlet is the broker's view of a protocol connection. Goroutines of the broker and of the log
// call its methods concurrently, so the methods must not block. They may acknowledge deliveries,
// but must not call any other method of the broker.
type Outlet interface {
	// Deliver passes a message to the protocol. The subscription's prefetch limits the outstanding
	// deliveries. MaxUnwritten limits the bytes of the deliveries for which the Outlet has not
	// called Delivery.Written.
	Deliver(*Delivery)
	// Close ends the connection. It is called at most once. If err is ErrUnknown or ErrNotMaster,
	// the protocol must write nothing more to the client. The protocol then calls Conn.Close from
	// one of its own goroutines.
	Close(err error)
}

// MaxUnwritten limits the bytes of deliveries that are not yet written to a connection. It bounds
// the memory of a client that does not read, at any prefetch. The limit is lower while the node's memory is scarce.
const MaxUnwritten = 1 << 20

// A Streamer is an Outlet that writes to a socket. The large deliveries of all Streamers share the node's budget.
type Streamer interface {
	// WriteStalled reports whether the client has stopped reading.
	WriteStalled() bool
}

// A Drainer is an Outlet whose client may reconnect before the protocol has read the last requests
// of the previous connection.
type Drainer interface {
	// Drain waits a bounded time until the requests that have arrived are handled, or until stop is
	// closed. It does not change the connection. It reports whether the connection has ended.
	Drain(stop <-chan struct{}) (ended bool)
}

// An Aborter is an Outlet that can close one subscription and keep the connection open. When Abort
// is called, the subscription has already ended for the given reason. If an Outlet is not an
// Aborter, the broker closes the connection instead.
type Aborter interface {
	Abort(s Subscription, reason error)
}

// A BacklogWatcher is an Outlet whose protocol decides which non-durable subscriptions may lose
// messages. Any other Outlet is disconnected if such a subscription may have lost persistent messages.
type BacklogWatcher interface {
	// NeedsBacklog is called when a failover may have lost the pending messages of a non-durable
	// topic subscription. If it returns true, the connection is closed. It must not block.
	NeedsBacklog(Subscription) bool
}

// A Departer is an Outlet that supports planned disconnects. Any other Outlet is closed when the
// master has received the held requests.
type Departer interface{ Depart(cause error) }

// DiscardOutlet is the Outlet of a connection that has no client.
type DiscardOutlet struct{}

func (DiscardOutlet) Deliver(*Delivery) {}
func (DiscardOutlet) Close(error)       {}
