package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// This file keeps a user from doing indirectly what the permissions forbid. The same checks for
// advisories are in advisory_publisher.go.

// mayReplace reports whether c may close and replace a connection with the same ID or client id.
// With access control, both connections must have the same user.
func (c *localConn) mayReplace(o *localConn) bool {
	self, other := c.principal.Load(), o.principal.Load()
	return self == nil || other == nil || self.user.Is(other.user) || !self.user.Proven() && !other.user.Proven() && self.user.User == other.user.User
}

// A clientKey is unique among the open connections. For a bridge it includes the user's record. The client id of a
// bridge is predictable, and the operator of this broker cannot change it, so another user must not be able to occupy it.
type clientKey struct{ id, bridgeUser string }

func (c *localConn) clientKey() clientKey { return clientKey{c.info.ClientID, c.bridgeUser} }

// mayRoute checks that the user may create every destination that a send of m to d would create,
// including the targets of composite destinations. It creates nothing. If m is nil, the targets
// behind a filter are left to the router.
func (c *localConn) mayRoute(d message.Destination, m *message.Message) error {
	if !c.authEnabled() {
		return nil
	}
	rt, err := c.r.plannedRoute(d)
	forced := m
	if m != nil && !m.Persistent && slices.ContainsFunc(rt.legs, func(l leg) bool { return rt.rules.forcesPersistent(l.to) }) {
		persistent := *m
		persistent.Persistent, forced = true, &persistent
	}
	for i := 0; err == nil && i < len(rt.legs); i++ {
		if l := &rt.legs[i]; l.neededBy(m, c) || forced != m && l.neededBy(forced, c) {
			err = c.mayFollow(rt, *l)
		}
	}
	return err
}

// stripForgedOrigin returns m without its original destination if the sender may not write to that
// destination. Otherwise the sender could forge a dead letter, and an operator's retry would
// deliver it to the forbidden destination. Path separators in the name are converted to dots before
// the check, because a retry does not convert them. Only a migration may claim that a dead letter has been routed, because
// its retry then skips the copies for other queues and subscriptions.
func (c *localConn) stripForgedOrigin(m *message.Message) *message.Message {
	if !c.authEnabled() {
		return m
	}
	if topic := originalTopic(m); !topic.IsZero() && c.mayAll(access.Write, topic) != nil {
		m = m.Without(propTopic)
	}
	if claimsRouting(m) && c.mayMigrate() != nil {
		m = m.With(propUnverified, true)
	}
	if m.Original.IsZero() {
		return m
	}
	original := c.r.dotted(m.Original)
	retried := *m
	retried.Original = original
	if c.mayAll(access.Write, original) != nil || c.mayRoute(original, withoutDeadLetterFields(&retried)) != nil {
		original = message.Destination{}
	}
	if original == m.Original {
		return m
	}
	o := *m
	o.Original = original
	return &o
}

// claimsRouting reports whether a retry could store m in one queue or subscription without routing it. A message that
// names a subscription needs no original destination yet, because a move or a bridge can add one.
func claimsRouting(m *message.Message) bool {
	_, named := m.Property(propSubscription)
	if !named && (m.Original.IsZero() || m.Original.Kind.IsTopic()) {
		return false
	}
	_, stamped := m.Property(propExpiration)
	return stamped || isDeadLetter(m)
}

// bridgeAdvisories are the topics from which bridges learn of consumers and temporary destinations.
var bridgeAdvisories = []string{advisoryPrefix + "Consumer.>", advisoryPrefix + virtualSubject + ".Consumer.>", advisoryPrefix + "TempQueue", advisoryPrefix + "TempTopic"}

// onlyBridgeAdvisories reports whether bridgeAdvisories cover every name of a subscription.
func onlyBridgeAdvisories(d message.Destination) bool {
	for name := range strings.SplitSeq(d.Name, ",") {
		if !slices.ContainsFunc(bridgeAdvisories, func(all string) bool { return wildcard.Covers(all, name) }) {
			return false
		}
	}
	return true
}

