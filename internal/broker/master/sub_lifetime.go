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

// Not every stored subscription is a safe place for the only copy of a message. Moves, retries, restores, imports
// and dead letter topics use these checks.

// noneKeeps reports whether there are targets, and each of them may discard m before a consumer gets it.
func noneKeeps(targets []*mailbox, m *message.Message) bool {
	return len(targets) > 0 && !slices.ContainsFunc(targets, func(b *mailbox) bool { return !b.hides(m) && b.lasts() })
}

// lasts reports whether a mailbox keeps its messages for a consumer of this broker, however long that takes.
func (b *mailbox) lasts() bool {
	if b.durable == nil {
		return true
	}
	return !b.ofBridge() && !b.timedOut() && !b.shard.master.isTransient(b.durable)
}

// hides reports whether the consumer of a session's durable subscription may skip m [MQTT-4.7.2-1].
func (b *mailbox) hides(m *message.Message) bool {
	ofSession := b.durable != nil && session.IsSubscription(b.durable.Name)
	return ofSession && !message.IsReservedTopic(b.durable.Topic) && message.IsReservedTopic(b.subscribedTopic(m).Name)
}

// timedOut reports whether the next sweep may delete a durable subscription, or its MQTT session.
func (b *mailbox) timedOut() bool {
	ms := b.shard.master
	return ms.cfg.IdleDurables > 0 && b.isOfflineDurable() && b.lastUse.idle(ms.now()-ms.cfg.IdleDurables.Milliseconds())
}

func (b *mailbox) isOfflineDurable() bool { return b.durable != nil && !b.active.Load() }

// isTransient reports whether a stored subscription is deleted soon unless it has a consumer.
func (ms *master) isTransient(s *store.Subscription) bool {
	if broker.IsNonDurableShared(s) || !session.IsSubscription(s.Name) {
		return broker.IsNonDurableShared(s)
	}
	filter, shared := strings.CutPrefix(s.Name, session.SharedNamePrefix)
	if !shared {
		return ms.sessionEnds(s.Client)
	}
	members := ms.retained.notesOf(s.Client + "/" + filter)
	lasts := func(client string) bool { return client != session.TransientMember && !ms.sessionEnds(client) }
	return len(members) > 0 && !slices.ContainsFunc(members, lasts) // a restored or imported subscription waits for its first member
}

// sessionEnds reports whether an MQTT session has expired, or ends with its connection.
func (ms *master) sessionEnds(client string) bool {
	stored, now := session.Parse(ms.retained.notesOf(client)), ms.now()
	return stored.ExpiresAt(now) <= now
}

// hasSession reports whether a queue is named after an MQTT session of this broker.
func (ms *master) hasSession(queue string) bool {
	return session.IsQueue(queue) && len(ms.retained.notesOf(session.ClientOf(queue))) > 0
}

// checkNotEnding refuses to return messages to a subscription that may be deleted before its client finds them. box is nil
// if it does not exist. Otherwise the offline time of the subscription begins again.
func (ms *master) checkNotEnding(ctx context.Context, op string, s *store.Subscription, box *mailbox) error {
	unused := box == nil || box.stats.consumers.Load() == 0
	timedOut := box != nil && box.timedOut()
	if unused && ms.isTransient(s) || timedOut {
		return broker.Errorf(broker.KindInUse, op, "the subscription %q is not durable, or has expired: start one of its consumers first", s.Name)
	}
	if unused && session.IsSubscription(s.Name) && ms.hasMQTTClient(s.Client) {
		return broker.Errorf(broker.KindInUse, op, "client %q is connected without the subscription %q, and would not find it: disconnect the client, "+
			"or let it subscribe with QoS 1 or 2 in a persistent session", s.Client, s.Name)
	}
	if !ReviewOf(ctx).DryRun {
		ms.keepSubscription(s, box)
	}
	return nil
}

// keepSubscription restarts the offline time of a subscription that gets an operator's message. box may be nil.
func (ms *master) keepSubscription(s *store.Subscription, box *mailbox) {
	if box != nil {
		box.lastUse.use(ms.now())
	}
	for _, client := range ms.sessionsOf(migrationTarget{durable: s}) {
		ms.restartOfflineTime(client)
	}
}

// keepSubscriptions is keepSubscription for those targets of a move that the timeout would otherwise delete.
func (ms *master) keepSubscriptions(ctx context.Context, boxes []*mailbox) {
	if ms.cfg.IdleDurables <= 0 || ReviewOf(ctx).DryRun {
		return
	}
	for _, b := range boxes {
		if b.isOfflineDurable() && !b.timedOut() && b.lastUse.idle(ms.now()-useResolution) {
			ms.keepSubscription(b.durable, b)
		}
	}
}

