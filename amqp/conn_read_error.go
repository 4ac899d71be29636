package amqp

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/duplex"
)

var errSilent = errors.New("the client was silent for longer than the idle timeout")

// readFailed ends the connection. The operator hears of what cannot be read. That clients go
// without a farewell is told only on request: many programs end like that.
func (c *conversation) readFailed(err error) {
	var timeout net.Error
	c.mu.Lock()
	parted, ending := c.mu.parted, c.Ending
	c.mu.Unlock()
	switch {
	case parted || ending: // Proton closes its half behind its Close, and waits for ours
		if parted {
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
	case errors.As(err, &timeout) && timeout.Timeout():
		err = errSilent
		c.Blame(err)
		if !c.Turns.Blocked() { // otherwise the Close would precede the outcomes of held messages
			c.PushLast(item{body: &wire.Close{Error: &wire.Error{Condition: wire.ResourceLimitExceeded, Description: err.Error()}}}) // [AMQP 2.4.5]
			c.Answer(c.bc.Leave)
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		c.Blame(fmt.Errorf("the client has gone in the middle of a frame: %w", err))
	case c.opt.WarnOnClose && !errors.Is(err, net.ErrClosed):
		c.Blame(err)
	}
	c.Outlive(c.bc.Leave)
	c.End(err)
}
