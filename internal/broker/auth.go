package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A principal is an authenticated user together with the access configuration that authenticated
// the user. A change of the configuration replaces the principal.
type principal struct {
	guard *access.Guard
	user  *access.Identity

	// anyTopic lets a scheduled message create its topic. A topic that existed when the message
	// was scheduled may have been evicted, or may date from a release that stored no topics.
	anyTopic bool

	record  string // set if an edge has authenticated the user; see access.Identity.Record
	final   bool   // AccessChanged does not refresh it: the principal serves one piece of deferred work, or its user was removed
	closing bool   // the connection is being closed, and its user may be able to log in again
}

// maxLoggedName is the number of characters that are logged of a user name whose login failed. The
// limit keeps an unauthenticated client from filling the logs.
const maxLoggedName = 200

// A Login is the result of authenticating a user before Connect.
type Login struct {
	principal *principal
	user      string
	outcome   *loginOutcome // nil if no credentials were checked
}

// A loginOutcome is reported at most once.
type loginOutcome struct {
	sync.Once
	report func(refused error)
}

// LogIn authenticates a user. It is for protocols that receive the password before the client id.
// Pass the result to Connect as ConnInfo.Login, or call Decide if the client does not get that far.
func (b *Broker) LogIn(info ConnInfo) (*Login, error) {
	r := b.authenticator()
	if r == nil {
		return nil, notServing()
	}
	return b.authenticate(r, &info)
}

// Decide reports the outcome of the login to Config.LoggedIn, unless it has been reported. refused is
// nil if the client was admitted. A login that a change of master interrupts has no outcome. l may be nil.
func (l *Login) Decide(refused error) {
	if l == nil || l.outcome == nil {
		return
	}
	l.outcome.Do(func() {
		if refused == nil || !endsConnection(refused) {
			l.outcome.report(refused)
		}
	})
}

// authenticator returns the state with which this node checks credentials, or nil if it accepts no clients.
func (b *Broker) authenticator() *master {
	if b.edge != nil {
		return b.edge.local
	}
	return b.current()
}

// ErrNeedsLogins is the error of Edge.Attach if the master would refuse all clients of the edge.
var ErrNeedsLogins = errors.New("the master requires logins, and this node checks none: restart it with the master's authentication plugin")

func notServing() error {
	return &Error{Kind: KindNotMaster, Op: "connect", Detail: "this node is not the master"}
}

// authenticate checks the credentials in info and clears the password. A refusal has the same text
// and the same delay whether or not the user exists.
func (b *Broker) authenticate(r *master, info *ConnInfo) (*Login, error) {
	a := access.Attempt{Password: info.Password, TLS: info.TLS, Remote: info.Remote, Gone: info.Gone}
	info.User, info.Password, info.TLS = access.WithoutToken(info.User), "", nil
	if l := info.Login; l != nil {
		info.Login, info.User = nil, l.user
		return l, l.principal.checkToken(time.Now())
	}
	if b.cfg.Access == nil || info.Trusted {
		return &Login{user: info.User}, nil
	}
	if info.AsOwner {
		p, err := r.ownerPrincipal(info.ClientID)
		return &Login{principal: p, user: info.User}, err
	}
	guard, start := b.cfg.Access(), time.Now()
	a.User, a.Suspect = info.User, b.failures.Suspect(info.Remote, start)
	id, err := guard.Enter(a)
	if err == nil {
		info.User = id.User
		client := *info
		outcome := &loginOutcome{report: func(refused error) { b.cfg.LoggedIn(client, refused) }}
		return &Login{principal: &principal{guard: guard, user: id}, user: id.User, outcome: outcome}, nil
	}
	select {
	case <-info.Gone: // the client may have disconnected before its password was checked
		return nil, &Error{Kind: KindNotMaster, Op: "connect", Detail: "the client has disconnected"}
	default:
	}
	info.User = fmt.Sprintf("%.*s", maxLoggedName, info.User)
	args := []any{"user", info.User, "remote", info.Remote, "protocol", info.Protocol}
	var refusal *access.Refusal
	if errors.As(err, &refusal) && refusal.By != "" {
		args = append(args, "error", refusal.By)
	}
	b.cfg.Logger.Warn("Login refused", args...)
	b.cfg.LoggedIn(*info, err)
	delay := time.NewTimer(time.Until(start.Add(b.failures.Add(info.Remote, start))))
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-info.Gone:
	case <-r.ctx.Done():
	}
	return nil, &Error{Kind: KindSecurity, Detail: err.Error()}
}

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
		return &Error{Kind: KindInvalidDestination, Err: err}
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
		d.Name = c.r.withAlias(d.TopicNames())
	}
	for d.Name = range strings.SplitSeq(d.Name, ",") {
		if err := c.mayAll(access.Read, d); err != nil {
			return err
		}
	}
	return nil
}