// stripForgedAdvisory returns m without its type if a bridge would take it for this broker's advisory.
func (c *localConn) stripForgedAdvisory(m *message.Message) *message.Message {
	if m.Type != advisoryType || !c.authEnabled() {
		return m
	}
	all, _ := m.Destination.Split() // maySend has accepted the list
	retried, _ := m.Original.Split()
	for _, d := range append(all, retried...) {
		if d.Kind == message.Topic && slices.ContainsFunc(bridgeAdvisories, func(name string) bool { return wildcard.Overlap(name, d.Name) }) {
			o := *m
			o.Type = ""
			return &o
		}
	}
	return m
}

// mayImport checks that the user may store a message for d without routing it. That skips the copies
// which the configuration demands, so it needs the permissions of a migration. The admin permission
// alone is not enough, because applications have it to create their destinations.
func (c *localConn) mayImport(d message.Destination) error {
	if err := c.mayMigrate(); err != nil {
		return err
	}
	return c.mayAll(access.Create, d)
}

func (c *localConn) mayMigrate() error {
	return c.may(access.Write, message.Destination{Kind: message.Queue, Name: "Quorate.Migration"})
}

// ignoresRequest confirms a scheduler or statistics request without executing it, if another broker has
// forwarded it. Its sender is unknown, and must not get the permissions of the bridge's user. An error
// would stop the bridge, and with it the messages of other senders.
func (c *localConn) ignoresRequest(m *message.Message, done func(error)) bool {
	if !c.authEnabled() || local(m, c) {
		return false
	}
	if c.r.usage.shouldLog("forwarded request") {
		c.r.cfg.Logger.Warn("Ignoring a request that another broker has forwarded: send it directly to this broker", "destination", clip(m.Destination.String()), "remote", c.info.Remote)
	}
	c.submit(&op{name: "send", done: done})
	return true
}

// IsRequest reports whether a broker may execute the messages to d as scheduler or statistics requests.
func IsRequest(d message.Destination) bool {
	hasPrefix := func(p string) bool { return len(d.Name) >= len(p) && strings.EqualFold(d.Name[:len(p)], p) }
	return slices.ContainsFunc([]string{jobDestination, destinationStatistics, brokerStatistics, subscriptionStatistics}, hasPrefix)
}

// Deferred work runs after the request that caused it: a will, the expiry of a session, or a
// scheduled message. It keeps a record of its user, and runs with that user's current permissions.

// userRecord returns the stored form of the connection's user, or "" if permissions are not checked.
func (c *connBase) userRecord() string {
	if c.principal.Load() == nil {
		return ""
	}
	return c.principal.Load().user.Record()
}

// recordOrClaim is userRecord for work that may run after the broker has got logins.
func (c *connBase) recordOrClaim() string { return cmp.Or(c.userRecord(), byClaim+clip(c.info.User)) }

// principalFor returns the current permissions of a recorded user. A user who was removed has none.
// The result is nil if the broker has no logins, or if the record is empty.
func (r *master) principalFor(record string) *principal {
	if r.cfg.Access == nil || record == "" {
		return nil
	}
	guard := r.cfg.Access()
	if claimed, ok := strings.CutPrefix(record, byClaim); ok {
		record = guard.RecordOfClaim(claimed)
	}
	if id := guard.Resume(record); id != nil {
		return &principal{guard: guard, user: id, final: true}
	}
	return &principal{guard: guard.WithoutPermissions(), user: access.Removed(record), final: true}
}

// onBehalfOf opens an internal connection that has the current permissions of a recorded user.
func (r *master) onBehalfOf(record string) *localConn {
	c := r.internalConn("")
	c.principal.Store(r.principalFor(record))
	if strings.HasPrefix(record, byClaim) {
		c.scheduledBy = record
	}
	return c
}

func (c *localConn) SendDeferred(ctx context.Context, m *message.Message) error {
	return c.r.sendDeferred(ctx, c.userRecord(), c.info.ClientID, m)
}

