package broker

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/security/access"
)

// A Principal is an authenticated user together with the access configuration that authenticated
// the user. A change of the configuration replaces the principal.
type Principal struct {
	Guard *access.Guard
	User  *access.Identity

	// AnyTopic lets a scheduled message create its topic. A topic that existed when the message
	// was scheduled may have been evicted, or may date from a release that stored no topics.
	AnyTopic bool

	Record  string // set if an edge has authenticated the user; see access.Identity.Record
	Final   bool   // AccessChanged does not refresh it: the principal serves one piece of deferred work, or its user was removed
	Closing bool   // the connection is being closed, and its user may be able to log in again
}

// ErrTokenExpired is the cause of the error with which a connection ends when its token expires.
var ErrTokenExpired = errors.New("the token has expired")

// checkToken returns an error if the user has logged in with a token that must end the connection by now. p may be nil.
func (p *Principal) checkToken(now time.Time) error {
	if p == nil {
		return nil
	}
	if at, closes := p.User.Expiry(); closes && !now.Before(at) {
		return &Error{Kind: KindSecurity, Detail: "User " + p.User.User + " has to log in again", Err: ErrTokenExpired}
	}
	return nil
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
		c.DemandLogin(guard)
		return false
	}
	if !c.Principal.CompareAndSwap(old, &Principal{Guard: guard, User: id, Record: old.Record}) {
		return c.ReplacePrincipal()
	}
	return !c.closeIfExpired(time.Now())
}

// DemandLogin closes a connection whose login is no longer valid under guard.
func (c *Client) DemandLogin(guard *access.Guard) {
	user := c.Principal.Load().User
	// Requests that the protocol has already read must not use the old permissions.
	c.Principal.Store(&Principal{Guard: guard.WithoutPermissions(), User: user, Final: true, Closing: true})
	c.CloseUnauthorized(Errorf(KindSecurity, "", "User %s has to log in again.", user.User))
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
