package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the checks for consumers.

// maySubscribe checks that the user may read all destinations of a subscription, and may create
// those that do not exist.
func (a *authorizer) maySubscribe(all []message.Destination, durable bool, virtual virtualTopics) error {
	for _, d := range all {
		if err := a.mayReadUnder(virtual, d, durable); err != nil {
			return err
		}
		isTopicPattern := d.Kind.IsTopic() && wildcard.IsPattern(d.Name)
		if isTopicPattern || !durable && virtual.watches(d) {
			continue // a wildcard creates no destination
		}
		if err := a.mayCreate(d); err != nil {
			return err
		}
	}
	return nil
}

// mayRead checks the read permission for one destination of a subscription. A wildcard subscription
// is checked again for each destination that it matches. A durable subscription receives messages
// while its user is offline, so it needs the permission for the whole pattern now.
func (a *authorizer) mayRead(d message.Destination, durable bool) error {
	return a.mayReadUnder(a.master.rules().virtualTopics(), d, durable)
}

// mayReadUnder is like mayRead, for the given virtual topics.
func (a *authorizer) mayReadUnder(virtual virtualTopics, d message.Destination, durable bool) error {
	if !durable && virtual.watches(d) {
		return a.may(access.Read, d)
	}
	return a.checkAccess((*access.Guard).CheckAll, access.Read, d)
}

// mayReadNamed is mayRead for a destination as a client names it, which may be a list and have path separators.
func (a *authorizer) mayReadNamed(d message.Destination, durable bool) error {
	all, err := a.master.dotted(d).Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
	}
	for _, one := range all {
		if err := a.mayRead(one, durable); err != nil {
			return err
		}
	}
	return nil
}

// mayReadMatch checks the permission for a destination that a subscription matches. A queue with
// wildcards can hold the copies from many topics, so it needs the permission for its whole name.
func (a *authorizer) mayReadMatch(d message.Destination) error {
	if d.Kind == message.Queue && hasWildcard(d.Name) {
		return a.mayAll(access.Read, d)
	}
	return a.may(access.Read, d)
}

// mayReadTopicsOf reports whether the user may read all topics that s has joined. The registry's lock is held.
func (a *authorizer) mayReadTopicsOf(s *subscription) bool {
	return !slices.ContainsFunc(s.topics, func(t *topic) bool { return a.mayRead(t.dest, false) != nil })
}

// mayReceive reports whether the user may read a message that has reached a subscription to from. A message
// to a name with wildcards needs only the permission for the part that the subscription names.
func (a *authorizer) mayReceive(from, to message.Destination) bool {
	if a.may(access.Read, to) == nil {
		return true
	}
	parts, _ := from.Split() // the subscription has checked the name
	return hasWildcard(to.Name) && slices.ContainsFunc(parts, func(p message.Destination) bool {
		return reaches(p.Name, to.Name) && a.may(access.Read, message.Destination{Kind: p.Kind, Name: wildcard.Intersect(p.Name, to.Name)}) == nil
	})
}

// mayReadStored is mayAll for reading a queue or the topics of a durable subscription, including its alias.
func (a *authorizer) mayReadStored(d message.Destination) error {
	if a.enabled() && d.Kind == message.Topic {
		d.Name = a.master.separators.withAlias(d.TopicNames())
	}
	for d.Name = range strings.SplitSeq(d.Name, ",") {
		if err := a.mayAll(access.Read, d); err != nil {
			return err
		}
	}
	return nil
}

func (a *authorizer) mayReadDurable(s store.Subscription) error {
	return a.mayReadStored(message.Topics(s.Topic))
}

// mayReadMailbox is mayReadStored for a mailbox that a client names. The error omits the topics of another user's subscription.
func (a *authorizer) mayReadMailbox(box *mailbox) error {
	err := a.mayReadStored(box.dest)
	if box.durable != nil && broker.KindOf(err) == broker.KindSecurity {
		return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to read from the topic of subscription: %s", a.Info().User, broker.Clip(box.durable.Name))
	}
	return err
}

// mayUseMailbox checks that the user may read a mailbox, and may change it if it is a durable subscription.
func (a *authorizer) mayUseMailbox(box *mailbox) error {
	if err := a.mayReadMailbox(box); err != nil || box.durable == nil {
		return err
	}
	return a.mayTake(box)
}

// mayStillConsume checks that the user may read a stored queue or subscription, whose consumer may have closed.
func (a *authorizer) mayStillConsume(l *source) error {
	if l.box.id == 0 {
		return nil
	}
	return a.mayReadStored(l.box.dest)
}

// mayReadAliases checks the read permission for the aliases of a queue.
func (a *authorizer) mayReadAliases(p *broker.Principal, check accessCheck, queue string) error {
	if !a.master.separators.unconverted(queue) {
		return nil
	}
	for _, alias := range a.master.separators.queueAliases(a.master.rules().virtualTopics(), queue) {
		if err := check(p.Guard, p.User, access.Read, access.Destination{Kind: access.Queue, Name: alias}); err != nil {
			return err
		}
	}
	return nil
}

func (a *authorizer) mayReadEverything() bool {
	return a.mayAll(access.Read, everything) == nil
}

// mayWatch reports whether the connection may read the advisories about a topic's consumers. It needs no
// permission for the topic itself, because a bridge deletes its subscription for a subscriber that it cannot see.
func (a *authorizer) mayWatch(d message.Destination) bool {
	list, err := d.Split()
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(list, func(one message.Destination) bool {
		return a.mayAll(access.Read, message.Destination{Kind: message.Topic, Name: broker.AdvisoryPrefix + "Consumer.Topic." + one.Name}) != nil
	})
}
