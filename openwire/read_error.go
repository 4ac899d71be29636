package openwire

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/openwire/wire"
)

var errInactive = errors.New("the client was silent for longer than was agreed")

// readFailed ends the connection. The operator hears of what cannot be read. That clients go
// without a farewell is told only on request: many programs end like that.
func (c *connection) readFailed(err error) {
	var timeout net.Error
	halfClosed := err == io.EOF // the client may still read its responses
	switch {
	case c.IsEnding():
		err = nil
	case halfClosed:
		if err = nil; c.opt.WarnOnClose {
			c.Blame(duplex.ErrGone)
		}
	case errors.As(err, &timeout) && timeout.Timeout():
		err = errInactive
		c.Blame(err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		c.Blame(fmt.Errorf("the client has gone in the middle of a command: %w", err))
	case errors.Is(err, wire.ErrMalformed), errors.Is(err, wire.ErrTooBig), c.opt.WarnOnClose && !errors.Is(err, net.ErrClosed):
		c.Blame(err)
	}
	if !errors.Is(err, wire.ErrMalformed) && !errors.Is(err, wire.ErrTooBig) {
		if halfClosed {
			c.OutliveHalf(c.notifyDisconnect)
		} else {
			c.Outlive(c.notifyDisconnect)
		}
		c.Answer(c.notifyDisconnect)
	}
	c.End(err)
}

// gone tells the broker that the client has gone, if it was let in.
func (c *connection) notifyDisconnect() {
	if c.bc != nil {
		c.bc.Leave()
	}
}
