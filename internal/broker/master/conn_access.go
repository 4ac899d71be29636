package master

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// This file applies the answers of the authorizer to a connection, and again when the permissions change.

// auth returns the authorizer of the connection's user. If c is nil, the result permits everything.
func (c *localConn) auth() *authorizer {
	if c == nil {
		return nil
	}
	return &c.authorizer
}

func (c *localConn) MaySend(d message.Destination) error { return c.auth().maySendNamed(d) }

func (c *localConn) MayRead(d message.Destination, durable bool) error {
	return c.auth().mayReadNamed(d, durable)
}

func (c *localConn) RefuseSession(cause error) error {
	return c.auth().refuseSessionOf(c.Info().ClientID, cause)
}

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
	if err := c.auth().maySendOrRequest(d); err != nil {
		return err
	}
	c.lastPermit = now
	return nil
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
		if err := c.auth().mayAll(access.Write, sends[i].msg.Destination); err != nil {
			return err
		}
	}
	for _, a := range acks {
		for _, d := range a.held {
			if err := c.auth().mayStillConsume(d.source); err != nil {
				return err
			}
		}
	}
	return nil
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
	if err := cmp.Or(c.recheckTransactions(), c.auth().mayConnectAsClaimed()); err != nil { // first, because closing a connection does not stop a commit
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
			if err := c.auth().mayStillConsume(l); err != nil {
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
			err = c.auth().may(access.Read, d)
		} else {
			err = c.auth().checkAccess((*access.Guard).CheckAll, access.Read, d)
		}
		if err != nil {
			return err
		}
	}
	if box := s.storedMailbox(); box != nil && box.aliased != "" {
		if err := c.auth().mayReadStored(box.dest); err != nil {
			return err
		}
	}
	for _, d := range s.wildcardMatches() {
		if err := c.auth().mayReadMatch(d); err != nil {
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