func (r *master) sendDeferred(ctx context.Context, record, clientID string, m *message.Message) error {
	if r.ctx.Err() != nil {
		return &Error{Kind: KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	user := r.onBehalfOf(record)
	user.info.ClientID = clientID // lets the client's own No Local subscriptions recognize the message
	defer user.Close()
	defer context.AfterFunc(ctx, user.cancel)() // ends a send that flow control has blocked
	return user.await(ctx, func(done func(error)) error { return user.closedError(user.Send(m, nil, done)) })
}

// ownerPrefix starts the note that names the user who owns a persistent (MQTT) session. The owner
// is stored as a note of the session's client id, because notes are replicated and earlier versions
// of the broker ignore this one.
const ownerPrefix = "owner "

// IsOwnerNote reports whether a note names the owner of a session.
func IsOwnerNote(note string) bool { return strings.HasPrefix(note, ownerPrefix) }

func (c *localConn) MayRead(d message.Destination, durable bool) error {
	all, err := c.r.dotted(d).Split()
	if err != nil {
		return &Error{Kind: KindInvalidDestination, Err: err}
	}
	for _, one := range all {
		if err := c.mayRead(one, durable); err != nil {
			return err
		}
	}
	return nil
}

// mayReceive reports whether the user may read a message that has reached a subscription to from. A message
// to a name with wildcards needs only the permission for the part that the subscription names.
func (c *localConn) mayReceive(from, to message.Destination) bool {
	if c.may(access.Read, to) == nil {
		return true
	}
	parts, _ := from.Split() // the subscription has checked the name
	return hasWildcard(to.Name) && slices.ContainsFunc(parts, func(p message.Destination) bool {
		return reaches(p.Name, to.Name) && c.may(access.Read, message.Destination{Kind: p.Kind, Name: wildcard.Intersect(p.Name, to.Name)}) == nil
	})
}

// ownerNotes returns the owner notes of a client id. There are two while the owner changes.
func (r *master) ownerNotes(client string) (all []string, err error) {
	ret := &r.retained
	select {
	case <-ret.loaded:
	case <-r.ctx.Done():
		return nil, notServing()
	}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	for note := range ret.notes[client] {
		if IsOwnerNote(note) {
			all = append(all, note)
		}
	}
	return all, nil
}

// ownerPrincipal returns the current permissions of the owner of a persistent session. It returns
// nil if the session has no owner, which is the case if an earlier version or a broker without
// logins stored the session.
func (r *master) ownerPrincipal(client string) (*principal, error) {
	notes, err := r.ownerNotes(client)
	if len(notes) == 0 {
		return nil, err
	}
	record, err := r.currentRecord(r.ctx, strings.TrimPrefix(slices.Min(notes), ownerPrefix))
	if err != nil {
		return nil, err
	}
	return r.principalFor(record), nil
}

// currentRecord returns a record with its user's current LDAP groups, or an error while the permissions of that user are unknown.
func (r *master) currentRecord(ctx context.Context, record string) (string, error) {
	if r.cfg.Access == nil {
		return record, nil
	}
	guard := r.cfg.Access()
	if guard.Pending() {
		return "", errPermissionsPending
	}
	if ask := guard.Refresher(record); ask != nil {
		return ask(ctx)
	}
	return record, nil
}

// mayUseClientID returns an error if the connection's client id belongs to another user's
// persistent session, unless the connecting user may read all durable subscriptions of that
// session, or shares the client id. The check applies to every protocol. The error names no topic.
func (c *localConn) mayUseClientID() error {
	if !c.authEnabled() || c.info.ClientID == "" || c.info.AsOwner {
		return nil
	}
	notes, err := c.r.ownerNotes(c.info.ClientID)
	if len(notes) == 0 || c.OwnsSession(notes) {
		return err
	}
	for _, s := range c.OwnDurables() {
		if err == nil && !strings.HasPrefix(s.Name, bridgePrefix) {
			err = c.mayReadDurable(s)
		}
	}
	if err != nil && c.bridgeUser == "" && !c.sharesClientID() {
		return c.RefuseSession(err)
	}
	return nil
}

// sharesClientID reports whether the client id has a durable subscription of an application outside its MQTT
// session that the user may read. The owner of a later session must not lock that user out.
func (c *localConn) sharesClientID() bool {
	all := append(c.OwnDurables(), c.r.registry.durablesOfClient(SharedBy(c.info.ClientID, true))...)
	return slices.ContainsFunc(all, func(s store.Subscription) bool {
		return !namesMQTTSubscription(s.Name) && !strings.HasPrefix(s.Name, bridgePrefix) && c.mayReadDurable(s) == nil
	})
}

// namesMQTTSubscription reports whether MQTT treats a durable subscription of this name as its own.
func namesMQTTSubscription(name string) bool {
	kind, _, _ := strings.Cut(name, ":")
	return slices.Contains([]string{"AT_MOST_ONCE", "AT_LEAST_ONCE", "EXACTLY_ONCE", "SHARED"}, kind)
}

func (c *localConn) mayReadDurable(s store.Subscription) error {
	return c.mayReadStored(message.Topics(s.Topic))
}

// mayAddDurable refuses a new durable subscription in another user's persistent session, because
// the owner of the session would receive the subscription's messages. A user who may read all
// topics is not refused. A shared subscription belongs to no session, and neither does that of a bridge.
func (c *localConn) mayAddDurable(want *store.Subscription) error {
	if !c.authEnabled() || IsShared(want) || strings.HasPrefix(want.Name, bridgePrefix) {
		return nil
	}
	notes, err := c.r.ownerNotes(want.Client)
	if len(notes) == 0 && namesMQTTSubscription(want.Name) { // an imported session has no owner
		for _, s := range c.r.registry.durablesOfClient(want.Client) {
			if !namesMQTTSubscription(s.Name) {
				continue
			}
			if err := c.mayReadDurable(s); err != nil {
				return c.RefuseSession(err)
			}
		}
	}
	if len(notes) == 0 || c.OwnsSession(notes) || !namesMQTTSubscription(want.Name) && c.sharesClientID() {
		return err
	}
	if notes, err = c.Notes(want.Client); err != nil || c.OwnsSession(notes) { // unlike ownerNotes, Notes waits for a change of owner that is in progress
		return err
	}
	if err := c.mayAll(access.Read, message.Destination{Kind: message.Topic, Name: ">"}); err != nil {
		return c.RefuseSession(err)
	}
	return nil
}

func (c *localConn) RefuseSession(cause error) error {
	if c.r.usage.shouldLog("session refused") {
		c.r.cfg.Logger.Warn("Client id refused: the user may not read the topics of its stored session",
			"client", clip(c.info.ClientID), "user", clip(c.info.User), "remote", c.info.Remote, "error", clip(cause.Error()))
	}
	return activeMQError(KindSecurity, "User %s is not authorized to use the session of client id: %s", c.info.User, clip(c.info.ClientID))
}

// clip truncates client-supplied text for use in a log line or an error.
func clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), 2*maxLoggedName)], "") }

