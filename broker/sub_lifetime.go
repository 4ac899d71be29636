package broker

import (
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/session"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Not every stored subscription is a safe place for the only copy of a message. Moves, retries, restores and dead
// letter topics use these checks.

// noneKeeps reports whether there are targets, and each of them may discard m before a consumer gets it.
func noneKeeps(targets []*mailbox, m *message.Message) bool {
	return len(targets) > 0 && !slices.ContainsFunc(targets, func(b *mailbox) bool {
		return b.durable == nil || !b.ofBridge() && !b.shard.r.isTransient(b.durable) && !b.hides(m)
	})
}

// hides reports whether a stored subscription skips m at its delivery [MQTT-4.7.2-1].
func (b *mailbox) hides(m *message.Message) bool {
	return namesMQTTSubscription(b.durable.Name) && !strings.HasPrefix(b.durable.Topic, "$") && strings.HasPrefix(b.subscribedTopic(m).Name, "$")
}

// isTransient reports whether a stored subscription is deleted soon unless it has a consumer.
func (r *master) isTransient(s *store.Subscription) bool {
	if isNonDurableShared(s) || !namesMQTTSubscription(s.Name) {
		return isNonDurableShared(s)
	}
	ret, now := &r.retained, r.now()
	ret.mu.Lock()
	defer ret.mu.Unlock()
	lasts := func(client string) bool {
		stored := session.Parse(slices.Collect(maps.Keys(ret.notes[client])))
		return stored.ExpiresAt(now) > now
	}
	filter, shared := strings.CutPrefix(s.Name, session.SharedNamePrefix)
	if !shared {
		return !lasts(s.Client)
	}
	members := ret.notes[s.Client+"/"+filter]
	for client := range members {
		if client != session.TransientMember && lasts(client) {
			return false
		}
	}
	return len(members) > 0 // a restored or imported subscription waits for its first member
}

// checkNotEnding refuses to return messages to a transient subscription without a consumer. box is nil if the subscription does not exist.
func (r *master) checkNotEnding(op string, s *store.Subscription, box *mailbox) error {
	if (box == nil || box.stats.consumers.Load() == 0) && r.isTransient(s) {
		return errorf(KindInUse, op, "the subscription %q is not durable, or its session has expired: start one of its consumers first", s.Name)
	}
	return nil
}

// checkKept refuses to move a message that all its targets may discard.
func checkKept(op string, on *outgoing) error {
	if !noneKeeps(on.boxes, on.msg) {
		return nil
	}
	return errorf(KindInvalidDestination, op, "only bridges, non-durable subscribers, expired sessions or filters that skip $ subscribe to %s, "+
		"so the message might reach no subscriber: copy it, and remove it once the copy has arrived", on.msg.Destination)
}
