package openwire

import (
	"context"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// dismiss disconnects the client for a planned reason. The end of the stream makes the failover
// transport reconnect at once. ConnectionControl.ReconnectTo is not used: it adds the address to the
// client's list permanently, although the client may reach the cluster only through a load balancer.
func (c *connection) dismiss(ctx context.Context, _ duplex.Departure) {
	c.mu.Lock()
	bc := c.bc
	c.mu.Unlock()
	if bc != nil { // nil between two logins
		bc.PrepareDisconnect(ctx)
	}
	c.flushBatches(ctx)
	c.Quiesce(ctx)
	c.Part(ctx, nil)
}

// needsConfirmation reports whether a command may be executed only if its response can be written.
// The failover transport repeats an unanswered command, except for acknowledgements and removals.
func (c *connection) needsConfirmation(l *sessionQueue, d wire.Command) bool {
	switch d.(type) {
	case *wire.MessageAck: // it could consume the input of the lost message
		return l.lostSend.Load()
	case *wire.RemoveInfo, *wire.KeepAliveInfo, *wire.ShutdownInfo:
		return false
	case *wire.TransactionInfo:
		return d.Header().ResponseRequired || c.Skipped()
	}
	return d.Header().ResponseRequired
}