// propOwner is the property that names the user who scheduled a message. Consumers do not see it. A
// scheduled message has the property twice: first with the user's name, which is empty for a guest,
// and then with the user's record (access.Identity.Record). This form is compatible with earlier
// versions of the broker, which read the first value and remove both values before a delivery.
//
// If the sender has not logged in at the broker, the property appears once, as bytes that begin with
// one of the prefixes below. Earlier versions treat that as no owner.
//
// markImported inserts an int64 as the second value. Earlier versions ignore it, because they take the record from the last value.
const propOwner = "quorate-scheduled-by"

const (
	byOperator = "operator " // followed by the record of a console user, or by nothing for the node's own user
	byClaim    = "claim "    // followed by the name that a client gave while the broker had no logins
)

type operatorKey struct{}

// WithOperator returns a context for Post that identifies a console user. If the message is scheduled,
// Config.OperatorMaySend receives the record before each delivery. Config.OperatorRefresher renews its first line.
func WithOperator(ctx context.Context, record string) context.Context {
	return context.WithValue(ctx, operatorKey{}, record)
}

// withOwner returns a message for scheduling whose propOwner identifies the connection's user. A
// value that the client supplied is removed.
func (c *localConn) withOwner(m *message.Message) *message.Message {
	if c.authEnabled() {
		user, name := c.principal.Load().user, ""
		if user.Proven() {
			name = user.User
		}
		m = m.With(propOwner, name)
		m.Properties = append(m.Properties, message.Property{Name: propOwner, Value: user.Record()})
		return m
	}
	if c.info.Protocol == internalProtocol {
		return m.With(propOwner, []byte(cmp.Or(c.scheduledBy, byOperator)))
	}
	return m.With(propOwner, []byte(c.recordOrClaim()))
}

