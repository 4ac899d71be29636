package openwire

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/quorate/quorate/internal/base/tcp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

var errInactive = errors.New("no data received from the client within the negotiated inactivity timeout")

// readFailed closes the connection after a read error. Invalid input is reported to the operator. A
// disconnect without a ShutdownInfo is reported only with WarnOnClose, because many programs exit
// that way.
func (c *connection) readFailed(err error) {
	halfClosed := err == io.EOF // the client may still read its responses
	switch {
	case c.IsEnding():
		err = nil
	case halfClosed:
		if err = nil; c.opt.WarnOnClose {
			c.Blame(duplex.ErrGone)
		}
	case tcp.IsTimeout(err):
		err = errInactive
		c.Blame(err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		c.Blame(fmt.Errorf("the client disconnected in the middle of a command: %w", err))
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

// notifyDisconnect notifies the broker that the client has disconnected, if the client had logged
// in.
func (c *connection) notifyDisconnect() {
	if c.bc != nil {
		c.bc.Leave()
	}
}
