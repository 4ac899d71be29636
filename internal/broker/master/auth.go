package master

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// accessKinds maps destination kinds to the kinds that permissions use.
var accessKinds = [...]access.Kind{
	message.Queue: access.Queue, message.Topic: access.Topic, message.TempQueue: access.TempQueue, message.TempTopic: access.TempTopic,
}

// may returns an error if the user lacks a permission for a destination. Internal connections and a
// nil Conn have all permissions.
func (c *localConn) may(right access.Right, d message.Destination) error {
	return c.checkAccess((*access.Guard).Check, right, d)
}

// mayAll is like may, but requires the permission for each name of a list and for every destination
// that a wildcard can match.
func (c *localConn) mayAll(right access.Right, d message.Destination) error {
	list, err := d.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := c.checkAccess((*access.Guard).CheckAll, right, one); err != nil {
			return err
		}
	}
	return nil
}

// mayReadStored is mayAll for reading a queue or the topics of a durable subscription, including its alias.
func (c *localConn) mayReadStored(d message.Destination) error {
	if c.authEnabled() && d.Kind == message.Topic {
		d.Name = c.master.separators.withAlias(d.TopicNames())
	}
	for d.Name = range strings.SplitSeq(d.Name, ",") {
		if err := c.mayAll(access.Read, d); err != nil {
			return err
		}
	}
	return nil
}

// mayUseMailbox checks that the user may read a mailbox, and may change it if it is a durable subscription.
func (c *localConn) mayUseMailbox(box *mailbox) error {
	if err := c.mayReadMailbox(box); err != nil || box.durable == nil {
		return err
	}
	return c.mayTake(box)
}

// mayReadMailbox is mayReadStored for a mailbox that a client names. The error omits the topics of another user's subscription.
func (c *localConn) mayReadMailbox(box *mailbox) error {
	err := c.mayReadStored(box.dest)
	if box.durable != nil && broker.KindOf(err) == broker.KindSecurity {
		return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to read from the topic of subscription: %s", c.Info().User, broker.Clip(box.durable.Name))
	}
	return err
}

// hiddenRecipient replaces the name of a destination in an error, if the user has no permission for it.
const hiddenRecipient = "a recipient"

// nameOf returns the destination of a mailbox for an error, if the user may read or write it.
func (c *localConn) nameOf(box *mailbox) string {
	if c.mayReadStored(box.dest) == nil || c.mayAll(access.Write, box.dest) == nil {
		return box.dest.String()
	}
	return hiddenRecipient
}

func (c *localConn) mayReadEverything() bool {
	return c.mayAll(access.Read, everything) == nil
}

type accessCheck func(*access.Guard, *access.Identity, access.Right, access.Destination) error

func (c *localConn) checkAccess(check accessCheck, right access.Right, d message.Destination) error {
	if !c.authEnabled() || int(d.Kind) >= len(accessKinds) {
		return nil // broker.CheckName refuses an invalid kind
	}
	p := c.Principal.Load()
	err := check(p.Guard, p.User, right, access.Destination{Kind: accessKinds[d.Kind], Name: d.Name})
	if err == nil && right == access.Read && d.Kind == message.Queue {
		err = c.mayReadAliases(p, check, d.Name)
	}
	if err == nil {
		return nil
	}
	if p.Closing { // MQTT 3 would confirm and drop a forbidden message
		return broker.ErrConnectionClosed
	}
	if refusal, ok := errors.AsType[*access.Refusal](err); ok {
		c.master.cfg.Logger.Debug("Refused", "user", p.User.User, "right", right.String(), "destination", d.String(), "by", refusal.By)
	}
	return &broker.Error{Kind: broker.KindSecurity, Detail: err.Error()}
}

// authEnabled reports whether the connection's permissions are checked. It is false for internal
// connections and for a nil Conn.
func (c *localConn) authEnabled() bool { return c != nil && c.Principal.Load() != nil }

// A permit records that a principal may send to a destination.
type permit struct {
	by *broker.Principal
	to message.Destination
}