// jobOwner returns the two values of propOwner. Each is empty if the job lacks it.
func jobOwner(m *message.Message) (name, record string) {
	first := true
	for _, p := range m.Properties {
		if p.Name != propOwner {
			continue
		}
		if text, _ := p.Value.(string); first {
			name, first = text, false
		} else {
			record = text
		}
	}
	return name, record
}

// withoutRecord returns a scheduled message as operators see it: propOwner has the owner's name,
// but not the owner's user record.
func withoutRecord(m *message.Message) *message.Message {
	if name, _ := jobOwner(m); name != "" {
		return m.With(propOwner, name)
	}
	return m.Without(propOwner)
}

// A jobSender checks scheduled messages against the current permissions of their owners. It caches
// the last owner, and is not safe for concurrent use.
type jobSender struct {
	conn   *localConn
	guard  *access.Guard
	record string

	lookups map[string]*groupLookup // by stored record
	since   time.Time               // when lookups was emptied
	askedOf *access.Guard           // the guard at that time
	awaited <-chan struct{}         // after errJobWaits, closed when the lookup ends; may be nil
}

// A groupLookup asks an LDAP server for the current groups of a user.
type groupLookup struct {
	done   chan struct{}
	record string // empty if the lookup has failed
}

// groupsMaxAge is how long the scheduler uses the result of a groupLookup.
const groupsMaxAge = time.Minute

// refresh returns a record with its user's current LDAP groups. It returns errJobWaits until they are
// known, so that a slow server does not delay the jobs for other destinations.
func (s *jobSender) refresh(r *master, record string) (string, error) {
	var guard *access.Guard
	if r.cfg.Access != nil {
		guard = r.cfg.Access()
	}
	if guard != s.askedOf || time.Since(s.since) >= groupsMaxAge {
		s.lookups, s.since, s.askedOf = map[string]*groupLookup{}, time.Now(), guard
	}
	l := s.lookups[record]
	if l == nil {
		l = lookUpGroups(r, record)
		s.lookups[record] = l
	}
	select {
	case <-l.done:
		if l.record != "" {
			return l.record, nil
		}
		delete(s.lookups, record)
		s.awaited = nil
	default:
		s.awaited = l.done
	}
	return "", errJobWaits
}

func lookUpGroups(r *master, record string) *groupLookup {
	var ask func(context.Context) (string, error)
	if r.cfg.Access != nil {
		ask = r.cfg.Access().Refresher(record)
	}
	if ask == nil && r.cfg.OperatorRefresher != nil {
		ask = r.cfg.OperatorRefresher(record)
	}
	l := &groupLookup{make(chan struct{}), record}
	if ask == nil {
		close(l.done)
		return l
	}
	r.wg.Go(func() {
		defer close(l.done)
		var err error
		if l.record, err = ask(r.ctx); err != nil && r.ctx.Err() == nil && r.usage.shouldLog("group lookup") {
			r.cfg.Logger.Warn("Scheduled messages wait for the groups of their sender", "user", access.RecordedUser(record), "err", err)
		}
	})
	return l
}

// errPermissionsPending postpones deferred work until the permissions are known.
var errPermissionsPending = errors.New("the permissions have not been loaded from the LDAP server yet")

