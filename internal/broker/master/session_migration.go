package master

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A migration or an import suspends the expiry of the MQTT sessions that it serves, because their clients may still
// use the old broker. It removes the intervals from the log, and each client's next connection stores its own again.

// A migrationTarget is a durable subscription, or else a queue.
type migrationTarget struct {
	durable *store.Subscription
	queue   string
}

// owning returns the client ids of the MQTT sessions whose end can delete t.
func (ss *sessions) owning(t migrationTarget) []string {
	if t.durable == nil {
		if !session.IsQueue(t.queue) {
			return nil
		}
		return []string{session.ClientOf(t.queue)}
	}
	if !session.IsSubscription(t.durable.Name) {
		return nil
	}
	filter, shared := strings.CutPrefix(t.durable.Name, session.SharedNamePrefix)
	if !shared {
		return []string{t.durable.Client}
	}
	return slices.DeleteFunc(ss.master.retained.notesOf(t.durable.Client+"/"+filter), func(member string) bool { return member == session.TransientMember })
}

// keepTarget suspends the expiry of the sessions of t. It refuses a target that would be deleted soon in any case.
func (c *localConn) keepTarget(op string, t migrationTarget) error {
	name, ending := t.queue, false
	if t.durable == nil {
		if err := c.master.sessions.checkClientFinds(op, message.Destination{Kind: message.Queue, Name: name}); err != nil {
			return err
		}
	}
	for _, client := range c.master.sessions.owning(t) {
		lasts, err := c.suspendExpiry(op, client)
		if err != nil {
			return err
		}
		ending = !lasts
	}
	if t.durable != nil { // one member keeps a shared subscription
		name, ending = t.durable.Name, c.master.durables.isTransient(t.durable)
	}
	if !ending {
		return nil
	}
	return broker.Errorf(broker.KindInUse, op, "the subscription %q "+wording.SubscriptionEnds+", so it would be deleted with its messages: "+
		"consume them at their source, or let its client subscribe here first", broker.Clip(name))
}

// suspendExpiry suspends the expiry of a session. It reports false if the session has expired, or ends with its connection.
func (c *localConn) suspendExpiry(op, client string) (lasts bool, err error) {
	if err := c.auth().mayMigrate(); err != nil {
		return false, err
	}
	holder := c.master.sessions.restartOfflineTime(client)
	offline := holder == nil || holder.Migrates()
	if !offline && (holder.Info().Trusted || holder.Info().AsOwner) {
		return false, broker.Errorf(broker.KindInUse, op, "the broker may be deleting the session of %q: run this again", broker.Clip(client))
	}
	notes, err := c.Notes(client)
	if err != nil {
		return false, err
	}
	stored, now := session.Parse(notes), c.master.now()
	if stored.ExpiresAt(now) <= now {
		return false, nil
	}
	b := &sessionBatch{c: c}
	if stored.Left != nil || stored.Expires && stored.Expiry != math.MaxUint32 {
		if err := c.auth().mayKeepSession(client, notes); err != nil {
			return false, err
		}
		b.forget(client, slices.DeleteFunc(notes, func(note string) bool {
			s := session.Parse([]string{note})
			return s.Left == nil && !s.Expires
		})...)
	}
	// The client will resume this session, and may still hold packet identifiers of the old broker.
	resumable := len(stored.Subscriptions) > 0 || stored.Owner != "" || stored.Expiry == math.MaxUint32
	if offline && resumable && !stored.Restored {
		b.note(client, (&session.Session{Restored: true}).Notes()...)
	}
	if b.batch.Len() == 0 {
		return true, nil
	}
	c.master.retained.begin(client)
	return true, c.master.proposeThen(c.Ctx, op, &b.batch, func(res store.Result, err error) {
		if err == nil {
			b.applied(res.Ops)
		}
		c.master.retained.end(client)
	})
}

// keepOpened is keepTarget for a new consumer. The commands open a target with Spec.Exclusive, and a source without.
func (c *localConn) keepOpened(spec *broker.Spec, want *store.Subscription) error {
	if !spec.Exclusive || !c.Migrates() {
		return nil
	}
	box := c.master.registry.recipient(want.Client, want.Name)
	if box != nil && box.stats.consumers.Load() > 0 && c.master.durables.isTransient(want) {
		return inUse(want)
	}
	if other := session.OtherQoS(want.Name); box == nil && other != "" && c.master.registry.recipient(want.Client, other) != nil {
		return broker.Errorf(broker.KindInUse, "subscribe", "client %q has just subscribed with another QoS, and would get each message twice: run this again", broker.Clip(want.Client))
	}
	return c.keepTarget("subscribe", migrationTarget{durable: want})
}

