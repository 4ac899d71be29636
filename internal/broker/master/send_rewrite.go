package master

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// withoutForgeries removes the headers that only a broker may set, and assigns the sender. Messages of
// all protocols pass through it. On an internal connection, the sender that the broker has set is kept.
func (c *localConn) withoutForgeries(m *message.Message) *message.Message {
	m = c.auth().stripForgedOrigin(c.master.advisor.stripForeign(m), c)
	m = c.auth().stripForgedAdvisory(m)
	if c.Info().Protocol == internalProtocol {
		return broker.WithUserID(m, m.UserID)
	}
	if c.keepsUserProperty(m) {
		return broker.WithoutForgedSections(m)
	}
	return broker.WithUserID(m, c.assignedUserID())
}

// keepsUserProperty reports whether an administrator moves m, whose property JMSXUserID is part of the stored
// data. A resumed move recognizes its scheduled messages by their properties. With Config.UserIDs, consumers
// trust every JMSXUserID, so none is kept.
func (c *localConn) keepsUserProperty(m *message.Message) bool {
	if c.master.cfg.UserIDs || !c.Migrates() {
		return false
	}
	if _, has := m.Property(broker.PropUserID); !has || m.UserID != "" {
		return false
	}
	// A migration may be limited to the destinations of one team.
	return c.auth().mayAll(access.Create, message.Destination{Kind: message.Queue, Name: ">,topic://>"}) == nil
}

// assignedUserID returns the JMSXUserID of the connection's messages. A bridge or a migration cannot
// pass on the value of another broker, because ActiveMQ lets its clients choose that value.
func (c *localConn) assignedUserID() string {
	if !c.master.cfg.UserIDs || c.Migrates() { // consumers must not take the administrator for the sender
		return ""
	}
	return c.UserID()
}

// rewrite returns m, the checked message of s, with the headers that are stored. It also sets s.retain.
func (c *localConn) rewrite(s *outgoing, m *message.Message) *message.Message {
	if m = c.withoutOldJob(s, m); s.producer.Forwarded {
		m = c.withOwners(m)
	} else if c.Migrates() && !policy.IsMigrationQueue(m.Destination) {
		m = withJobOwner(m, "") // the job is gone, or has a new id
	}
	if rules := c.master.rules(); rules.stamped && s.only == nil && !policy.IsMigrationQueue(m.Destination) {
		m = rules.stamp(m, c)
	}
	if (s.only == nil || m.Destination.Kind == message.Topic) && c.master.retained.retains(m) { // a fixed queue leads to no topic
		s.retain, m = true, m.Without(broker.PropRetain)
	}
	if m.Wire != nil && m.Wire.Compressed {
		m = withInflateLimit(m, c.master.cfg.Limits.InflatedSize)
	}
	return m
}

// withInflateLimit returns a copy of a compressed message that records how large its inflated body may be.
func withInflateLimit(m *message.Message, limit int) *message.Message {
	w := *m.Wire
	w.InflateLimit = limit
	return withWire(m, w)
}

// stamp returns a copy of m with the configured delivery mode, and with its times corrected as by
// ActiveMQ's timeStampingBrokerPlugin. A message without a timestamp is not corrected, because its
// sender disabled timestamps. Neither is a dead letter, or a message from another broker unless
// Stamp.Network is set.
func (rs *ruleSet) stamp(m *message.Message, from *localConn) *message.Message {
	ms := rs.master
	corrects := !from.sendsDeadLetter(m) && m.Timestamp > 0
	c := *m
	switch ms.cfg.Force {
	case AlwaysPersistent:
		c.Persistent = true
	case NeverPersistent:
		c.Persistent = false
	}
	apply := func(s policy.Stamp) {
		if !s.On || !corrects {
			return
		}
		if s.Network || local(m, nil) {
			stampTimes(&s, &c, ms.now())
		}
	}
	apply(ms.cfg.Stamp)
	for _, s := range rs.stampsFor(m.Destination) {
		apply(s)
	}
	if _, ofMQTT := m.Property(session.ExpiryOf); ofMQTT && c.Expiration-c.Timestamp < m.Expiration-m.Timestamp { // only the sender's own expiry discards it
		return c.Without(session.ExpiryOf).Without(message.DiscardOnExpiry)
	}
	return &c
}

// sendsDeadLetter reports whether m stays a dead letter. One that an application sends to an ordinary destination is a new message.
func (c *localConn) sendsDeadLetter(m *message.Message) bool {
	if !isDeadLetter(m) {
		return false
	}
	return c.isTool() || !local(m, c) || c.master.rules().isDLQ(m.Destination)
}

