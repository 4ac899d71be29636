package master

import (
	"cmp"
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// A replay with a target routes its copies like any other message. Without one, each copy goes straight to the queue or
// subscription from which its original was consumed, because the routing rules have served the other recipients before.
// That source may have changed since, so it gets only what it would accept today.

// A Refusal says why the source of a replay no longer accepts a message.
type Refusal string

// The values are stored in the record of a replay.
const (
	refusedTopic     Refusal = "topic"
	refusedSelector  Refusal = "selector"
	refusedLocal     Refusal = "noLocal"
	refusedOwner     Refusal = "owner"
	refusedForwarded Refusal = "forwarded"
)

var refusalReasons = map[Refusal]string{
	refusedTopic:     "the subscription no longer has their topic",
	refusedSelector:  "the subscription's present selector excludes them",
	refusedLocal:     "the subscriber has sent them itself, and now uses noLocal",
	refusedOwner:     "the subscription's present owner may not read their topic",
	refusedForwarded: "a routing rule now forwards such messages instead of keeping them in their queue",
}

// A replayCopy is a consumed message as a replay sends it.
type replayCopy struct {
	msg     *message.Message // nil if the replay leaves the message out
	only    *mailbox         // nil if the routing rules decide, or if the source is a queue that does not exist
	repeat  bool             // see isRepeat
	refusal Refusal
}

// replayCopies decides what a replay does with each message of a page. It changes nothing.
func (ms *master) replayCopies(r *Replay, page []history.Consumed) ([]replayCopy, error) {
	var sub *replayedSubscription
	if r.To.IsZero() && r.Queue == "" {
		var err error
		if sub, err = ms.replayedSubscription(r); err != nil {
			return nil, err
		}
	}
	copies, isRepeat := make([]replayCopy, len(page)), r.repeatTest()
	for i := range page {
		switch c := &page[i]; {
		case isRepeat(c):
			copies[i].repeat = true
		case sub != nil:
			copies[i] = sub.copyOf(r, c)
		case r.To.IsZero():
			copies[i] = ms.copyForQueue(r, c)
		default: // as in Copy
			from := c.Message.Destination
			if c.Place.Subscription == nil {
				from = asQueue(c.Place.Name)
			}
			copies[i].msg = ms.deadLetters.readdressed(ms.replayedMessage(r, c), from, r.To).Without(message.BrokerPath)
		}
		if m := copies[i].msg; m != nil && ms.retained.retains(m) {
			copies[i].msg = m.Without(broker.PropRetain)
		}
	}
	return copies, nil
}

func (ms *master) copyForQueue(r *Replay, c *history.Consumed) replayCopy {
	queue, box := asQueue(c.Place.Name), ms.registry.recipient("", c.Place.Name)
	m := addressedTo(ms.replayedMessage(r, c), queue)
	switch {
	case !hasWildcard(queue.Name) && !ms.router.keepsIn(queue, m) && !ms.router.keepsIn(queue, c.Message):
		return replayCopy{refusal: refusedForwarded}
	case box != nil && box.omitsSender(c):
		return replayCopy{refusal: refusedLocal}
	}
	return replayCopy{msg: m, only: box}
}

// keepsIn reports whether the rules would store a message in a queue.
func (r *router) keepsIn(queue message.Destination, m *message.Message) bool {
	rt, err := r.plannedRoute(m.Destination)
	keepsIt := func(l leg) bool { return l.to == queue && !l.keepsNothing && l.takes(m) }
	return err == nil && slices.ContainsFunc(rt.legs, keepsIt)
}

// addressedTo returns m, which belongs to the caller, with the destination to which a routing rule may have forwarded it.
func addressedTo(m *message.Message, d message.Destination) *message.Message {
	if m.Destination != d {
		m.Destination, m.Original = d, cmp.Or(m.Original, m.Destination)
	}
	return m
}

func (b *mailbox) omitsSender(c *history.Consumed) bool {
	client := b.omittedClient()
	return client != nil && *client == c.Sender.ClientID
}

// A replayedSubscription is the durable subscription that now has the name of a replay's source.
type replayedSubscription struct {
	*mailbox
	owner *authorizer // nil if the permissions need no check
}

func (ms *master) replayedSubscription(r *Replay) (*replayedSubscription, error) {
	box := ms.sourceOf(new(r.query()))
	if box == nil {
		return nil, broker.Errorf(broker.KindNotFound, replayOp, "the %s no longer exists: create it again, or name another target", r.Source())
	}
	owner, err := ms.absentOwner(box)
	if err != nil || owner == nil {
		return &replayedSubscription{mailbox: box}, err
	}
	return &replayedSubscription{box, ms.newAuthorizer(owner.User.User, owner)}, nil
}

// absentOwner returns the permissions of the owner of a subscription without a consumer, or nil. A consumer has proved
// that it may read all topics of its subscription. So must an owner whom only an LDAP server or a token describes, when it returns.
func (ms *master) absentOwner(box *mailbox) (*broker.Principal, error) {
	switch {
	case ms.cfg.Access == nil || box.stats.consumers.Load() > 0:
		return nil, nil
	case !ms.retained.state.awaitLoaded():
		return nil, broker.NotServing()
	case session.IsSubscription(box.durable.Name):
		return ms.deferred.ownerPrincipal(box.durable.Client)
	}
	record := ms.cfg.Access().RecordOfClaim(ms.durables.ownerOf(box))
	if access.ProvenUser(record) == "" {
		return nil, nil
	}
	return ms.deferred.principalFor(record), nil
}

func (s *replayedSubscription) copyOf(r *Replay, c *history.Consumed) replayCopy {
	stored := c.Message
	if c.Place.ID != s.id { // an earlier subscription had the same name
		topics := s.subscribedAmong(pastTopics(c.Place.Subscription, stored))
		if len(topics) == 0 {
			return replayCopy{refusal: refusedTopic}
		}
		stored = withReached(stored, topics...)
	}
	m := addressedTo(s.shard.master.replayedMessage(r, c), s.subscribedTopic(stored))
	switch {
	case s.owner != nil && s.owner.mayReadStored(m.Destination) != nil:
		return replayCopy{refusal: refusedOwner}
	case s.omitsSender(c):
		return replayCopy{refusal: refusedLocal}
	case !selects(s.selector, m):
		return replayCopy{refusal: refusedSelector}
	}
	return replayCopy{msg: m, only: s.mailbox}
}

// mayReplay checks the permissions for the source and the target. It converts the path separators in their names.
// A wildcard needs the permissions for all that it can match, so that it covers the same queues for each user who resumes it.
func (s *Scope) mayReplay(ms *master, q *ReplayRequest) error {
	source := q.query()
	if err := s.mayReadHistory(ms, &source); err != nil {
		return err
	}
	if q.Queue = cmp.Or(source.Queue, source.Pattern.Name); !q.To.IsZero() {
		q.To = ms.dotted(q.To)
	}
	if s.user == nil {
		return nil
	}
	if q.Wildcard {
		if err := s.MayRead(source.Pattern); err != nil {
			return err
		}
	}
	switch box := ms.sourceOf(&source); {
	case !q.To.IsZero():
		return s.user.maySendAll(q.To)
	case q.Queue != "":
		return s.user.mayAll(access.Write, asQueue(q.Queue))
	case box != nil:
		return s.user.mayAll(access.Write, box.dest)
	}
	return nil
}

// mayRecreate checks that a replay can create a source queue that was deleted.
func (s *Scope) mayRecreate(ms *master, queue message.Destination) error {
	return cmp.Or(checkTarget(replayOp, queue), ms.checkStores(replayOp, queue), s.user.mayCreate(queue))
}

// recipientOf returns the only mailbox that gets a copy, or nil if the routing rules decide. It creates a deleted queue again.
func (s *Scope) recipientOf(ctx context.Context, ms *master, r *Replay, c *replayCopy) (*mailbox, error) {
	if !c.recreates(r) {
		return c.only, nil
	}
	if err := s.mayRecreate(ms, c.msg.Destination); err != nil {
		return nil, err
	}
	return ms.registry.queueFor(ctx, replayOp, c.msg.Destination, creator{outsider: true})
}

func (c *replayCopy) recreates(r *Replay) bool { return c.only == nil && r.To.IsZero() }

// checkReplayTarget refuses a target that would not store the messages. It sets r.Creates for a routed replay.
func (ms *master) checkReplayTarget(r *Replay) error {
	if r.To.IsZero() {
		if r.Queue == "" || r.Wildcard {
			return nil
		}
		return checkTarget(replayOp, asQueue(r.Queue))
	}
	if err := cmp.Or(checkTarget(replayOp, r.To), ms.checkStores(replayOp, r.To)); err != nil {
		return err
	}
	rt, err := ms.router.plannedRoute(r.To)
	if err != nil {
		return err
	}
	r.Creates = ms.queueCreatedBy(r.To)
	stores := func(l leg) bool {
		hasDurables := l.to.Kind == message.Topic && len(ms.registry.durablesOf(l.to.Name)) > 0
		return !l.mirrored && (l.to.Kind == message.Queue || hasDurables)
	}
	if !slices.ContainsFunc(rt.legs, stores) {
		return broker.Errorf(broker.KindInvalidDestination, replayOp, "%s leads to no queue or durable subscription, so it would not keep the messages", r.To)
	}
	return nil
}

// placeName names a queue or subscription as ReplayRequest.Source does.
func placeName(p *store.Holder) string {
	if s := p.Subscription; s != nil {
		return (&ReplayRequest{Client: s.Client, Subscription: s.Name}).Source()
	}
	return asQueue(p.Name).String()
}
