package master

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// sessions applies the rules of MQTT sessions to the subscriptions and queues that they own, also when another
// client or an operator changes them. A session's state is its notes in the retainedStore.
type sessions struct{ master *master }

// usesSessions reports whether a client follows the rules of package session. An edge relays only the protocol's name.
func usesSessions(info *broker.ConnInfo) bool { return strings.HasPrefix(info.Protocol, "mqtt") }

func (ss *sessions) connected(id string) bool {
	ms := ss.master
	c := ms.conns.byClient(clientKey{id: id})
	return c != nil && usesSessions(c.Info())
}

// ends reports whether an MQTT session has expired, or ends with its connection.
func (ss *sessions) ends(client string) bool {
	stored, now := session.Parse(ss.master.retained.notesOf(client)), ss.master.now()
	return stored.ExpiresAt(now) <= now
}

// ownsQueue reports whether a queue is named after an MQTT session of this broker.
func (ss *sessions) ownsQueue(queue string) bool {
	return session.IsQueue(queue) && len(ss.master.retained.notesOf(session.ClientOf(queue))) > 0
}

// restartOfflineTime makes offlineDurableSubscriberTimeout begin again for an MQTT session and all its subscriptions. It returns the
// connection that holds the client id, or nil. The sweeper checks the time again after it has taken that id.
func (ss *sessions) restartOfflineTime(client string) (holder *localConn) {
	ms := ss.master
	if ms.cfg.IdleDurables > 0 {
		for _, s := range ss.durablesOf(client) {
			if box := ms.registry.recipient(s.Client, s.Name); box != nil {
				box.lastUse.use(ms.now())
			}
		}
	}
	ms.conns.Lock()
	defer ms.conns.Unlock()
	if ms.conns.connected != nil {
		ms.conns.connected[client] = true
	}
	return ms.conns.clients[clientKey{id: client}]
}

// checkName refuses a new durable subscription that an MQTT session would take for its own, unless the session could
// have created it. With another topic, the session would miss its messages. Beside a second one, it would get them twice.
func (ss *sessions) checkName(op string, want *store.Subscription) error {
	ms := ss.master
	other := session.OtherQoS(want.Name)
	if other == "" || !session.IsSubscription(want.Name) || broker.IsShared(want) {
		return nil
	}
	_, filter, _ := strings.Cut(want.Name, ":")
	topic := ms.dotted(message.Destination{Kind: message.Topic, Name: session.SwapSeparators(filter)})
	trimmed := message.Destination{Kind: message.Topic, Name: strings.TrimSpace(topic.Name)} // as ActiveMQ reads the filter
	given := ms.dotted(message.Destination{Kind: message.Topic, Name: want.Topic})
	otherTopic := given != topic && given != trimmed
	switch {
	case topic.Composite():
		return broker.Errorf(broker.KindInvalidArgument, op, "%q names an MQTT subscription, which cannot have a list of topics: choose another name", broker.Clip(want.Name))
	case otherTopic || want.Selector != "" || want.NoLocal:
		return broker.Errorf(broker.KindInvalidArgument, op, "%q names an MQTT subscription, so it needs the topic %q, and neither a selector nor noLocal", broker.Clip(want.Name), broker.Clip(topic.Name))
	case slices.ContainsFunc(ms.registry.durablesOfClient(want.Client), func(s store.Subscription) bool { return s.Name == other }):
		return broker.Errorf(broker.KindInUse, op, "client %q already has the subscription %q for that MQTT filter", want.Client, broker.Clip(other))
	case ss.connected(want.Client):
		return broker.Errorf(broker.KindInUse, op, "MQTT client %q is connected, and would not find the subscription: disconnect it, or let it subscribe", want.Client)
	}
	return nil
}

// checkQueue refuses to create a queue that would disturb an MQTT session.
func (ss *sessions) checkQueue(op string, d message.Destination, by creator) error {
	if !by.outsider {
		return nil
	}
	return cmp.Or(ss.checkSecondQueue(op, d, ""), ss.checkClientFinds(op, d))
}

// checkSecondQueue refuses to create the queue of an MQTT filter that already has one with the other QoS.
func (ss *sessions) checkSecondQueue(op string, d message.Destination, hint string) error {
	if d.Kind != message.Queue || !session.IsQueue(d.Name) {
		return nil
	}
	other, reg := session.OtherQoS(d.Name), &ss.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if reg.queues[d.Name] == nil && (reg.queues[other] != nil || reg.creating[other] != nil) {
		return broker.Errorf(broker.KindInUse, op, "the MQTT session now uses the queue %s, and would get later messages twice from %s%s", other, d.Name, hint)
	}
	return nil
}

// checkClientFinds refuses to create the queue of a connected MQTT session, which finds its queues only at a login.
func (ss *sessions) checkClientFinds(op string, d message.Destination) error {
	if d.Kind != message.Queue || !session.IsQueue(d.Name) {
		return nil
	}
	if box, _ := ss.master.registry.find(d); box == nil && ss.connected(session.ClientOf(d.Name)) {
		return broker.Errorf(broker.KindInUse, op, "client %q is connected without the queue %s, and would not find it: disconnect the client first", session.ClientOf(d.Name), d.Name)
	}
	return nil
}

// originalQueue returns the queue to which an operator returns messages, and creates it again if necessary. It refuses the queue
// of an expired MQTT session, and a second queue for one filter, which would double the later messages.
func (ss *sessions) originalQueue(ctx context.Context, op string, d message.Destination) (*mailbox, error) {
	if review, other := ReviewOf(ctx), session.OtherQoS(d.Name); session.IsQueue(other) && !review.Force {
		if err := ss.checkSecondQueue(op, d, review.forceHint("creates it all the same: then move its messages to the other queue, and delete it")); err != nil {
			return nil, err
		}
		if box, _ := ss.master.registry.find(d); (box == nil || box.stats.consumers.Load() == 0) && ss.ends(session.ClientOf(d.Name)) {
			return nil, broker.Errorf(broker.KindInUse, op, "the MQTT session of %s is not persistent, or has expired: start its client first", d.Name)
		}
		if err := ss.checkClientFinds(op, d); err != nil {
			return nil, err
		}
	}
	if session.IsQueue(d.Name) && !ReviewOf(ctx).DryRun {
		ss.restartOfflineTime(session.ClientOf(d.Name))
	}
	return ss.master.admin.queueOrStandIn(ctx, op, d, creator{})
}
