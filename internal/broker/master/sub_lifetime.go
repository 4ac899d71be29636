package master

import (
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
	return !b.ofBridge() && !b.timedOut() && !b.shard.master.durables.isTransient(b.durable)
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
func (ds *durables) isTransient(s *store.Subscription) bool {
	ms := ds.master
	if broker.IsNonDurableShared(s) || !session.IsSubscription(s.Name) {
		return broker.IsNonDurableShared(s)
	}
	filter, shared := strings.CutPrefix(s.Name, session.SharedNamePrefix)
	if !shared {
		return ms.sessions.ends(s.Client)
	}
	members := ms.retained.notesOf(s.Client + "/" + filter)
	lasts := func(client string) bool { return client != session.TransientMember && !ms.sessions.ends(client) }
	return len(members) > 0 && !slices.ContainsFunc(members, lasts) // a restored or imported subscription waits for its first member
}

// checkNotEnding refuses to return messages to a subscription that may be deleted before its client finds them. box is nil
// if it does not exist. Otherwise the offline time of the subscription begins again.
func (ds *durables) checkNotEnding(ctx context.Context, op string, s *store.Subscription, box *mailbox) error {
	unused := box == nil || box.stats.consumers.Load() == 0
	timedOut := box != nil && box.timedOut()
	if unused && ds.isTransient(s) || timedOut {
		return broker.Errorf(broker.KindInUse, op, "the subscription %q is not durable, or has expired: start one of its consumers first", s.Name)
	}
	if unused && session.IsSubscription(s.Name) && ds.master.sessions.connected(s.Client) {
		return broker.Errorf(broker.KindInUse, op, "client %q is connected without the subscription %q, and would not find it: disconnect the client, "+
			"or let it subscribe with QoS 1 or 2 in a persistent session", s.Client, s.Name)
	}
	if !ReviewOf(ctx).DryRun {
		ds.keep(s, box)
	}
	return nil
}

// keep restarts the offline time of a subscription that gets an operator's message. box may be nil.
func (ds *durables) keep(s *store.Subscription, box *mailbox) {
	ms := ds.master
	if box != nil {
		box.lastUse.use(ms.now())
	}
	for _, client := range ms.sessions.owning(migrationTarget{durable: s}) {
		ms.sessions.restartOfflineTime(client)
	}
}

// keepAll is keep for those targets of a move that the timeout would otherwise delete.
func (ds *durables) keepAll(ctx context.Context, boxes []*mailbox) {
	if ds.master.cfg.IdleDurables <= 0 || ReviewOf(ctx).DryRun {
		return
	}
	for _, b := range boxes {
		if b.isOfflineDurable() && !b.timedOut() && b.lastUse.idle(ds.master.now()-useResolution) {
			ds.keep(b.durable, b)
		}
	}
}

// checkKept refuses to move a message that all its targets may discard.
func checkKept(op string, on *outgoing) error {
	if !noneKeeps(on.boxes, on.msg) {
		return nil
	}
	return broker.Errorf(broker.KindInvalidDestination, op, "each subscription of %s belongs to a bridge, is not durable, has expired or skips names with $, "+
		"so the message might reach no subscriber: copy it, and remove it once the copy has arrived", on.msg.Destination)
}
