package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A Client is the part of a connection that needs no request to the master. The connections of a
// master and of an edge embed it. Conn documents the methods that it provides.
type Client struct {
	Outlet    Outlet
	Principal atomic.Pointer[Principal] // nil for an internal connection, or if access control is off
	Ctx       context.Context           // done when the connection has ended
	Cancel    context.CancelFunc
	Ended     atomic.Bool // Outlet.Close or Conn.Close was called
	Dropped   atomic.Bool // the broker has ended the connection, and not because its client has logged in again
	SignedOff atomic.Bool // SignOff was called

	host         *Host
	info         ConnInfo
	outletClosed atomic.Pointer[chan struct{}] // set by Fail, and closed when Outlet.Close has returned
}

// Init prepares a new Client. The caller sets Ctx and Cancel.
func (c *Client) Init(host *Host, info ConnInfo, out Outlet) {
	c.host, c.info, c.Outlet = host, info, out
}

func (c *Client) ID() string             { return c.info.ID }
func (c *Client) Info() *ConnInfo        { return &c.info }
func (c *Client) Budget() *budget.Budget { return c.host.Budget }

func (c *Client) SignOff() { c.SignedOff.Store(true) }

func (c *Client) UserID() string {
	if p := c.Principal.Load(); p != nil {
		return p.User.Principal
	}
	return c.info.User
}

func (c *Client) Sender() string {
	if p := c.Principal.Load(); p != nil {
		return KeyOfUser(p.User, "")[:SenderLength]
	}
	return ""
}

func (c *Client) OwnerNote() string {
	if c.Principal.Load() == nil {
		return ""
	}
	return OwnerNotePrefix + c.UserRecord()
}

func (c *Client) OwnsSession(notes []string) bool {
	return c.Principal.Load() == nil || slices.ContainsFunc(notes, func(note string) bool {
		record, ok := strings.CutPrefix(note, OwnerNotePrefix)
		return ok && c.Principal.Load().User.Matches(record)
	})
}

func (c *Client) ReadableTopics(pattern string) (parts []string) {
	p, whole := c.Principal.Load(), access.Destination{Kind: access.Topic, Name: pattern}
	isOnePattern := !strings.Contains(pattern, ",") && CheckName("subscribe", message.Destination{Kind: message.Topic, Name: pattern}) == nil
	if p == nil || !isOnePattern || p.Guard.CheckAll(p.User, access.Read, whole) == nil {
		return nil
	}
	for _, entry := range p.Guard.Permissions.Granted(p.User, access.Read, whole) {
		for granted := range strings.SplitSeq(entry, ",") {
			if wildcard.Overlap(pattern, granted) {
				parts = append(parts, wildcard.Intersect(pattern, granted))
			}
		}
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// UserRecord returns the stored form of the connection's user, or "" if permissions are not checked.
func (c *Client) UserRecord() string {
	if c.Principal.Load() == nil {
		return ""
	}
	return c.Principal.Load().User.Record()
}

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
