package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// This file has the checks for producers, and for the destinations that a client creates.

// maySendNamed is maySendOrRequest for a destination as a client names it, which may be zero or have path separators.
func (a *authorizer) maySendNamed(d message.Destination) error {
	if d.IsZero() {
		return nil
	}
	return a.maySendOrRequest(a.master.dotted(d))
}

// maySendOrRequest is like maySendAll, for a message that a client sends directly and that may
// therefore be a statistics request. A statistics request creates no destination and may have
// wildcards, so it needs only the write permission. Any other message is also checked along its
// route.
func (a *authorizer) maySendOrRequest(d message.Destination) error {
	if a.master.host.AnswersStatistics(d) {
		return a.mayAll(access.Write, d)
	}
	return a.maySendAll(d)
}

// maySendAll checks that the user may write to each destination of a list, and may create those that every message needs.
func (a *authorizer) maySendAll(d message.Destination) error {
	if err := a.mayAll(access.Write, d); err != nil {
		return err
	}
	return a.mayRoute(d, nil, nil)
}

// mayRoute checks that the user may create every destination that a send of m to d would create,
// including the targets of composite destinations. It creates nothing. If m is nil, the targets
// behind a filter are left to the router. from is the sender that the filters see, and may be nil.
func (a *authorizer) mayRoute(d message.Destination, m *message.Message, from *localConn) error {
	if !a.enabled() {
		return nil
	}
	rt, err := a.master.router.plannedRoute(d)
	forced := m
	if m != nil && !m.Persistent && slices.ContainsFunc(rt.legs, func(l leg) bool { return rt.rules.forcesPersistent(l.to) }) {
		persistent := *m
		persistent.Persistent, forced = true, &persistent
	}
	for i := 0; err == nil && i < len(rt.legs); i++ {
		if l := &rt.legs[i]; l.neededBy(m, from) || forced != m && l.neededBy(forced, from) {
			err = a.mayFollow(rt, *l)
		}
	}
	return err
}

// mayFollow checks that the user may create the destination of a leg, unless it exists.
func (a *authorizer) mayFollow(rt *route, l leg) error {
	if l.box != nil || l.mirrored {
		return nil
	}
	err := a.mayCreate(l.to)
	if err != nil && !l.from.IsZero() { // the target of a composite destination may be about to be created
		rt.rules.awaitDeclared()
		err = a.mayCreate(l.to)
	}
	return err
}

// mayCreate checks that the user may create a destination, unless the destination exists. Advisory
// topics need no permission, because the broker creates them.
func (a *authorizer) mayCreate(d message.Destination) error {
	if !a.enabled() || d.Kind.IsTemp() || broker.IsAdvisory(d) {
		return nil
	}
	if d.Kind == message.Topic && a.Principal.Load().AnyTopic || a.master.registry.has(d) {
		return nil
	}
	may := a.may
	if hasWildcard(d.Name) && a.master.rules().virtualTopics().feed(d) { // it receives the messages of all matching virtual topics
		may = a.mayAll
	}
	err := may(access.Create, d)
	if err != nil && d.Kind == message.Topic { // a new master may still be creating its stored and configured topics
		<-a.master.registry.stored.restored
		if a.master.rules().awaitDeclared(); a.master.registry.has(d) {
			return nil
		}
		return a.master.registry.stored.explain(err)
	}
	if err == nil && d.Kind == message.Queue {
		err = a.mayCollect(d.Name)
	}
	ofSession := d.Kind == message.Queue && session.IsQueue(d.Name)
	if err == nil && ofSession && a.isOutsider() {
		return a.mayAddToSession(session.ClientOf(d.Name), true)
	}
	return err
}

// mayCreateAll is mayCreate for a comma-separated list of destinations.
func (a *authorizer) mayCreateAll(d message.Destination) error {
	if !a.enabled() {
		return nil
	}
	list, err := d.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := a.mayCreate(one); err != nil {
			return err
		}
	}
	return nil
}

// mayImport checks that the user may store a message for d without routing it. That skips the copies
// which the configuration demands, so it needs the permissions of a migration. The admin permission
// alone is not enough, because applications have it to create their destinations.
func (a *authorizer) mayImport(d message.Destination) error {
	if err := a.mayMigrate(); err != nil {
		return err
	}
	return a.mayAll(access.Create, d)
}

// mayDiscardAt is localConn.mayDiscard without the routing rules.
func (a *authorizer) mayDiscardAt(d message.Destination) bool {
	oneQueue := !d.Kind.IsTopic() && !d.Composite()
	return a.mayAll(access.Delete, d) == nil || oneQueue && a.mayAll(access.Read, d) == nil
}

// mayDiscardCopies is mayDiscardAt for all destinations that the rules lead to. It covers the future consumer queues
// of virtual topics, so that a resend has the same keys.
func (a *authorizer) mayDiscardCopies(d message.Destination) bool {
	rt, virtual, err := a.master.router.planRoute("send", d)
	if err != nil || slices.ContainsFunc(rt.legs, func(l leg) bool { return !a.mayDiscardAt(l.to) }) {
		return false
	}
	return !slices.ContainsFunc(virtual, func(v *policy.VirtualTopic) bool {
		return !a.mayDiscardAt(message.Destination{Kind: message.Queue, Name: v.QueuesOf(v.Name)})
	})
}