// stampTimes sets the timestamp to now, and moves the expiration accordingly.
func stampTimes(s *policy.Stamp, m *message.Message, now int64) {
	life := s.ZeroTTL.Milliseconds()
	if m.Expiration > 0 {
		life = m.Expiration - m.Timestamp
	}
	if longest := s.MaxTTL.Milliseconds(); longest > 0 && life > longest {
		life = longest
	}
	expires := addMillis(now, life)
	if s.FutureOnly && expires <= m.Expiration {
		return
	}
	if life > 0 {
		m.Expiration = expires
	}
	m.Timestamp = now
}

// addMillis adds a duration to a time since 1970. A sender may use the highest time for a message that
// must never expire, so the sum saturates.
func addMillis(at, d int64) int64 { return at + min(d, math.MaxInt64-at) }

// interceptor returns the Interceptor of a destination.
func (rs *ruleSet) interceptor(d message.Destination) (x policy.Interceptor) {
	if e := rs.Policies.EntryFor(d); e != nil {
		x = e.Interceptor
	}
	for _, e := range rs.inherited(d) {
		x.ForcePersistent = x.ForcePersistent || e.Interceptor.ForcePersistent
		x.Stamps = append(slices.Clip(x.Stamps), e.Interceptor.Stamps...)
	}
	return x
}

// stampsFor returns the Stamps for a message to d. The copies for a list share their times, so a list has only
// the Stamps that all its parts have.
func (rs *ruleSet) stampsFor(d message.Destination) []policy.Stamp {
	if !d.Composite() {
		return rs.interceptor(d).Stamps
	}
	parts, err := d.Split()
	if err != nil {
		return nil // the router reports the error
	}
	return slices.DeleteFunc(slices.Clone(rs.interceptor(parts[0]).Stamps), func(s policy.Stamp) bool {
		return slices.ContainsFunc(parts[1:], func(part message.Destination) bool { return !slices.Contains(rs.interceptor(part).Stamps, s) })
	})
}

// forcesPersistent reports whether messages for d become persistent.
func (rs *ruleSet) forcesPersistent(d message.Destination) bool {
	return !d.Kind.IsTemp() && !broker.IsAdvisory(d) && rs.interceptor(d).ForcePersistent
}

// identities generates the identities of messages that the broker enqueues again; see asCopy. An
// identity has the form of an ActiveMQ message id, with one producer id for each term as master.
// Java clients and other brokers can therefore detect duplicates of these messages with the same
// bounded memory as for any other producer.
type identities struct {
	master *master
	once   sync.Once
	name   string
	last   atomic.Uint64
}

// next returns a number that this master has not used before.
func (ids *identities) next() string {
	ids.once.Do(func() { ids.name = ids.master.name("") })
	return strconv.FormatUint(ids.last.Add(1), 10)
}

// repeatID returns a new message id for one delivery of a repeating scheduled message. Each such id
// has its own producer part, because ActiveMQ's auditNetworkProducers requires the messages of one
// producer to arrive in order.
func (ids *identities) repeatID() string {
	n := ids.next()
	return "ID:" + ids.name + ":" + n + ":1:1:1"
}

// asCopy returns m with a new identity and the same JMSMessageID. Call it whenever the broker
// enqueues a message that was enqueued before. Otherwise a Java client or the next broker discards
// the copy as a duplicate. The identity is stored in the header, so it survives a failover.
func (ids *identities) asCopy(m *message.Message) *message.Message {
	n := ids.next()
	return m.WithIdentity(message.CopyPrefix + ids.name + ":1:1:" + n)
}

// storedAsCopy is asCopy for a stored message that returns to box, and also returns the new header.
// A message whose header has no space for an identity stays as it is.
func (ids *identities) storedAsCopy(m *message.Message, header []byte, box *mailbox) (*message.Message, []byte) {
	if c, h := successor(ids.asCopy(m), m, box, box); len(h) <= store.MaxHeader {
		return c, h
	}
	return m, header
}

// successor returns c, which replaces old, with the header to store. A bridge may have forwarded old
// without a logged acknowledgement, so c keeps the message.Origin of old.
func successor(c, old *message.Message, from *mailbox, to ...*mailbox) (*message.Message, []byte) {
	if old.Identity != "" || !isDeadLetter(old) { // dead letters without an identity may share one key
		targets := make([]message.Holder, len(to))
		for i, box := range to {
			targets[i] = box.holderOf(c)
		}
		if old.Expiration != 0 && c.Expiration != old.Expiration || isOrphan(c) {
			targets = nil // the forwarded copy can expire or had no subscriber, so it does not replace c
		}
		next := c.Succeeding(old, from.holderOf(old), targets...)
		if h := next.AppendHeader(nil); len(h) <= store.MaxHeader {
			return next, h
		}
	}
	return c, c.AppendHeader(nil)
}

func (b *mailbox) holderOf(m *message.Message) message.Holder {
	h := message.Holder{Destination: b.destination(m)}
	if b.durable != nil {
		h.Subscription = b.name
	}
	return h
}
