package master

import (
	"context"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// A Scope is the part of a Broker that an operator's permissions cover. The console has no other access to the broker, so an
// operation is available there only if it has a method here, which decides on the permission.
//
// The methods are those of Broker. A list omits the destinations for which the user has no permission, and any other
// request for them fails with KindSecurity. The totals of the broker name no destination, and are the same for all users.
type Scope struct {
	b    *Broker
	user *authorizer // nil permits everything
}

// Scope returns the broker within the current permissions of a user. If p is nil, the scope is the whole broker.
func (b *Broker) Scope(p *broker.Principal) (*Scope, error) {
	if p == nil {
		return &Scope{b: b}, nil
	}
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	if b.cfg.Access != nil && p.Guard != b.cfg.Access() { // the request has outlasted a reload
		p = ms.deferred.principalFor(p.User.Record())
	}
	if p.Guard.AllowsEverywhere(p.User, access.Read, access.Write, access.Delete) {
		return &Scope{b: b}, nil
	}
	return &Scope{b: b, user: ms.newAuthorizer(p.User.User, p)}, nil
}

type scopeKey struct{}

// into returns a context for an operation that checks each of its messages with scopeOf.
func (s *Scope) into(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, s.user)
}

// scopeOf returns the authorizer for an operator's request. It is nil if all are granted.
func scopeOf(ctx context.Context) *authorizer {
	user, _ := ctx.Value(scopeKey{}).(*authorizer)
	return user
}

func asQueue(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

// MayRead returns an error if the user may not read the messages of a destination.
func (s *Scope) MayRead(d message.Destination) error {
	switch {
	case s.user == nil:
		return nil
	case d.Kind.IsTemp():
		return s.user.mayInspect(access.Read, d)
	}
	return s.user.mayReadStored(d)
}

// sees reports whether the user has any permission for a destination, and may therefore know its name and statistics.
func (s *Scope) sees(d message.Destination) bool {
	return s.user == nil || s.MayRead(d) == nil || s.user.mayInspect(access.Write, d) == nil || s.user.mayInspect(access.Delete, d) == nil
}

// maySee is sees for a request that names the destination.
func (s *Scope) maySee(d message.Destination) error {
	if s.sees(d) {
		return nil
	}
	return s.MayRead(d)
}

// mayControl checks that the user may keep messages from the consumers of a destination. That needs the admin
// permission, or the read permission for a queue, whose readers can consume all its messages anyway.
func (s *Scope) mayControl(d message.Destination) error {
	if s.user == nil || !d.Kind.IsTopic() && s.MayRead(d) == nil {
		return nil
	}
	return s.user.mayInspect(access.Delete, d)
}

// mayManage checks the admin permission for a destination.
func (s *Scope) mayManage(d message.Destination) error {
	if s.user == nil {
		return nil
	}
	return s.user.mayAll(access.Delete, d)
}

// maySend checks that the user may send stored messages on to a destination.
func (s *Scope) maySend(to message.Destination) error {
	if s.user == nil {
		return nil
	}
	return s.user.maySendAll(s.user.master.dotted(to))
}

// everything stands for all queues and topics in a permission check.
var everything = message.Destination{Kind: message.Queue, Name: ">,topic://>"}

// The following methods concern no destination.

func (s *Scope) Budget() *budget.Budget                  { return s.b.Budget() }
func (s *Scope) PathSeparators() string                  { return s.b.PathSeparators() }
func (s *Scope) Usage() UsageStats                       { return s.b.Usage() }
func (s *Scope) Totals() ledger.Balance                  { return s.b.Totals() }
func (s *Scope) Protocols() []ProtocolStats              { return s.b.Protocols() }
func (s *Scope) ConnectionCount() int                    { return s.b.ConnectionCount() }
func (s *Scope) Connections() []ConnStats                { return s.b.Connections() }
func (s *Scope) Connection(id string) (ConnStats, error) { return s.b.Connection(id) }
func (s *Scope) Disconnect(id string) error              { return s.b.Disconnect(id) }

func (s *Scope) ChangesSchedules(m *message.Message) bool { return s.b.ChangesSchedules(m) }
func (s *Scope) ResetsStatistics(m *message.Message) bool { return s.b.ResetsStatistics(m) }

// Connect opens an ordinary connection, which has the permissions of its own login.
func (s *Scope) Connect(info broker.ConnInfo, out broker.Outlet) (broker.FullConn, error) {
	return s.b.Connect(info, out)
}
