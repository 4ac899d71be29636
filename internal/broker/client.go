package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/message"
)

// A Client is the part of a connection that needs no request to the master. The connections of a
// master and of an edge embed it. FullConn documents the methods that it provides.
type Client struct {
	Caller
	Outlet    Outlet
	Cancel    context.CancelFunc // cancels Ctx
	Ended     atomic.Bool        // Outlet.Close or Conn.Close was called
	Dropped   atomic.Bool        // the broker has ended the connection, and not because its client has logged in again
	SignedOff atomic.Bool        // SignOff was called

	host         *Host
	outletClosed atomic.Pointer[chan struct{}] // set by Fail, and closed when Outlet.Close has returned
}

// Init prepares a new Client. The caller sets Ctx and Cancel.
func (c *Client) Init(host *Host, info ConnInfo, out Outlet) {
	c.host, c.info, c.Outlet = host, info, out
}

func (c *Client) Budget() *budget.Budget { return c.host.Budget }

func (c *Client) SignOff() { c.SignedOff.Store(true) }

// Usable returns an error if the connection has ended.
func (c *Client) Usable(op string) error {
	if c.Ended.Load() {
		return ClosedError(op)
	}
	return nil
}

// Fail ends the connection from the broker's side. Only the first call has an effect.
func (c *Client) Fail(err error) {
	if c.Ended.Load() {
		return
	}
	closed := make(chan struct{})
	first := c.outletClosed.CompareAndSwap(nil, &closed)
	c.Ended.Store(true)
	if first {
		defer close(closed)
		if KindOf(err) != KindInvalidClientID {
			c.Dropped.Store(true)
		}
		c.Cancel()
		c.Outlet.Close(err)
	}
}

// Failed reports whether Fail has ended the connection.
func (c *Client) Failed() bool { return c.outletClosed.Load() != nil }

// FailAndWait is like Fail, but also waits if another goroutine is closing the Outlet. Fail cannot
// wait, because an acknowledgement within Outlet.Close can call it.
func (c *Client) FailAndWait(err error) {
	c.Fail(err)
	if closed := c.outletClosed.Load(); closed != nil {
		<-*closed
	}
}

// LogRefusal logs a refused message whose client has not asked for the outcome. A reply to a requester that has left is ordinary.
func (c *Client) LogRefusal(m *message.Message, err error) {
	key := fmt.Sprint("refused ", KindOf(err), c.info.User)
	if e, ok := errors.AsType[*Error](err); ok && e.NoSpace {
		key += Clip(m.Destination.String())
	}
	if !OnlyTemporary(m.Destination) && c.host.ShouldLog(key) {
		c.host.Logger.Warn("Message refused", "client", Clip(c.info.ClientID), "remote", c.info.Remote, "destination", Clip(m.Destination.String()), "error", err)
	}
}
