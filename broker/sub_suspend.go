package broker

const (
	// maxSuspended is the number of suspended bytes at which dispatch to a subscription pauses.
	maxSuspended = 64 << 10
	// maxSuspendedTogether bounds the suspended bytes of all subscriptions of a connection.
	maxSuspendedTogether = 128 << 20
)

// Suspend reports that the Outlet cannot write the delivery yet because of its consumer's own flow
// control, such as link credit, a session window or a Receive Maximum. The delivery then counts
// against the byte budget of its subscription instead of that of its connection, so dispatch to the
// connection's other consumers continues.
//
// Suspend does not block and may be called repeatedly, but not concurrently with Written. The
// Outlet must still call Written.
func (d *Delivery) Suspend() {
	switch {
	case d.size == 0 || d.suspended:
	case d.remote != nil:
		d.suspended = true
		d.Sub.edge.suspend(d.size)
	default:
		d.suspended = d.Sub.room.Suspend(d.size, maxSuspendedTogether)
	}
}

// Retained returns the bytes of the message that stay in memory until the delivery is acknowledged.
// It is 0 for a message that the broker can read from the store again. The Outlet calls it before it
// clears Message.
func (d *Delivery) Retained() int {
	if d.remote != nil {
		return int(flagIf(d.remote.has(deliveryRetained), uint64(d.Message.Size())))
	}
	if d.source == nil || !d.entry.Volatile && !d.source.box.policy().Advise.Consumed {
		return 0
	}
	return d.Message.Size()
}
