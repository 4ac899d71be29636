package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/security/access"
)

// A Role is a user's permission level in the console. Each role includes the permissions of the
// lower roles.
type Role uint8

// The roles.
const (
	Nobody   Role = iota // no access to the console
	Monitor              // reads everything except consumed messages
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

	// Principal has the permissions of a user of the broker, within which the role applies. nil means no limit.
	Principal *broker.Principal

	// Foreign is non-nil if the request may be a cross-site request forgery, and gives the reason.
	// Such a request can read but cannot change anything.
	Foreign error

	Record string // identifies the login for later checks; empty for the local socket
}

// Covers reports whether u may still complete a request that has begun as earlier. The permissions for single
// destinations do not count, because Model.Serving applies the current ones.
func (u *User) Covers(earlier *User) bool {
	lostClient := earlier.Client && !u.Client
	if u.Role < earlier.Role || lostClient || u.OfBroker != earlier.OfBroker {
		return false
	}
	return !slices.ContainsFunc([]access.Right{access.Read, access.Write, access.Delete}, func(r access.Right) bool {
		return reachesAll(earlier.Principal, r) && !reachesAll(u.Principal, r)
	})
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
func (m *Model) With(u User) *Session {
	scoped := *m
	scoped.principal = u.Principal
	return &Session{Model: &scoped, User: u}
}

// May is HasRole for an action that does not use Serving. What only an administrator may read, such as a backup or the
// audit log, covers all destinations, and so also needs the permission to read them.
func (s *Session) May(required Role, action string) error {
	if err := s.HasRole(required, action); err != nil || required < Admin {
		return err
	}
	return s.MayEverywhere(action, access.Read)
}

// HasRole returns an error if the user lacks the required role, or if a request for a change may be a
// cross-site request. The error message quotes action.
func (s *Session) HasRole(required Role, action string) error {
	switch {
	case required != Monitor && s.User.Foreign != nil:
		return s.User.Foreign
	case s.User.Role >= required:
		return nil
	}
	return fmt.Errorf("%w: the action \"%s\" requires the role %s, but %s has the role %s", ErrForbidden, action, required, s.User.Name, s.User.Role)
}

// change is changeAs for an operation on the cluster. Such an operation can open or destroy any destination, so it
// needs all permissions.
func (s *Session) change(required Role, do, on string, fn func() error) error {
	return s.changeAs(required, do, on, func() error {
		if err := s.MayEverywhere(do, access.Read, access.Write, access.Delete); err != nil {
			return err
		}
		return fn()
	})
}

// changeAs calls fn if the user has the required role. It writes an audit record, even if the
// operation is refused or fails. fn must check the permissions for the destinations that it uses.
func (s *Session) changeAs(required Role, do, on string, fn func() error) error {
	err := s.HasRole(required, do)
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
