package master

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/storage/store"
)

// creatorKey is the record in queueState that names the user who created a queue or a durable subscription.
// It is written only while a limit per user applies.
const creatorKey = "creator"

// A creator identifies the client that causes a destination to be created. The zero value stands
// for the configuration, an operator, or the broker when it moves a message that it has already
// accepted. The limits do not apply to the zero value.
type creator struct {
	limited  bool
	user     string // see localConn.account
	resumes  bool   // a subscription is restored, so that not even MaxDestinations applies
	outsider bool   // an operator, a job or an application of another protocol, which must not disturb an MQTT session
}

// creator returns the creator of the destinations that the connection uses. c may be nil.
// The scheduler's connection delivers and moves messages that are already stored.
func (c *localConn) creator() creator {
	if c == nil || c == c.master.scheduler.c {
		return creator{outsider: c != nil}
	}
	return creator{limited: true, user: c.account(resDestination), outsider: c.auth().isOutsider()}
}

// creator returns the creator of the destinations that the subscription names.
func (s *subscription) creator() creator {
	by := s.conn.creator()
	by.limited, by.resumes = by.limited && !s.spec.Resumed, s.spec.Resumed
	return by
}

// deadLetterCreator returns the creator of a dead letter queue. Once half of the destinations exist, an individual
// one counts toward the user who has created its source. That user could otherwise replace sources until no destination is left.
func (reg *registry) deadLetterCreator(letter *message.Message) creator {
	rs := &reg.resources
	if !rs.halfOfDestinations() || letter.Destination == sharedQueueOf(&reg.master.policy(letter.Original).DeadLetter) {
		return creator{}
	}
	reg.countCreators()
	box, t := reg.find(letter.Original)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	switch {
	case box != nil:
		return creator{user: box.charge.user}
	case t != nil:
		return creator{user: t.charge.user}
	}
	return creator{}
}

// createScheduled creates the destinations of a message when the message is scheduled, and refuses
// the message if that exceeds a limit. The limits must be enforced now, because they do not apply
// later, when the message is due.
func (c *localConn) createScheduled(ctx context.Context, m *message.Message) error {
	if !c.creator().limited {
		return nil
	}
	list, err := m.Destination.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: "send", Err: err}
	}
	for _, d := range list {
		if d.Kind != message.Queue && d.Kind != message.Topic {
			continue
		}
		if c.Migrates() && session.IsQueue(d.Name) { // a migration skips sessions.checkQueue, but the due message does not
			continue
		}
		// The scheduler handles other errors when the message is due.
		if _, err := c.master.router.routeFor(ctx, "send", d, m, c); broker.KindOf(err) == broker.KindResourceLimit || broker.KindOf(err) == broker.KindInUse || broker.EndsConnection(err) {
			return err
		}
	}
	return nil
}

// chargeDestination counts a new destination, or refuses it. The write lock is held.
func (reg *registry) chargeDestination(op string, d message.Destination, by creator) (charge, error) {
	rs := &reg.resources
	want := destinationCharge(by.user, d)
	if op == createDLQOp {
		by.limited = false
	} else if d.Kind == message.Topic && broker.IsAdvisory(d) { // any reader may create it, so only its memory and matches count
		fixed := slices.Contains(advisorySubjects[:], strings.TrimPrefix(d.Name, broker.AdvisoryPrefix)) // Java clients cannot connect without these
		want.user, want.weight, by.limited = "", 0, by.limited && !fixed
	}
	if !by.limited {
		return rs.force(want), nil
	}
	take := func() (charge, error) {
		if err := rs.checkMatches(op); err != nil && reg.watched(d) {
			return charge{}, err
		}
		return rs.take(op, want)
	}
	c, err := take()
	if err != nil && reg.evictIdleTopics() {
		return take()
	}
	return c, err
}

// watched reports whether a subscription with wildcards would receive from a destination. The lock is held.
func (reg *registry) watched(to message.Destination) bool {
	return slices.ContainsFunc(reg.watchers.Overlapping(to.Name), func(s *subscription) bool { return s.watching(to) })
}

func durableCharge(user string, sub *store.Subscription, sel *selector.Selector) charge {
	return chargeFor(resDurable, user, limits.DurableBytes, len(sub.Client)+len(sub.Name)+len(sub.Topic), sel.Size())
}

// recordCreator stores the name of the user who created a queue or a durable subscription, so that
// later masters can count it toward that user's limit.
func (reg *registry) recordCreator(id store.QueueID, user string) {
	if user != "" {
		reg.master.retained.state.set(id, creatorKey, url.QueryEscape(user))
	}
}

// countCreators adds the stored queues and durable subscriptions to the counts of their users. The first
// call does the work, and other calls wait for it. No lock may be held.
func (reg *registry) countCreators() {
	if reg.resources.limit[resDestination].user == nil && reg.resources.limit[resDurable].user == nil {
		return
	}
	reg.creators.Do(func() {
		if !reg.master.retained.state.awaitLoaded() {
			return
		}
		for _, box := range reg.boxes() {
			if user, err := url.QueryUnescape(reg.master.retained.state.get(box.id, creatorKey)); err == nil && user != "" {
				reg.resources.assign(&box.charge, user)
			}
		}
	})
}
