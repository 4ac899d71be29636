package amqp

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/quorate/quorate/internal/base/tcp"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

var errIdleTimeout = errors.New("idle timeout expired: no data received from the client")

// readFailed closes the connection after a read error. Malformed input is reported to the operator.
// A disconnect without a Close is reported only with WarnOnClose, because many programs exit that
// way.
func (c *connection) readFailed(err error) {
	c.mu.Lock()
	closeReceived, ending := c.mu.closeReceived, c.Ending
	c.mu.Unlock()
	switch {
	case closeReceived || ending: // Proton half-closes the socket after its Close and waits for the reply
		if closeReceived {
			c.OutliveHalf(c.bc.Leave)
		}
		c.Answer(c.bc.Leave)
		c.End(nil)
		return
	case errors.Is(err, wire.ErrMalformed), errors.Is(err, wire.ErrTooBig):
		c.fail(err)
		c.Discard()
		c.End(err)
		return
	case err == io.EOF:
		if err = nil; c.opt.WarnOnClose {
			c.Blame(duplex.ErrGone)
		}
	case tcp.IsTimeout(err):
		err = errIdleTimeout
		c.Blame(err)
		if !c.Turns.Blocked() { // otherwise the Close would precede the outcomes of blocked messages
			c.PushLast(item{body: &wire.Close{Error: &wire.Error{Condition: wire.ResourceLimitExceeded, Description: err.Error()}}}) // [AMQP 2.4.5]
			c.Answer(c.bc.Leave)
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		c.Blame(fmt.Errorf("the client disconnected in the middle of a frame: %w", err))
	case c.opt.WarnOnClose && !errors.Is(err, net.ErrClosed):
		c.Blame(err)
	}
	c.Outlive(c.bc.Leave)
	c.End(err)
}
