package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// mayConsume returns an error if the connection has reached its consumer limit. As in ActiveMQ, an
// advisory consumer counts toward the limit but is not refused.
func (c *localConn) mayConsume(all []message.Destination, opening int) error {
	c.mu.Lock()
	n := len(c.mu.subs) + opening
	c.mu.Unlock()
	if maximum := c.Info().MaxConsumers; maximum > 0 && n >= maximum && !slices.ContainsFunc(all, broker.IsAdvisory) {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "the connection has %d consumers, the connector allows %d (maximumConsumersAllowedPerConnection)", n, maximum)
	}
	return nil
}

func (c *localConn) MayProduce(to message.Destination) error {
	c.mu.Lock()
	n := len(c.producerSet.all)
	c.mu.Unlock()
	if maximum := c.Info().MaxProducers; maximum > 0 && n >= maximum && !broker.IsAdvisory(to) {
		return broker.Errorf(broker.KindResourceLimit, "produce", "the connection has %d producers, the connector allows %d (maximumProducersAllowedPerConnection)", n, maximum)
	}
	rs := &c.master.registry.resources
	if maximum := rs.quotas.ConnectionProducers; c.Info().MaxProducers == 0 && n >= maximum && c.Info().Via == "" {
		return broker.Errorf(broker.KindResourceLimit, "produce", "the connection has %d producers, the default limit is %d (maximumProducersAllowedPerConnection)", n, maximum)
	}
	if err := rs.check("produce", producerCharge("", to)); err != nil {
		return err
	}
	return c.MaySend(to)
}

func producerCharge(id string, to message.Destination) charge {
	c := chargeFor(resProducer, "", limits.ProducerBytes, len(id)+len(to.Name), 0)
	c.endpoint = true
	return c
}

// chargeConsumer counts a new consumer, or refuses it. selectors is the size of its compiled
// selectors in bytes. The charge covers at least texts, which is the length of the request as the client has spelled it.
func (c *localConn) chargeConsumer(spec *broker.Spec, all []message.Destination, virtual virtualTopics, selectors, texts int) (charge, error) {
	const op = "subscribe"
	rs := &c.master.registry.resources
	want := chargeFor(resConsumer, c.account(resConsumer), limits.ConsumerBytes, len(spec.Destination.Name)+len(spec.ID)+len(spec.Via)+len(spec.Remotes)+len(spec.DurableName)+len(spec.Group), selectors)
	want.bytes = max(want.bytes, int32(texts))
	if c.relayed() || strings.ContainsAny(spec.Destination.Name, "*>") { // the other consumers of a direct connection share one string
		want.bytes += int32(len(spec.Queues))
	}
	if want.user != "" {
		c.master.registry.countCreators()
	}
	if spec.IsDurable() && spec.Group == "" {
		want.user = "" // the durable subscription is counted instead
		if c.hasDurable(spec.DurableName) {
			return rs.force(want), nil
		}
	}
	if spec.Resumed {
		return rs.takeReserved(c, want), nil
	}
	if c.continuesDetached(spec) {
		return rs.force(want), nil
	}
	// The first advisory consumer of a connection is exempt from the limits, because each Java
	// client subscribes to advisories and cannot connect if that is refused.
	advisories := !slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind != message.Topic || !broker.IsAdvisory(d) })
	if advisories && want.weight == 1 && c.advised.CompareAndSwap(false, true) {
		return charge{}, nil
	}
	c.mu.Lock()
	n := len(c.mu.subs)
	c.mu.Unlock()
	// Bridges are exempt from the limit, because a bridge has one consumer for each destination
	// that it forwards.
	if maximum := max(rs.quotas.ConnectionConsumers, c.Info().MaxConsumers+1); n >= maximum && c.Info().Via == "" {
		return charge{}, broker.Errorf(broker.KindResourceLimit, op, "the connection has %d consumers, the default limit is %d (maximumConsumersAllowedPerConnection)", n, maximum)
	}
	if !spec.IsDurable() && (len(all) > 1 || virtual.watches(all[0])) {
		if err := rs.checkMatches(op); err != nil {
			return charge{}, err
		}
	} else {
		want.endpoint = true
	}
	return rs.take(op, want)
}

