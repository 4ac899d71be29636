package master

import (
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// A durable subscription or an MQTT session belongs to the user who has last opened it. Any other user needs the admin
// permission for its topics. A guest owns nothing, because anybody can log in as a guest.

// ownerKey is the record in queueState that names the owner of a durable subscription. The subscriptions of an MQTT
// session have none, because the session's notes name their owner.
const ownerKey = "owner"

// ownerOf returns the name of the user who owns a durable subscription, or "".
func (ds *durables) ownerOf(box *mailbox) string {
	if session.IsSubscription(box.durable.Name) {
		return ds.master.sessions.ownerOf(box.durable.Client)
	}
	name, _ := url.QueryUnescape(ds.master.retained.state.get(box.id, ownerKey)) // takeDurable has escaped it
	return name
}

// ownerOf returns the name of the user who owns an MQTT session, or "". A shared subscription of MQTT belongs to no
// session [MQTT 5 §4.8.2].
func (ss *sessions) ownerOf(client string) string {
	for _, note := range ss.master.retained.notesOf(client) {
		if record, ok := strings.CutPrefix(note, broker.OwnerNotePrefix); ok {
			return access.ProvenUser(record)
		}
	}
	return ""
}

// provenUser returns the name of the connection's user in its stored form, or "" for a guest.
func (a *authorizer) provenUser() string { return access.ProvenUser(a.UserRecord()) }

// mayTake returns an error if a durable subscription belongs to another user, and this user may not take it over.
func (a *authorizer) mayTake(box *mailbox) error {
	if !a.enabled() {
		return nil
	}
	if !a.master.retained.state.awaitLoaded() {
		return broker.NotServing()
	}
	if owner := a.master.durables.ownerOf(box); owner == "" || owner == a.provenUser() {
		return nil
	}
	if a.Info().Via != "" && strings.HasPrefix(box.durable.Name, bridgePrefix) { // its name is predictable, so a client could occupy it
		return nil
	}
	err := a.mayAll(access.Delete, box.dest)
	if broker.KindOf(err) != broker.KindSecurity {
		return err
	}
	return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to use the subscription of another user: %s", a.Info().User, broker.Clip(box.durable.Name))
}

// takeDurable makes the user the owner of a durable subscription that it opens. The commands for imports and migrations
// act for the subscriber, and so leave the owner unchanged.
func (s *subscription) takeDurable(box *mailbox) error {
	c := s.conn
	if !c.auth().enabled() {
		return nil
	}
	ds, state := &c.master.durables, &c.master.retained.state
	ds.taking.Lock()
	err := c.auth().mayTake(box)
	previous, user := ds.ownerOf(box), c.auth().provenUser()
	keepsOwner := previous == user || c.isTool() || session.IsSubscription(box.durable.Name)
	if err != nil || keepsOwner {
		ds.taking.Unlock()
		return err
	}
	state.set(box.id, ownerKey, url.QueryEscape(user))
	ds.taking.Unlock()
	if previous != "" && c.master.host.ShouldLog("new owner") {
		c.master.cfg.Logger.Info("A durable subscription has a new owner", "client", broker.Clip(box.durable.Client), "subscription", broker.Clip(box.durable.Name),
			"user", broker.Clip(user), "previous", broker.Clip(previous))
	}
	if s.spec.Resumed { // no answer depends on the record, and many subscriptions resume together
		return nil
	}
	return state.sync("subscribe")
}

// mayTakeSession is mayTake for the MQTT session of the connection's client id. A session without topics needs the
// permission for all topics, or any user could lock its owner out.
func (a *authorizer) mayTakeSession() error {
	client := a.Info().ClientID
	if owner := a.master.sessions.ownerOf(client); owner == "" || owner == a.provenUser() {
		return nil
	}
	topics := a.topicsOfSession(client)
	if len(topics) == 0 {
		topics = []string{">"}
	}
	for _, name := range topics {
		if err := a.mayAll(access.Delete, message.Topics(name)); err != nil {
			return a.refuseSessionOf(a.Info().ClientID, err)
		}
	}
	return nil
}

// topicsOfSession returns the topics of the stored subscriptions and the delayed will of the connection's MQTT session.
func (a *authorizer) topicsOfSession(client string) (topics []string) {
	for _, s := range a.master.sessions.durablesOf(client) {
		topics = append(topics, s.Topic)
	}
	for _, name := range a.master.registry.queuesWith(session.QueuePrefix(client)) {
		if _, topic, ok := wildcard.CutElements(name, 2); ok && session.IsQueueOf(name, client) {
			topics = append(topics, topic)
		}
	}
	for filter, s := range session.Parse(a.master.retained.notesOf(client)).Subscriptions {
		topic := a.master.dotted(message.Topics(session.SwapSeparators(filter))).Name
		isListed := slices.Contains(topics, topic) || slices.Contains(topics, "VirtualTopic."+topic)
		if !s.Member && !isListed {
			topics = append(topics, topic)
		}
	}
	if will := a.master.wills.delayedDestination(a); !will.IsZero() {
		topics = append(topics, will.Name)
	}
	return topics
}

// durablesOf returns the durable subscriptions of an MQTT session, including the shared ones that it has joined.
func (ss *sessions) durablesOf(client string) []store.Subscription {
	reg := &ss.master.registry
	all := slices.DeleteFunc(reg.durablesOfClient(client), func(s store.Subscription) bool { return !session.IsSubscription(s.Name) })
	for filter, s := range session.Parse(ss.master.retained.notesOf(client)).Subscriptions {
		if group, topics, _ := strings.Cut(strings.TrimPrefix(filter, broker.SharedPrefix), "/"); s.Member {
			if box := reg.recipient(broker.SharedPrefix+group, session.SharedNamePrefix+topics); box != nil {
				all = append(all, *box.durable)
			}
		}
	}
	return all
}
