package master

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file keeps a user from doing indirectly what the permissions forbid. The same checks for
// advisories are in advisory_publisher.go.

// mayReplace reports whether c may close and replace a connection with the same ID or client id.
// With access control, both connections must have the same user.
func (c *localConn) mayReplace(o *localConn) bool {
	self, other := c.Principal.Load(), o.Principal.Load()
	if self == nil || other == nil || self.User.Is(other.User) {
		return true
	}
	bothGuests := !self.User.Proven() && !other.User.Proven()
	return bothGuests && self.User.User == other.User.User
}

// A clientKey is unique among the open connections. For a bridge it includes the user's record. The client id of a
// bridge is predictable, and the operator of this broker cannot change it, so another user must not be able to occupy it.
// Two clusters with one brokerName have the same client ids, so the key includes their lineage too.
type clientKey struct{ id, bridgeUser, neighbour string }

func (c *localConn) clientKey() clientKey {
	key := clientKey{id: c.Info().ClientID, bridgeUser: c.bridgeUser}
	if c.negotiated {
		key.neighbour = c.neighbour
	}
	return key
}

// mayRoute checks that the user may create every destination that a send of m to d would create,
// including the targets of composite destinations. It creates nothing. If m is nil, the targets
// behind a filter are left to the router.
func (c *localConn) mayRoute(d message.Destination, m *message.Message) error {
	if !c.authEnabled() {
		return nil
	}
	rt, err := c.master.router.plannedRoute(d)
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
	original := c.master.dotted(m.Original)
	if c.mayReturn(m) != nil {
		original = message.Destination{}
	}
	if original == m.Original {
		return m
	}
	o := *m
	o.Original = original
	return &o
}

// mayReturn checks the permissions for a retry of m to its original destination.
func (c *localConn) mayReturn(m *message.Message) error {
	retried := *m
	retried.Original = c.master.dotted(m.Original)
	if err := c.mayAll(access.Write, retried.Original); err != nil {
		return err
	}
	return c.mayRoute(retried.Original, withoutDeadLetterFields(&retried))
}

