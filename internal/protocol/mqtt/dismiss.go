package mqtt

import (
	"context"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// dismiss disconnects the client for a planned reason. Its will is not published. An MQTT 5 client
// is referred to another server.
func (c *connection) dismiss(ctx context.Context, d duplex.Departure) {
	c.revokeWill() // now, because the client's next connection would publish it
	c.bc.PrepareDisconnect(ctx)
	c.Quiesce(ctx)
	c.mu.Lock()
	connackQueued := c.mu.connackQueued
	c.mu.Unlock()
	switch {
	case c.version < wire.V5:
		c.Part(ctx, nil)
	case !d.ReferLater || c.opt.Clients == nil || c.unconfirmed.Load(): // QoS 0 messages would be lost until the referral
		c.Part(ctx, &item{packet: Referral{To: d.To}.packet(connackQueued)})
	}
}