func (c *localConn) hasDurable(name string) bool {
	reg := &c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.subs[subscriber{c.Info().ClientID, name}] != nil
}

// countMatch adds n to the broker's count of wildcard matches, if the source is a queue of a
// subscription with several destinations.
func (l *source) countMatch(n int64) {
	if l.sub.pool != nil && !l.box.isTopicSubscriber() {
		l.sub.conn.master.registry.resources.addMatches(n * limits.TopicsPerMatch)
	}
}

// chargeConnection counts a new connection, or refuses it. Operators and the cleanup of sessions can
// connect even if the memory is used up.
func (c *localConn) chargeConnection() (err error) {
	if c.Info().AsOwner {
		return nil
	}
	want := charge{user: c.account(resConnection), weight: 1, kind: resConnection}
	switch {
	case c.Info().Trusted:
	case c.relayed():
		want.bytes = limits.RelayedBytes
	default:
		want.bytes = limits.ConnectionBytes
	}
	c.charge, err = c.master.registry.resources.take("connect", want)
	return err
}

// SubscriptionNote begins the name of a note that records one subscription of a stored session.
// Such a subscription takes memory while its client is offline, even if it stores no messages.
const SubscriptionNote = "about "

// The memory that each note and each owner of notes takes in the index of notes, in bytes,
// excluding the name.
const (
	noteOverhead  = 100
	ownerOverhead = 320
)

// countNote counts a note that was added (n is 1) or removed (n is -1).
func (rs *resources) countNote(name string, n int64) {
	rs.objects.add(n * int64(noteOverhead+len(name)))
	if strings.HasPrefix(name, SubscriptionNote) {
		rs.subscriptionNotes.Add(n)
	}
}

// countOwner counts an owner that got its first note (n is 1) or lost its last note (n is -1).
func (rs *resources) countOwner(owner string, n int64) {
	rs.objects.add(n * int64(ownerOverhead+len(owner)))
}

// checkExchange returns an error if a persistent session with the given number of notes must not
// begin another QoS 2 exchange. A session with fewer than limits.SessionRecords notes can always
// publish, even if other objects have used up the memory.
func (rs *resources) checkExchange(notes int) error {
	if notes < limits.SessionRecords {
		return nil
	}
	return rs.objects.check("send", noteOverhead)
}

func (c *localConn) MayStoreSession() error {
	return c.master.registry.resources.objects.check("store session", ownerOverhead+noteOverhead)
}

func (c *localConn) MayStoreSubscription() error {
	return c.master.registry.resources.checkSubscriptionNotes(0)
}

func (rs *resources) checkSubscriptionNotes(adding int) error {
	if maximum := rs.quotas.Durables; rs.subscriptionNotes.Load()+int64(adding) >= int64(maximum) {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "stored sessions have reached the limit of %d subscriptions (usage.maxDurableSubscriptions)", maximum)
	}
	return nil
}

func (c *localConn) ReserveSubscriptions(count func() int) (release func(), err error) {
	user := c.account(resConsumer)
	if user == "" {
		return func() {}, nil
	}
	c.master.registry.countCreators()
	n, one, rs := count(), charge{user: user, kind: resConsumer}, &c.master.registry.resources
	rs.mu.Lock()
	defer rs.mu.Unlock()
	u := rs.limit[resConsumer].user
	maximum := u.Of(user)
	exceedsLimit := n > 0 && maximum > 0 && u.used[user]+n > maximum
	if exceedsLimit && u.consumers[user] > 0 {
		return nil, broker.Errorf(broker.KindResourceLimit, "resume session", "user %.*s has %d %s, the session has %d more, and the limit is %d (usage.%s)",
			broker.MaxLoggedName, user, u.used[user], u.noun, n, maximum, u.key)
	}
	rs.addLocked(one, n)
	rs.reserved[c] = n
	return func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		rs.addLocked(one, -rs.reserved[c])
		delete(rs.reserved, c)
	}, nil
}

// takeReserved counts a resumed consumer in place of one that the connection has reserved.
func (rs *resources) takeReserved(c *localConn, want charge) charge {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if want.user != "" && rs.reserved[c] > 0 {
		rs.reserved[c]--
		rs.addLocked(charge{user: want.user, kind: resConsumer}, -1)
	}
	rs.addLocked(want, 1)
	return want
}
