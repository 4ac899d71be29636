package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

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

	host         *Host
	info         ConnInfo
	outletClosed atomic.Pointer[chan struct{}] // set by Fail, and closed when Outlet.Close has returned
}

// Init prepares a new Client. The caller sets Ctx and Cancel.
func (c *Client) Init(host *Host, info ConnInfo, out Outlet) {
	c.host, c.info, c.Outlet = host, info, out
}

// DiscardOutlet is the Outlet of a connection that has no client.
type DiscardOutlet struct{}

func (DiscardOutlet) Deliver(*Delivery) {}
func (DiscardOutlet) Close(error)       {}

func (c *Client) ID() string             { return c.info.ID }
func (c *Client) Info() *ConnInfo        { return &c.info }
func (c *Client) Budget() *budget.Budget { return c.host.Budget }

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
	if p == nil || strings.Contains(pattern, ",") || CheckName("subscribe", message.Destination{Kind: message.Topic, Name: pattern}) != nil ||
		p.Guard.CheckAll(p.User, access.Read, whole) == nil {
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

// ReplacePrincipal replaces the connection's principal if the access configuration has changed. It
// reports whether the connection continues with a new one.
func (c *Client) ReplacePrincipal() bool {
	old := c.Principal.Load()
	if old == nil || old.Final {
		return false
	}
	guard := c.host.Access()
	if guard == old.Guard {
		return false
	}
	var id *access.Identity
	if old.Record != "" { // the edge checks the credential again
		id = guard.Resume(old.Record)
	} else {
		id = guard.Login.Again(old.User)
	}
	if id == nil {
		// Requests that the protocol has already read must not use the old permissions.
		c.Principal.Store(&Principal{Guard: guard.WithoutPermissions(), User: old.User, Final: true, Closing: true})
		c.CloseUnauthorized(Errorf(KindSecurity, "", "User %s has to log in again.", old.User.User))
		return false
	}
	if !c.Principal.CompareAndSwap(old, &Principal{Guard: guard, User: id, Record: old.Record}) {
		return c.ReplacePrincipal()
	}
	return !c.closeIfExpired(time.Now())
}

// CloseUnauthorized closes a connection whose user has lost a required permission.
func (c *Client) CloseUnauthorized(err error) {
	c.host.Logger.Warn("Connection closed: its user's permissions have changed", "user", c.info.User, "remote", c.info.Remote, "error", err)
	c.Fail(err)
}

// EndWithToken closes the connection when the token of its login expires.
func (c *Client) EndWithToken() {
	p := c.Principal.Load()
	if p == nil {
		return
	}
	at, _ := p.User.Expiry()
	if at.IsZero() {
		return
	}
	timer := time.AfterFunc(time.Until(at), func() { c.closeIfExpired(at) })
	context.AfterFunc(c.Ctx, func() { timer.Stop() })
}

// closeIfExpired closes the connection if its token no longer admits it. A reload can change closeOnExpiry.
func (c *Client) closeIfExpired(now time.Time) bool {
	if c.info.OutlivesToken {
		return false
	}
	p := c.Principal.Load()
	err := p.checkToken(now)
	if err != nil && !c.Ended.Load() {
		c.host.Logger.Info("Connection closed: its token has expired", "user", p.User.User, "remote", c.info.Remote)
		c.Fail(err)
	}
	return err != nil
}