// maySend returns an error if the owner of the job m may no longer send its occurrence due. It removes
// from due an origin to which the owner may no longer write.
func (s *jobSender) maySend(r *master, m, due *message.Message) error {
	value, _ := m.Property(propOwner)
	sender, _ := value.([]byte)
	if record, ok := strings.CutPrefix(string(sender), byOperator); ok {
		if record == "" || r.cfg.OperatorMaySend == nil {
			return nil
		}
		user, _, _ := strings.Cut(record, "\n")
		current, err := s.refresh(r, user)
		if err == nil && !r.cfg.OperatorMaySend(current+record[len(user):]) {
			return errorf(KindSecurity, "", "The console user who scheduled the message may no longer send messages.")
		}
		return err
	}
	if r.cfg.Access == nil {
		return nil
	}
	guard := r.cfg.Access()
	name, record := jobOwner(m)
	if claimed, ok := strings.CutPrefix(string(sender), byClaim); ok {
		record = guard.RecordOfClaim(claimed)
	} else if record == "" && name != "" {
		record = guard.RecordOfName(name)
	}
	if record == "" { // a refusal would stop the operators' schedules at an upgrade
		if r.usage.shouldLog("job without a user") {
			r.cfg.Logger.Warn("Delivering a message that an earlier version scheduled without a user: review such messages with quorate job list", "destination", clip(m.Destination.String()))
		}
		return nil
	}
	if guard.Pending() {
		return errPermissionsPending
	}
	record, err := s.refresh(r, record)
	if err != nil {
		return err
	}
	if s.conn == nil {
		s.conn = r.internalConn("") // the connection owns no resources, and ends with the term as master
	}
	if guard != s.guard || record != s.record {
		p := r.principalFor(record)
		p.anyTopic = true
		s.conn.principal.Store(p)
		s.guard, s.record = guard, record
	}
	if err := s.conn.mayAll(access.Write, m.Destination); err != nil {
		return err
	}
	*due = *s.conn.stripForgedOrigin(due)
	return s.conn.mayRoute(m.Destination, due)
}

// refuses reports whether the owner of the job m lacks the permissions for its delivery, or they are unknown. A migration
// asks, because the new broker checks only the migration's user.
func (s *jobSender) refuses(ctx context.Context, r *master, m *message.Message) bool {
	m = r.dottedMessage(m)
	due := *m
	err := s.maySend(r, m, &due)
	for errors.Is(err, errJobWaits) && s.awaited != nil {
		select {
		case <-s.awaited:
			err = s.maySend(r, m, &due)
		case <-ctx.Done():
			return true
		}
	}
	return KindOf(err) == KindSecurity && err != nil || errors.Is(err, errJobWaits) || errors.Is(err, errPermissionsPending)
}

// mayManage checks that the user may see or remove a scheduled message. Seeing it needs the read
// permission for its destination, and removing it needs the admin permission. Users may do both
// with their own messages. In ActiveMQ, a user who may manage one scheduled message may manage all.
func (c *localConn) mayManage(right access.Right, m *message.Message) error {
	if !c.authEnabled() {
		return nil
	}
	if owner, ok := m.Property(propOwner); ok {
		if user := c.principal.Load().user; user.Proven() && owner == user.User {
			return nil
		}
	}
	return c.mayInspect(right, m.Destination)
}

// mayInspect is mayAll for access to messages without a consumer. The permissions for temporary destinations do
// not separate their owners, so another user needs the permission for all queues or all topics.
func (c *localConn) mayInspect(right access.Right, d message.Destination) error {
	err := c.mayAll(right, d)
	if err != nil || !c.authEnabled() {
		return err
	}
	all, _ := d.Split() // mayAll has accepted the list
	for _, one := range all {
		if one.Kind.IsTemp() && !c.ownsTemp(one) {
			err = cmp.Or(err, c.mayAll(right, message.Destination{Kind: one.Kind - (message.TempQueue - message.Queue), Name: ">"}))
		}
	}
	return err
}

// ownsTemp reports whether a temporary destination belongs to a connection of the user. A name with a comma
// is routed as a list, which can lead anywhere.
func (c *localConn) ownsTemp(d message.Destination) bool {
	reg := &c.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	temp := reg.temps[d]
	return temp != nil && !d.Composite() && tempOwner(temp).authEnabled() && c.mayReplace(tempOwner(temp))
}

// mayRemove is mayManage for a stored job. Only operators can remove a job whose header cannot be
// decoded.
func (c *localConn) mayRemove(j *store.Job) error {
	if !c.authEnabled() {
		return nil
	}
	m, err := message.DecodeHeader(j.Header)
	if err != nil {
		return &Error{Kind: KindInternal, Op: "remove job", Detail: jobName(j.ID), Err: err}
	}
	return c.mayManage(access.Delete, m)
}
