package model

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// A Role says what somebody may do with the console. Each one may do what those before it may.
type Role uint8

// The roles.
const (
	Nobody   Role = iota
	Monitor       // sees everything
	Operator      // handles messages: sends, moves and removes them, pauses queues, changes schedules
	Admin         // creates and deletes, ends connections and transactions, hands the mastership over
)

// String returns the role as files and answers have it.
func (r Role) String() string { return [...]string{"nobody", "monitor", "operator", "admin"}[r] }

// A User is who asks.
type User struct {
	Name   string
	Source string // where the request came from
	Role   Role

	// Client is set for those who may send and receive messages by HTTP, whatever their role:
	// ActiveMQ's role "user".
	Client bool

	// OfBroker is set for a user of the broker, whose own rights hold for the messages that they
	// send and receive as a Client. Password is for that; nothing shows it, and it may be empty.
	OfBroker bool
	Password string

	// Foreign says why a request may come from a page of another site, in the name of a user who
	// does not know: it changes nothing. nil: it does not.
	Foreign error
}

// ErrForbidden says that a user's role is not enough.
var ErrForbidden = errors.New("not allowed")

// A Session is the model for one user: all changes go through it.
type Session struct {
	*Model
	User User

	audited atomic.Int64 // records written for this session
}

// ErrForeign says that a request may come from a page of another site.
var ErrForeign = errors.New("the request may come from a page of another site")

// With returns the model for a user.
func (m *Model) With(u User) *Session { return &Session{Model: m, User: u} }

// May returns an error if the request cannot be from the user, or if the user's role is not enough.
func (s *Session) May(required Role, action string) error {
	switch {
	case required != Monitor && s.User.Foreign != nil:
		return s.User.Foreign
	case s.User.Role >= required:
		return nil
	}
	return fmt.Errorf("%w: to %s takes the role %s, and %s has %s", ErrForbidden, action, required, s.User.Name, s.User.Role)
}

// change does something, if the user may, and notes it in the audit log, also if it came to nothing.
func (s *Session) change(required Role, do, on string, fn func() error) error {
	err := s.May(required, do)
	if err == nil {
		err = fn()
	}
	s.audit(do, on, err)
	return err
}

type sessionKey struct{}

// Into returns a context that has the session.
func (s *Session) Into(ctx context.Context) context.Context {
	return context.WithValue(ctx, sessionKey{}, s)
}

// From returns the session of a request. Without a login there is none, and nothing may be asked.
func From(ctx context.Context) *Session {
	s, _ := ctx.Value(sessionKey{}).(*Session)
	if s == nil {
		panic("a request without a login has come to the console")
	}
	return s
}