// checkSessionName refuses a new durable subscription that an MQTT session would take for its own, unless the session could
// have created it. With another topic, the session would miss its messages. Beside a second one, it would get them twice.
func (ms *master) checkSessionName(op string, want *store.Subscription) error {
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
	case ms.hasMQTTClient(want.Client):
		return broker.Errorf(broker.KindInUse, op, "MQTT client %q is connected, and would not find the subscription: disconnect it, or let it subscribe", want.Client)
	}
	return nil
}

// restartOfflineTime makes offlineDurableSubscriberTimeout begin again for an MQTT session and all its subscriptions. It returns the
// connection that holds the client id, or nil. The sweeper checks the time again after it has taken that id.
func (ms *master) restartOfflineTime(client string) (holder *localConn) {
	if ms.cfg.IdleDurables > 0 {
		all := ms.registry.durablesOfClient(client)
		for filter, s := range session.Parse(ms.retained.notesOf(client)).Subscriptions {
			if group, topics, _ := strings.Cut(strings.TrimPrefix(filter, broker.SharedPrefix), "/"); s.Member {
				all = append(all, store.Subscription{Client: broker.SharedPrefix + group, Name: session.SharedNamePrefix + topics})
			}
		}
		for _, s := range all {
			if box := ms.recipient(s.Client, s.Name); box != nil && session.IsSubscription(s.Name) {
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

func (ms *master) hasMQTTClient(id string) bool {
	ms.conns.Lock()
	defer ms.conns.Unlock()
	c := ms.conns.clients[clientKey{id: id}]
	return c != nil && c.usesSessions()
}

// usesSessions reports whether the connection follows the rules of package session. An edge relays only the protocol's name.
func (c *localConn) usesSessions() bool { return strings.HasPrefix(c.Info().Protocol, "mqtt") }

// originalQueue returns the queue to which an operator returns messages, and creates it again if necessary. It refuses the queue
// of an expired MQTT session, and a second queue for one filter, which would double the later messages.
func (ms *master) originalQueue(ctx context.Context, op string, d message.Destination) (*mailbox, error) {
	if review, other := ReviewOf(ctx), session.OtherQoS(d.Name); session.IsQueue(other) && !review.Force {
		if err := ms.checkSecondQueue(op, d, review.forceHint("creates it all the same: then move its messages to the other queue, and delete it")); err != nil {
			return nil, err
		}
		if box, _ := ms.find(d); (box == nil || box.stats.consumers.Load() == 0) && ms.sessionEnds(session.ClientOf(d.Name)) {
			return nil, broker.Errorf(broker.KindInUse, op, "the MQTT session of %s is not persistent, or has expired: start its client first", d.Name)
		}
		if err := ms.checkClientFinds(op, d); err != nil {
			return nil, err
		}
	}
	if session.IsQueue(d.Name) && !ReviewOf(ctx).DryRun {
		ms.restartOfflineTime(session.ClientOf(d.Name))
	}
	return ms.queueOrStandIn(ctx, op, d, creator{})
}

// checkSessionQueue refuses to create a queue that would disturb an MQTT session.
func (ms *master) checkSessionQueue(op string, d message.Destination, by creator) error {
	if !by.outsider {
		return nil
	}
	return cmp.Or(ms.checkSecondQueue(op, d, ""), ms.checkClientFinds(op, d))
}

// checkSecondQueue refuses to create the queue of an MQTT filter that already has one with the other QoS.
func (ms *master) checkSecondQueue(op string, d message.Destination, hint string) error {
	if d.Kind != message.Queue || !session.IsQueue(d.Name) {
		return nil
	}
	other, reg := session.OtherQoS(d.Name), &ms.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if reg.queues[d.Name] == nil && (reg.queues[other] != nil || reg.creating[other] != nil) {
		return broker.Errorf(broker.KindInUse, op, "the MQTT session now uses the queue %s, and would get later messages twice from %s%s", other, d.Name, hint)
	}
	return nil
}

// checkClientFinds refuses to create the queue of a connected MQTT session, which finds its queues only at a login.
func (ms *master) checkClientFinds(op string, d message.Destination) error {
	if d.Kind != message.Queue || !session.IsQueue(d.Name) {
		return nil
	}
	if box, _ := ms.find(d); box == nil && ms.hasMQTTClient(session.ClientOf(d.Name)) {
		return broker.Errorf(broker.KindInUse, op, "client %q is connected without the queue %s, and would not find it: disconnect the client first", session.ClientOf(d.Name), d.Name)
	}
	return nil
}

// checkKept refuses to move a message that all its targets may discard.
func checkKept(op string, on *outgoing) error {
	if !noneKeeps(on.boxes, on.msg) {
		return nil
	}
	return broker.Errorf(broker.KindInvalidDestination, op, "each subscription of %s belongs to a bridge, is not durable, has expired or skips names with $, "+
		"so the message might reach no subscriber: copy it, and remove it once the copy has arrived", on.msg.Destination)
}
