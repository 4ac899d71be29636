package master

import (
	"cmp"
	"errors"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// An authorizer decides what one user may do. It reads the user's current permissions and the state of the master, and
// changes neither. Each connection has one. A console user and the owner of a scheduled message have one without a connection.
//
// A nil authorizer stands for the broker itself, which has all permissions for destinations.
type authorizer struct {
	*broker.Caller
	master *master
}

// newAuthorizer returns an authorizer that has no connection. user is the name for its errors and log lines.
func (ms *master) newAuthorizer(user string, p *broker.Principal) *authorizer {
	return &authorizer{broker.NewCaller(ms.ctx, broker.ConnInfo{Protocol: internalProtocol, User: user}, p), ms}
}

// enabled reports whether permissions are checked. They are not if the broker has no logins, or acts for itself.
func (a *authorizer) enabled() bool { return a != nil && a.Principal.Load() != nil }

// accessKinds maps destination kinds to the kinds that permissions use.
var accessKinds = [...]access.Kind{
	message.Queue: access.Queue, message.Topic: access.Topic, message.TempQueue: access.TempQueue, message.TempTopic: access.TempTopic,
}

// may returns an error if the user lacks a permission for a destination.
func (a *authorizer) may(right access.Right, d message.Destination) error {
	return a.checkAccess((*access.Guard).Check, right, d)
}

// mayAll is like may, but requires the permission for each name of a list and for every destination
// that a wildcard can match.
func (a *authorizer) mayAll(right access.Right, d message.Destination) error {
	list, err := d.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := a.checkAccess((*access.Guard).CheckAll, right, one); err != nil {
			return err
		}
	}
	return nil
}

type accessCheck func(*access.Guard, *access.Identity, access.Right, access.Destination) error

func (a *authorizer) checkAccess(check accessCheck, right access.Right, d message.Destination) error {
	if !a.enabled() || int(d.Kind) >= len(accessKinds) {
		return nil // broker.CheckName refuses an invalid kind
	}
	p := a.Principal.Load()
	err := check(p.Guard, p.User, right, access.Destination{Kind: accessKinds[d.Kind], Name: d.Name})
	if err == nil && right == access.Read && d.Kind == message.Queue {
		err = a.mayReadAliases(p, check, d.Name)
	}
	if err == nil {
		return nil
	}
	if p.Closing { // MQTT 3 would confirm and drop a forbidden message
		return broker.ErrConnectionClosed
	}
	if refusal, ok := errors.AsType[*access.Refusal](err); ok {
		a.master.cfg.Logger.Debug("Refused", "user", p.User.User, "right", right.String(), "destination", d.String(), "by", refusal.By)
	}
	return &broker.Error{Kind: broker.KindSecurity, Detail: err.Error()}
}

// mayInspect is mayAll for access to messages without a consumer. The permissions for temporary destinations do
// not separate their owners, so another user needs the permission for all queues or all topics.
func (a *authorizer) mayInspect(right access.Right, d message.Destination) error {
	err := a.mayAll(right, d)
	if err != nil || !a.enabled() {
		return err
	}
	all, _ := d.Split() // mayAll has accepted the list
	for _, one := range all {
		if one.Kind.IsTemp() && !a.ownsTemp(one) {
			err = cmp.Or(err, a.mayAll(right, message.Destination{Kind: one.Kind - (message.TempQueue - message.Queue), Name: ">"}))
		}
	}
	return err
}

// ownsTemp reports whether a temporary destination belongs to a connection of the user. A name with a comma
// is routed as a list, which can lead anywhere.
func (a *authorizer) ownsTemp(d message.Destination) bool {
	reg := &a.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	temp := reg.temps[d]
	if temp == nil || d.Composite() {
		return false
	}
	owner := tempOwner(temp).auth()
	return owner.enabled() && a.mayReplace(owner)
}

// hiddenRecipient replaces the name of a destination in an error, if the user has no permission for it.
const hiddenRecipient = "a recipient"

// nameOf returns the destination of a mailbox for an error, if the user may read or write it.
func (a *authorizer) nameOf(box *mailbox) string {
	if a.mayReadStored(box.dest) == nil || a.mayAll(access.Write, box.dest) == nil {
		return box.dest.String()
	}
	return hiddenRecipient
}

// mayReplace reports whether the user may close and replace the connection of o, which has the same ID or client id.
// With access control, both connections must have the same user.
func (a *authorizer) mayReplace(o *authorizer) bool {
	self, other := a.Principal.Load(), o.Principal.Load()
	if self == nil || other == nil || self.User.Is(other.User) {
		return true
	}
	bothGuests := !self.User.Proven() && !other.User.Proven()
	return bothGuests && self.User.User == other.User.User
}

// isUser reports whether a record names the connection's user.
func (a *authorizer) isUser(record string) bool {
	return !a.enabled() || a.Principal.Load().User.Matches(record) || record == byClaim+broker.Clip(a.Info().User)
}

// isOutsider reports whether the caller must not disturb an MQTT session; see creator.
func (a *authorizer) isOutsider() bool {
	return !usesSessions(a.Info()) && a.Info().Via == "" && !a.Migrates()
}