// checkMovedOrigin refuses a migration's message that would lose its origin to stripForgedOrigin. A retry needs that origin,
// and so does the topic of an MQTT subscriber.
func (c *localConn) checkMovedOrigin(m *message.Message) error {
	if m.Original.IsZero() || !c.authEnabled() || !c.isPermittedMigration() {
		return nil
	}
	err := c.mayReturn(m)
	if topic := originalTopic(m); err == nil && !topic.IsZero() {
		err = c.mayAll(access.Write, topic)
	}
	if err == nil || broker.KindOf(err) != broker.KindSecurity {
		return nil
	}
	return broker.Errorf(broker.KindInvalidArgument, "send", "the message would lose its original destination: grant this permission, and run this again: %v", err)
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
var bridgeAdvisories = []string{broker.AdvisoryPrefix + "Consumer.>", broker.AdvisoryPrefix + virtualSubject + ".Consumer.>", broker.AdvisoryPrefix + "TempQueue", broker.AdvisoryPrefix + "TempTopic"}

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

// stripForeign returns another broker's advisory without the content of the message that it reports. That broker
// does not know who may read the message here; see publishRestricted.
func (a *advisor) stripForeign(m *message.Message) *message.Message {
	if a.master.cfg.Access == nil || !broker.IsAdvisory(m.Destination) || local(m, nil) {
		return m
	}
	o := &message.Message{ID: m.ID, Identity: m.Identity, Destination: m.Destination, Original: m.Original, Timestamp: m.Timestamp}
	switch {
	case strings.HasPrefix(m.Destination.Name, broker.AdvisoryPrefix+advisoryTopics[NoConsumers].prefix): // the advisory is the message itself
		path, _ := m.Property(message.BrokerPath)
		return o.With(message.BrokerPath, path)
	case m.Type == advisoryType && len(m.Body) > 0:
		o.Type, o.Properties = m.Type, m.Properties
		return o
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
	if c.master.host.ShouldLog("forwarded request") {
		c.master.cfg.Logger.Warn("Ignoring a request that another broker has forwarded: send it directly to this broker", "destination", broker.Clip(m.Destination.String()), "remote", c.Info().Remote)
	}
	c.submit(&op{name: "send", done: done})
	return true
}

// IsOwnerNote reports whether a note names the owner of a session.
func IsOwnerNote(note string) bool { return strings.HasPrefix(note, broker.OwnerNotePrefix) }

func (c *localConn) MayRead(d message.Destination, durable bool) error {
	all, err := c.master.dotted(d).Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Err: err}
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
func (ret *retainedStore) ownerNotes(client string) (all []string, err error) {
	select {
	case <-ret.loaded:
	case <-ret.master.ctx.Done():
		return nil, broker.NotServing()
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

// mayUseClientID returns an error if the connection's client id belongs to another user's
// persistent session, unless the connecting user may read all subscriptions of that
// session, or shares the client id. The check applies to every protocol. An MQTT client takes the session over, and so must
// also pass mayTakeSession. The error names no topic.
func (c *localConn) mayUseClientID() error {
	if !c.authEnabled() || c.Info().ClientID == "" || c.Info().AsOwner {
		return nil
	}
	notes, err := c.master.retained.ownerNotes(c.Info().ClientID)
	if len(notes) == 0 || c.OwnsSession(notes) {
		return err
	}
	if c.usesSessions() {
		if err := c.mayTakeSession(); err != nil {
			return err
		}
	}
	err = c.mayReadSession(c.Info().ClientID, func(name string) bool { return !strings.HasPrefix(name, bridgePrefix) })
	if err != nil && c.bridgeUser == "" && !c.sharesClientID() {
		return c.RefuseSession(err)
	}
	return nil
}

// mayReadSession checks that the user may read the queues and shared subscriptions of a client id's session, and the
// durable subscriptions whose names count.
func (c *localConn) mayReadSession(client string, counts func(name string) bool) (err error) {
	for _, s := range c.master.registry.durablesOfClient(client) {
		if err == nil && counts(s.Name) {
			err = c.mayReadDurable(s)
		}
	}
	for _, name := range c.QueuesWith(session.QueuePrefix(client)) {
		if err == nil && session.IsQueueOf(name, client) {
			err = c.MayRead(message.Destination{Kind: message.Queue, Name: name}, false)
		}
	}
	for filter, member := range session.Parse(c.master.retained.notesOf(client)).Subscriptions {
		if parts := strings.SplitN(filter, "/", 3); err == nil && member.Member && len(parts) == 3 {
			all := c.master.registry.durablesOfClient(parts[0] + "/" + parts[1])
			if i := slices.IndexFunc(all, func(s store.Subscription) bool { return s.Name == session.SharedNamePrefix+parts[2] }); i >= 0 {
				err = c.mayReadDurable(all[i])
			}
		}
	}
	return err
}

// sharesClientID reports whether the client id has a durable subscription of an application outside its MQTT
// session that the user may read. The owner of a later session must not lock that user out.
func (c *localConn) sharesClientID() bool {
	all := append(c.OwnDurables(), c.master.registry.durablesOfClient(broker.SharedBy(c.Info().ClientID, true))...)
	return slices.ContainsFunc(all, func(s store.Subscription) bool {
		return !session.IsSubscription(s.Name) && !strings.HasPrefix(s.Name, bridgePrefix) && c.mayReadDurable(s) == nil
	})
}

func (c *localConn) mayReadDurable(s store.Subscription) error {
	return c.mayReadStored(message.Topics(s.Topic))
}

// mayAddDurable refuses a new durable subscription in another user's persistent session, because
// the owner of the session would receive the subscription's messages. A user who may read all
// topics is not refused, but needs their admin permission for an MQTT name. A shared subscription belongs to no session, and neither does that of a bridge.
func (c *localConn) mayAddDurable(want *store.Subscription) error {
	if !c.authEnabled() || broker.IsShared(want) || strings.HasPrefix(want.Name, bridgePrefix) {
		return nil
	}
	return c.mayAddToSession(want.Client, session.IsSubscription(want.Name))
}

// mayAddToSession is mayAddDurable for any subscription or queue of a client id. ofMQTT means that it has an MQTT name.
func (c *localConn) mayAddToSession(client string, ofMQTT bool) error {
	notes, err := c.master.retained.ownerNotes(client)
	if len(notes) == 0 && ofMQTT { // an imported session has no owner
		if err := c.mayReadSession(client, session.IsSubscription); err != nil {
			return c.refuseSessionOf(client, err)
		}
	}
	hasOtherOwner := len(notes) > 0 && !c.OwnsSession(notes)
	if !hasOtherOwner || !ofMQTT && c.sharesClientID() {
		return err
	}
	if notes, err = c.Notes(client); err != nil || c.OwnsSession(notes) { // unlike ownerNotes, Notes waits for a change of owner that is in progress
		return err
	}
	all := message.Destination{Kind: message.Topic, Name: ">"}
	if err = c.mayAll(access.Read, all); err == nil && ofMQTT && !c.isPermittedMigration() {
		err = c.mayAll(access.Create, all)
	}
	if err != nil {
		return c.refuseSessionOf(client, err)
	}
	return nil
}

func (c *localConn) RefuseSession(cause error) error {
	return c.refuseSessionOf(c.Info().ClientID, cause)
}

func (c *localConn) refuseSessionOf(client string, cause error) error {
	if c.master.host.ShouldLog("session refused") {
		c.master.cfg.Logger.Warn("Client id refused: the user lacks a permission for the topics of its stored session",
			"client", broker.Clip(client), "user", broker.Clip(c.Info().User), "remote", c.Info().Remote, "error", broker.Clip(cause.Error()))
	}
	return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to use the session of client id: %s", c.Info().User, broker.Clip(client))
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
	reg := &c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	temp := reg.temps[d]
	if temp == nil || d.Composite() {
		return false
	}
	owner := tempOwner(temp)
	return owner.authEnabled() && c.mayReplace(owner)
}
