package model

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// A Role is a user's permission level in the console. Each role includes the permissions of the
// lower roles.
type Role uint8

// The roles.
const (
	Nobody   Role = iota // no access to the console
	Monitor              // reads everything
	Operator             // also sends, moves and removes messages, pauses queues and changes schedules
	Admin                // also creates and deletes destinations, closes connections, completes transactions and transfers leadership
)

// String returns the role's name as used in configuration files and responses.
func (r Role) String() string { return [...]string{"nobody", "monitor", "operator", "admin"}[r] }

// A User is the sender of a request.
type User struct {
	Name   string
	Source string // the address or process that the request came from
	Role   Role

	// Client is set if the user may send and receive messages over HTTP regardless of Role. It
	// corresponds to ActiveMQ's role "user".
	Client bool

	// OfBroker is set for a user of the broker, as opposed to a user of the console's realm. The
	// user's broker permissions then apply to messages sent and received over HTTP. Password is
	// used for that broker login. It is never displayed, and it may be empty.
	OfBroker bool
	Password string

	// Foreign is non-nil if the request may be a cross-site request forgery, and gives the reason.
	// Such a request can read but cannot change anything.
	Foreign error

	Record string // identifies the login for later checks; empty for the local socket
}

// ErrForbidden is returned when the user lacks the required role.
var ErrForbidden = errors.New("not allowed")

// A Session is the model as used by one user. Every change goes through a Session.
type Session struct {
	*Model
	User User

	audited atomic.Int64 // records written for this session
}

// ErrForeign is returned for a possible cross-site request forgery.
var ErrForeign = errors.New("cross-site request refused")

// With returns a session for a user.
func (m *Model) With(u User) *Session { return &Session{Model: m, User: u} }

// May returns an error if the user lacks the required role, or if a request for a change may be a
// cross-site request. The error message quotes action.
func (s *Session) May(required Role, action string) error {
	switch {
	case required != Monitor && s.User.Foreign != nil:
		return s.User.Foreign
	case s.User.Role >= required:
		return nil
	}
	return fmt.Errorf("%w: the action \"%s\" requires the role %s, but %s has the role %s", ErrForbidden, action, required, s.User.Name, s.User.Role)
}

// change calls fn if the user has the required role. It writes an audit record, even if the
// operation is refused or fails.
func (s *Session) change(required Role, do, on string, fn func() error) error {
	err := s.May(required, do)
	if err == nil {
		err = fn()
	}
	s.audit(do, on, err)
	return err
}

type sessionKey struct{}

// Into returns a context that carries the session.
func (s *Session) Into(ctx context.Context) context.Context {
	return context.WithValue(ctx, sessionKey{}, s)
}

// From returns the session that Into stored in ctx. It panics if there is none, because a handler
// must never run without authentication.
func From(ctx context.Context) *Session {
	s, _ := ctx.Value(sessionKey{}).(*Session)
	if s == nil {
		panic("console: request has no authenticated session")
	}
	return s
}
