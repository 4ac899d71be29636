package master

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file keeps a user out of the MQTT sessions of other users.

// IsOwnerNote reports whether a note names the owner of a session.
func IsOwnerNote(note string) bool { return strings.HasPrefix(note, broker.OwnerNotePrefix) }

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
func (a *authorizer) mayUseClientID() error {
	if !a.enabled() || a.Info().ClientID == "" || a.Info().AsOwner {
		return nil
	}
	notes, err := a.master.retained.ownerNotes(a.Info().ClientID)
	if len(notes) == 0 || a.OwnsSession(notes) {
		return err
	}
	if usesSessions(a.Info()) {
		if err := a.mayTakeSession(); err != nil {
			return err
		}
	}
	err = a.mayReadSession(a.Info().ClientID, func(name string) bool { return !strings.HasPrefix(name, bridgePrefix) })
	if err != nil && a.Info().Via == "" && !a.sharesClientID() {
		return a.refuseSessionOf(a.Info().ClientID, err)
	}
	return nil
}

// mayReadSession checks that the user may read the queues and shared subscriptions of a client id's session, and the
// durable subscriptions whose names count.
func (a *authorizer) mayReadSession(client string, counts func(name string) bool) (err error) {
	for _, s := range a.master.registry.durablesOfClient(client) {
		if err == nil && counts(s.Name) {
			err = a.mayReadDurable(s)
		}
	}
	for _, name := range a.master.registry.queuesWith(session.QueuePrefix(client)) {
		if err == nil && session.IsQueueOf(name, client) {
			err = a.mayReadNamed(message.Destination{Kind: message.Queue, Name: name}, false)
		}
	}
	for filter, member := range session.Parse(a.master.retained.notesOf(client)).Subscriptions {
		if parts := strings.SplitN(filter, "/", 3); err == nil && member.Member && len(parts) == 3 {
			all := a.master.registry.durablesOfClient(parts[0] + "/" + parts[1])
			if i := slices.IndexFunc(all, func(s store.Subscription) bool { return s.Name == session.SharedNamePrefix+parts[2] }); i >= 0 {
				err = a.mayReadDurable(all[i])
			}
		}
	}
	return err
}

// mayKeepSession checks that the user owns a session, or may read all its subscriptions and queues.
func (a *authorizer) mayKeepSession(client string, notes []string) (err error) {
	if !a.enabled() || a.OwnsSession(notes) {
		return nil
	}
	for _, s := range a.master.registry.durablesOfClient(client) {
		if session.IsSubscription(s.Name) {
			err = cmp.Or(err, a.mayReadDurable(s))
		}
	}
	for _, name := range a.master.registry.queuesWith(session.QueuePrefix(client)) {
		if session.IsQueueOf(name, client) {
			err = cmp.Or(err, a.mayReadStored(message.Destination{Kind: message.Queue, Name: name}))
		}
	}
	if err != nil {
		return a.refuseSessionOf(a.Info().ClientID, err)
	}
	return nil
}

// sharesClientID reports whether the client id has a durable subscription of an application outside its MQTT
// session that the user may read. The owner of a later session must not lock that user out.
func (a *authorizer) sharesClientID() bool {
	all := append(a.master.registry.durablesOfClient(a.Info().ClientID), a.master.registry.durablesOfClient(broker.SharedBy(a.Info().ClientID, true))...)
	return slices.ContainsFunc(all, func(s store.Subscription) bool {
		return !session.IsSubscription(s.Name) && !strings.HasPrefix(s.Name, bridgePrefix) && a.mayReadDurable(s) == nil
	})
}

// mayAddDurable refuses a new durable subscription in another user's persistent session, because
// the owner of the session would receive the subscription's messages. A user who may read all
// topics is not refused, but needs their admin permission for an MQTT name. A shared subscription belongs to no session, and neither does that of a bridge.
func (a *authorizer) mayAddDurable(want *store.Subscription) error {
	if !a.enabled() || broker.IsShared(want) || strings.HasPrefix(want.Name, bridgePrefix) {
		return nil
	}
	return a.mayAddToSession(want.Client, session.IsSubscription(want.Name))
}

// mayAddToSession is mayAddDurable for any subscription or queue of a client id. ofMQTT means that it has an MQTT name.
func (a *authorizer) mayAddToSession(client string, ofMQTT bool) error {
	notes, err := a.master.retained.ownerNotes(client)
	if len(notes) == 0 && ofMQTT { // an imported session has no owner
		if err := a.mayReadSession(client, session.IsSubscription); err != nil {
			return a.refuseSessionOf(client, err)
		}
	}
	hasOtherOwner := len(notes) > 0 && !a.OwnsSession(notes)
	if !hasOtherOwner || !ofMQTT && a.sharesClientID() {
		return err
	}
	if notes, err = a.master.retained.settledNotes(a.Ctx, client); err != nil || a.OwnsSession(notes) { // unlike ownerNotes, it waits for a change of owner that is in progress
		return err
	}
	all := message.Destination{Kind: message.Topic, Name: ">"}
	if err = a.mayAll(access.Read, all); err == nil && ofMQTT && !a.Migrates() {
		err = a.mayAll(access.Create, all)
	}
	if err != nil {
		return a.refuseSessionOf(client, err)
	}
	return nil
}

// refuseSessionOf logs why the user may not use the session of a client id, and returns the error for the client.
func (a *authorizer) refuseSessionOf(client string, cause error) error {
	if a.master.host.ShouldLog("session refused") {
		a.master.cfg.Logger.Warn("Client id refused: the user lacks a permission for the topics of its stored session",
			"client", broker.Clip(client), "user", broker.Clip(a.Info().User), "remote", a.Info().Remote, "error", broker.Clip(cause.Error()))
	}
	return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to use the session of client id: %s", a.Info().User, broker.Clip(client))
}