// keepForBatch is keepTarget for the first message of each batch, because a client may have come and gone since the last one.
func (c *localConn) keepForBatch(box *mailbox, tx *transaction) error {
	if !c.Migrates() {
		return nil
	}
	if tx != nil {
		tx.mu.Lock()
		begun := len(tx.sends) > 0
		tx.mu.Unlock()
		if begun {
			return nil
		}
	}
	return c.keepTarget("send", migrationTarget{box.durable, box.name})
}

// answerMigration answers a request of a migration or an import. The request is the name of a durable subscription to a
// temporary topic, which every release refuses without an effect. The answer is the text of that refusal. Any other
// spec yields nil.
func (c *localConn) answerMigration(spec *broker.Spec) error {
	if spec.Destination.Kind != message.TempTopic || !c.Migrates() {
		return nil
	}
	var client, name, after string
	if n, _ := fmt.Sscanf(spec.DurableName, "member of %q %q after %q", &client, &name, &after); n == 3 {
		return c.answerMembers(client, name, after)
	}
	if n, _ := fmt.Sscanf(spec.DurableName, "keep %q %q", &client, &name); n == 2 {
		return c.answerKeep(client, name)
	}
	if n, _ := fmt.Sscanf(spec.DurableName, "exchanges %q %q", &client, &name); n == 2 {
		return c.answerExchanges(client, name)
	}
	return nil
}

// answerKeep is keepTarget for a recipient of scheduled messages, which the command may never open. client is empty for
// a queue. A subscription that has a consumer is not refused.
func (c *localConn) answerKeep(client, name string) error {
	const op = "keep"
	box := c.master.registry.recipient(client, name)
	var err error
	if box != nil {
		if err = c.auth().mayUseMailbox(box); err == nil {
			err = c.keepTarget(op, migrationTarget{box.durable, box.name})
		}
	} else if client == "" {
		err = c.keepTarget(op, migrationTarget{queue: name})
	}
	consumed := box != nil && box.stats.consumers.Load() > 0
	if err == nil || broker.KindOf(err) == broker.KindInUse && consumed {
		return broker.Errorf(broker.KindInvalidArgument, op, "done")
	}
	return broker.Errorf(broker.KindOf(err), op, wording.RecipientNotKept+"%v", err)
}

// answerExchanges counts the unfinished QoS 2 deliveries in the MQTT session of a subscription or queue.
func (c *localConn) answerExchanges(client, name string) error {
	n := 0
	if box := c.master.registry.recipient(client, name); box != nil && c.auth().mayReadStored(box.dest) == nil {
		for _, owner := range c.master.sessions.owning(migrationTarget{box.durable, box.name}) {
			notes, err := c.Notes(owner)
			if err != nil {
				return err
			}
			stored := session.Parse(notes)
			n += len(stored.Sent) + len(stored.Released)
		}
	}
	return broker.Errorf(broker.KindInvalidArgument, "count exchanges", wording.UnfinishedDeliveries+"%d", n)
}

// answerMembers names the next persistent member of a shared MQTT subscription, or "" after the last one.
func (c *localConn) answerMembers(group, name, after string) error {
	const op = "list members"
	box := c.master.registry.recipient(group, name)
	filter, shared := strings.CutPrefix(name, session.SharedNamePrefix)
	exists := box != nil && box.durable != nil && broker.IsShared(box.durable)
	if !exists || !shared || c.auth().mayReadStored(box.dest) != nil {
		return broker.Errorf(broker.KindNotFound, op, "this user sees no shared subscription %s", broker.Clip(name))
	}
	members, err := c.Notes(group + "/" + filter)
	if err != nil {
		return err
	}
	for _, member := range members {
		if member <= after || member == session.TransientMember {
			continue
		}
		notes, err := c.Notes(member)
		if err != nil {
			return err
		}
		if stored, now := session.Parse(notes), c.master.now(); stored.ExpiresAt(now) > now {
			return broker.Errorf(broker.KindInvalidArgument, op, wording.NextMember+"%+q", member)
		}
	}
	return broker.Errorf(broker.KindInvalidArgument, op, wording.NextMember+`""`)
}