// maySend checks that the user may write to a destination, or to each destination of a
// comma-separated list. As in ActiveMQ, the targets of a composite or virtual destination need no
// write permission, because the configuration forwards the message.
func (c *localConn) maySend(d message.Destination) error {
	now := permit{c.Principal.Load(), d}
	if now.by == nil || now == c.lastPermit {
		return nil
	}
	if err := c.maySendOrRequest(d); err != nil {
		return err
	}
	c.lastPermit = now
	return nil
}

func (c *localConn) maySendAll(d message.Destination) error {
	if err := c.mayAll(access.Write, d); err != nil {
		return err
	}
	return c.mayRoute(d, nil)
}

// recheckRequest checks the sends and acknowledgements of a waiting request again, if the user's permissions are no
// longer those of checked.
func (c *localConn) recheckRequest(checked *broker.Principal, sends []outgoing, acks []*ackSet) error {
	p := c.Principal.Load()
	isDeferred := p != nil && p.Final && !p.Closing
	if isDeferred && p.Guard != c.master.cfg.Access() { // AccessChanged does not reach deferred work
		p = c.master.deferred.principalFor(c.UserRecord())
		c.Principal.Store(p)
	}
	if p == nil || p == checked {
		return nil
	}
	for i := range sends {
		if err := c.mayAll(access.Write, sends[i].msg.Destination); err != nil {
			return err
		}
	}
	for _, a := range acks {
		for _, d := range a.held {
			if err := c.mayStillConsume(d.source); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayStillConsume checks that the user may read a stored queue or subscription, whose consumer may have closed.
func (c *localConn) mayStillConsume(l *source) error {
	if l.box.id == 0 {
		return nil
	}
	return c.mayReadStored(l.box.dest)
}

// maySendOrRequest is like maySendAll, for a message that a client sends directly and that may
// therefore be a statistics request. A statistics request creates no destination and may have
// wildcards, so it needs only the write permission. Any other message is also checked along its
// route.
func (c *localConn) maySendOrRequest(d message.Destination) error {
	if c.master.host.AnswersStatistics(d) {
		return c.mayAll(access.Write, d)
	}
	return c.maySendAll(d)
}

// maySubscribe checks that the user may read all destinations of a subscription, and may create
// those that do not exist.
func (c *localConn) maySubscribe(all []message.Destination, durable bool, virtual virtualTopics) error {
	for _, d := range all {
		if err := c.mayReadUnder(virtual, d, durable); err != nil {
			return err
		}
		isTopicPattern := d.Kind.IsTopic() && wildcard.IsPattern(d.Name)
		if isTopicPattern || !durable && virtual.watches(d) {
			continue // a wildcard creates no destination
		}
		if err := c.mayCreate(d); err != nil {
			return err
		}
	}
	return nil
}

// mayRead checks the read permission for one destination of a subscription. A wildcard subscription
// is checked again for each destination that it matches. A durable subscription receives messages
// while its user is offline, so it needs the permission for the whole pattern now.
func (c *localConn) mayRead(d message.Destination, durable bool) error {
	return c.mayReadUnder(c.master.rules().virtualTopics(), d, durable)
}

// mayReadUnder is like mayRead, for the given virtual topics.
func (c *localConn) mayReadUnder(virtual virtualTopics, d message.Destination, durable bool) error {
	if !durable && virtual.watches(d) {
		return c.may(access.Read, d)
	}
	return c.checkAccess((*access.Guard).CheckAll, access.Read, d)
}

// mayCreateAll is mayCreate for a comma-separated list of destinations.
func (c *localConn) mayCreateAll(d message.Destination) error {
	if !c.authEnabled() {
		return nil
	}
	list, err := d.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := c.mayCreate(one); err != nil {
			return err
		}
	}
	return nil
}

func (c *localConn) MaySend(d message.Destination) error {
	if d.IsZero() {
		return nil
	}
	return c.maySendOrRequest(c.master.dotted(d))
}

// mayCreate checks that the user may create a destination, unless the destination exists. Advisory
// topics need no permission, because the broker creates them.
func (c *localConn) mayCreate(d message.Destination) error {
	if !c.authEnabled() || d.Kind.IsTemp() || broker.IsAdvisory(d) {
		return nil
	}
	if d.Kind == message.Topic && c.Principal.Load().AnyTopic || c.master.registry.has(d) {
		return nil
	}
	may := c.may
	if hasWildcard(d.Name) && c.master.rules().virtualTopics().feed(d) { // it receives the messages of all matching virtual topics
		may = c.mayAll
	}
	err := may(access.Create, d)
	if err != nil && d.Kind == message.Topic { // a new master may still be creating its stored and configured topics
		<-c.master.registry.stored.restored
		if c.master.rules().awaitDeclared(); c.master.registry.has(d) {
			return nil
		}
		return c.master.registry.stored.explain(err)
	}
	if err == nil && d.Kind == message.Queue {
		err = c.mayCollect(d.Name)
	}
	ofSession := d.Kind == message.Queue && session.IsQueue(d.Name)
	if err == nil && ofSession && c.creator().outsider {
		return c.mayAddToSession(session.ClientOf(d.Name), true)
	}
	return err
}

// AccessChanged checks all open connections against the current result of Config.Access. It closes
// a connection if its user no longer exists, or may no longer read a destination of one of its
// subscriptions. After a reconnect, the client gets errors only for the forbidden operations.
func (b *Broker) AccessChanged() {
	ms := b.current()
	if ms == nil || b.cfg.Access == nil {
		return
	}
	ms.registry.mu.RLock()
	ms.registry.stored.addAll() // the change may have introduced permissions
	ms.registry.mu.RUnlock()
	for _, c := range ms.conns.list() {
		c.refreshPrincipal()
	}
	ms.detached.refresh()
	ms.createDeniedQueues() // last, because it waits for the log
}

// refreshPrincipal applies a change of the access configuration to the connection and its subscriptions.
func (c *localConn) refreshPrincipal() {
	previous := c.Principal.Load()
	if !c.ReplacePrincipal() {
		return
	}
	if err := cmp.Or(c.recheckTransactions(), c.mayConnectAsBridge()); err != nil { // first, because closing a connection does not stop a commit
		c.CloseUnauthorized(err)
		return
	}
	for _, s := range c.subscriptions() {
		if err := s.recheckAccess(); err != nil {
			c.CloseUnauthorized(err)
			return
		}
		s.announceDemand(previous)
	}
}

// recheckTransactions fails the open transactions that consume from a destination that the user may no longer read.
func (c *localConn) recheckTransactions() error {
	var refusal error
	for _, t := range c.transactions() {
		for l := range t.sources() {
			if err := c.mayStillConsume(l); err != nil {
				refusal = err
				t.Fail(err) // the protocol may already have read the commit
			}
		}
	}
	return refusal
}

// recheckAccess checks again that the user may read all destinations of a subscription. A wildcard
// subscription also attaches to the destinations that have become readable.
func (s *subscription) recheckAccess() error {
	c := s.conn
	all, err := s.spec.Destination.Split()
	if err != nil {
		return err
	}
	c.master.registry.mu.RLock()
	patterns := slices.Clone(s.pattern)
	c.master.registry.mu.RUnlock()
	for _, d := range all {
		if slices.Contains(patterns, d) || s.spec.Browser && s.conn.virtualTopics().watches(d) {
			err = c.may(access.Read, d)
		} else {
			err = c.checkAccess((*access.Guard).CheckAll, access.Read, d)
		}
		if err != nil {
			return err
		}
	}
	if box := s.storedMailbox(); box != nil && box.aliased != "" {
		if err := c.mayReadStored(box.dest); err != nil {
			return err
		}
	}
	for _, d := range s.wildcardMatches() {
		if err := c.mayReadMatch(d); err != nil {
			return err
		}
	}
	for _, d := range all {
		if slices.Contains(patterns, d) {
			s.find(d)
		}
	}
	return nil
}

// wildcardMatches returns the destinations to which a wildcard subscription is attached.
func (s *subscription) wildcardMatches() (all []message.Destination) {
	if s.browser != nil {
		return s.browser.matches
	}
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if len(s.pattern)+len(s.borrowed) == 0 {
		return nil
	}
	for _, t := range s.topics {
		all = append(all, t.dest)
	}
	for _, l := range s.currentSources() {
		if !l.box.isTopicSubscriber() {
			all = append(all, l.box.dest)
		}
	}
	return all
}
