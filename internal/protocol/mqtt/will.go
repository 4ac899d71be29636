package mqtt

import (
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// setWill passes the will of a CONNECT packet to the broker, if the user may publish it. p is nil if
// the client has no will. The broker first publishes or discards the will of the client's previous
// connection [MQTT-3.1.3-9].
func (c *connection) setWill(p *wire.Publish) error {
	if p == nil || c.reserved(p.Topic) {
		return c.bc.SetWill(nil, !c.cleanStart)
	}
	w := &broker.Will{Message: c.message(p)}
	if p.Properties.Has(wire.WillDelay) { // the delay cannot exceed the session's lifetime [MQTT-3.1.2-8]
		w.Delay = time.Duration(min(p.Properties.WillDelay, c.expiry)) * time.Second
	}
	if err := c.bc.MaySend(w.Message.Destination); isFailover(err) {
		return err
	} else if err != nil {
		c.opt.Logger.Warn("MQTT will refused", "client", c.clientID, "remote", c.remote, "topic", p.Topic, "error", err)
		w = nil
	}
	return c.bc.SetWill(w, !c.cleanStart)
}

// revokeWill discards the will of a client that the server disconnects although the client has not
// failed. The client continues its session on another node. Any goroutine may call revokeWill.
func (c *connection) revokeWill() {
	c.mu.Lock()
	bc := c.bc
	c.mu.referred = true
	c.mu.Unlock()
	if bc != nil {
		bc.RevokeWill()
	}
}