// mayUseMailbox is mayReadStored for a mailbox that a client names. The error omits the topics of another user's subscription.
func (c *localConn) mayUseMailbox(box *mailbox) error {
	err := c.mayReadStored(box.dest)
	if box.durable != nil && KindOf(err) == KindSecurity {
		return activeMQError(KindSecurity, "User %s is not authorized to read from the topic of subscription: %s", c.info.User, clip(box.durable.Name))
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
	return c.mayAll(access.Read, message.Destination{Kind: message.Queue, Name: ">,topic://>"}) == nil
}

type accessCheck func(*access.Guard, *access.Identity, access.Right, access.Destination) error

func (c *localConn) checkAccess(check accessCheck, right access.Right, d message.Destination) error {
	if !c.authEnabled() || int(d.Kind) >= len(accessKinds) {
		return nil // checkName refuses an invalid kind
	}
	p := c.principal.Load()
	err := check(p.guard, p.user, right, access.Destination{Kind: accessKinds[d.Kind], Name: d.Name})
	if err == nil && right == access.Read && d.Kind == message.Queue {
		err = c.mayReadAliases(p, check, d.Name)
	}
	if err == nil {
		return nil
	}
	if p.closing { // MQTT 3 would confirm and drop a forbidden message
		return errConnectionClosed
	}
	if refusal, ok := errors.AsType[*access.Refusal](err); ok {
		c.r.cfg.Logger.Debug("Refused", "user", p.user.User, "right", right.String(), "destination", d.String(), "by", refusal.By)
	}
	return &Error{Kind: KindSecurity, Detail: err.Error()}
}

// authEnabled reports whether the connection's permissions are checked. It is false for internal
// connections and for a nil Conn.
func (c *localConn) authEnabled() bool { return c != nil && c.principal.Load() != nil }

// A permit records that a principal may send to a destination.
type permit struct {
	by *principal
	to message.Destination
}

// maySend checks that the user may write to a destination, or to each destination of a
// comma-separated list. As in ActiveMQ, the targets of a composite or virtual destination need no
// write permission, because the configuration forwards the message.
func (c *localConn) maySend(d message.Destination) error {
	now := permit{c.principal.Load(), d}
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
func (c *localConn) recheckRequest(checked *principal, sends []outgoing, acks []*ackSet) error {
	p := c.principal.Load()
	if p != nil && p.final && !p.closing && p.guard != c.r.cfg.Access() { // AccessChanged does not reach deferred work
		p = c.r.principalFor(c.userRecord())
		c.principal.Store(p)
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
	if c.r.answersStatistics(d) {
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
		if !durable && virtual.watches(d) || d.Kind.IsTopic() && wildcard.IsPattern(d.Name) {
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
	return c.mayReadUnder(c.r.rules().virtualTopics(), d, durable)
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
		return &Error{Kind: KindInvalidDestination, Err: err}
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
	return c.maySendOrRequest(c.r.dotted(d))
}

// mayCreate checks that the user may create a destination, unless the destination exists. Advisory
// topics need no permission, because the broker creates them.
func (c *localConn) mayCreate(d message.Destination) error {
	if !c.authEnabled() || d.Kind.IsTemp() || isAdvisory(d) || d.Kind == message.Topic && c.principal.Load().anyTopic {
		return nil
	}
	if c.r.registry.has(d) {
		return nil
	}
	may := c.may
	if hasWildcard(d.Name) && c.r.rules().virtualTopics().feed(d) { // it receives the messages of all matching virtual topics
		may = c.mayAll
	}
	err := may(access.Create, d)
	if err != nil && d.Kind == message.Topic { // a new master may still be creating its stored and configured topics
		<-c.r.registry.stored.restored
		if c.r.rules().awaitDeclared(); c.r.registry.has(d) {
			return nil
		}
		return c.r.registry.stored.explain(err)
	}
	if err == nil && d.Kind == message.Queue && session.IsQueue(d.Name) && c.creator().outsider {
		return c.mayAddToSession(session.ClientOf(d.Name), true)
	}
	return err
}

// propUserID is the name under which JMS clients read Message.UserID.
const propUserID = "JMSXUserID"

// claimsUser reports whether a sender could use the property to pose as another user. Besides
// JMSXUserID, that is true of an unnamed property with a list value: it holds the sections of an
// AMQP message, which contain a user-id.
func claimsUser(p message.Property) bool {
	if p.Name == "" {
		_, list := p.Value.([]any)
		return list
	}
	return p.Name == propUserID
}

// withUserID returns m with the connection's user as its sender, and without properties that could
// name another sender. Messages of all protocols pass through withUserID. On an internal
// connection, the sender that the broker has set is kept. The message is copied only if it changes.
func (c *localConn) withUserID(m *message.Message) *message.Message {
	user := m.UserID
	if c.isPermittedMigration() { // consumers must not take the administrator for the sender
		user = ""
	} else if c.info.Protocol != internalProtocol {
		user = c.UserID()
	}
	if user == m.UserID && !slices.ContainsFunc(m.Properties, claimsUser) {
		return m
	}
	o := *m
	o.UserID, o.Properties = user, slices.DeleteFunc(slices.Clone(m.Properties), claimsUser)
	return &o
}

// AccessChanged checks all open connections against the current result of Config.Access. It closes
// a connection if its user no longer exists, or may no longer read a destination of one of its
// subscriptions. After a reconnect, the client gets errors only for the forbidden operations.
func (b *Broker) AccessChanged() {
	switch r := b.current(); {
	case b.cfg.Access == nil:
	case b.edge != nil:
		for _, c := range b.edge.connections() {
			c.replacePrincipal()
		}
	case r != nil:
		r.registry.mu.RLock()
		r.registry.stored.addAll() // the change may have introduced permissions
		r.registry.mu.RUnlock()
		for _, c := range r.connections() {
			c.refreshPrincipal()
		}
		r.refreshDetached()
		r.createDeniedQueues() // last, because it waits for the log
	}
}

// replacePrincipal replaces the connection's principal if the access configuration has changed. It
// reports whether the connection continues with a new one.
func (c *connBase) replacePrincipal() bool {
	old := c.principal.Load()
	if old == nil || old.final {
		return false
	}
	guard := c.r.cfg.Access()
	if guard == old.guard {
		return false
	}
	var id *access.Identity
	if old.record != "" { // the edge checks the credential again
		id = guard.Resume(old.record)
	} else {
		id = guard.Login.Again(old.user)
	}
	if id == nil {
		// Requests that the protocol has already read must not use the old permissions.
		c.principal.Store(&principal{guard: guard.WithoutPermissions(), user: old.user, final: true, closing: true})
		c.closeUnauthorized(errorf(KindSecurity, "", "User %s has to log in again.", old.user.User))
		return false
	}
	if !c.principal.CompareAndSwap(old, &principal{guard: guard, user: id, record: old.record}) {
		return c.replacePrincipal()
	}
	return !c.closeIfExpired(time.Now())
}

// refreshPrincipal applies a change of the access configuration to the connection and its subscriptions.
func (c *localConn) refreshPrincipal() {
	previous := c.principal.Load()
	if !c.replacePrincipal() {
		return
	}
	if err := c.recheckTransactions(); err != nil { // first, because closing a connection does not stop a commit
		c.closeUnauthorized(err)
		return
	}
	for _, s := range c.subscriptions() {
		if err := s.recheckAccess(); err != nil {
			c.closeUnauthorized(err)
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

// closeUnauthorized closes a connection whose user has lost a required permission.
func (c *connBase) closeUnauthorized(err error) {
	c.r.cfg.Logger.Warn("Connection closed: its user's permissions have changed", "user", c.info.User, "remote", c.info.Remote, "error", err)
	c.fail(err)
}

// recheckAccess checks again that the user may read all destinations of a subscription. A wildcard
// subscription also attaches to the destinations that have become readable.
func (s *Subscription) recheckAccess() error {
	c := s.conn
	all, err := s.spec.Destination.Split()
	if err != nil {
		return err
	}
	c.r.registry.mu.RLock()
	patterns := slices.Clone(s.pattern)
	c.r.registry.mu.RUnlock()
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
func (s *Subscription) wildcardMatches() (all []message.Destination) {
	if s.browser != nil {
		return s.browser.matches
	}
	reg := &s.conn.r.registry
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

// ErrTokenExpired is the cause of the error with which a connection ends when its token expires.
var ErrTokenExpired = errors.New("the token has expired")

// endWithToken closes the connection when the token of its login expires.
func (c *connBase) endWithToken() {
	p := c.principal.Load()
	if p == nil {
		return
	}
	at, _ := p.user.Expiry()
	if at.IsZero() {
		return
	}
	timer := time.AfterFunc(time.Until(at), func() { c.closeIfExpired(at) })
	context.AfterFunc(c.ctx, func() { timer.Stop() })
}

// closeIfExpired closes the connection if its token no longer admits it. A reload can change closeOnExpiry.
func (c *connBase) closeIfExpired(now time.Time) bool {
	if c.info.OutlivesToken {
		return false
	}
	p := c.principal.Load()
	err := p.checkToken(now)
	if err != nil && !c.ended.Load() {
		c.r.cfg.Logger.Info("Connection closed: its token has expired", "user", p.user.User, "remote", c.info.Remote)
		c.fail(err)
	}
	return err != nil
}

// checkToken returns an error if the user has logged in with a token that must end the connection by now. p may be nil.
func (p *principal) checkToken(now time.Time) error {
	if p == nil {
		return nil
	}
	if at, closes := p.user.Expiry(); closes && !now.Before(at) {
		return &Error{Kind: KindSecurity, Detail: "User " + p.user.User + " has to log in again", Err: ErrTokenExpired}
	}
	return nil
}
