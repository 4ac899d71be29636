package master

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// A message that a bridge forwards can arrive several times, over different routes and with different
// logins. This file decides whether a later copy is dropped, flagged or passed only to bridges.

// sendForwarded keeps the pipelined messages of a bridge in order while flow control refuses them; see
// Producer.Follows. They fail at once, so they do not hold up the bridge's other destinations.
func (c *localConn) sendForwarded(s outgoing, tx *transaction, done func(error)) error {
	if err := c.refusals.repeat(s.msg.Destination, s.producer.Follows); err != nil {
		return err
	}
	s.producer.Follows = false // the keys of two copies must be equal
	err := c.sendTo(s, tx, done)
	if e, ok := errors.AsType[*broker.Error](err); ok && e.NoSpace && !c.refusals.add(s.msg.Destination, err) {
		c.Fail(err) // forgetting a refusal would break the order, whereas the bridge resends after a reconnect
	}
	return err
}

// withOwners adds the broker to which a forwarded message's job id and failed subscriber belong. A neighbour that names
// its cluster has done so for the earlier brokers. Behind any other, such as ActiveMQ, the first broker is the likely one.
func (c *localConn) withOwners(m *message.Message) *message.Message {
	if _, hasJob := m.Property(propJob); !hasJob && m.Original.Kind != message.Topic {
		return m
	}
	path := pathOf(m)
	if len(path) == 0 {
		return m
	}
	owner := path[0]
	if c.Info().Cluster != "" {
		owner = path[len(path)-1]
	}
	return withFailedAt(withJobOwner(m, broker.NameOf(owner)), owner)
}

// refusals holds the destinations whose last forwarded message found no space. It belongs to the
// connection, because a relay releases idle request queues.
type refusals struct {
	mu    sync.Mutex
	last  map[message.Destination]error
	bytes int
}

// The limit of refusals, and the bytes of one entry besides its name, which the error repeats.
const maxRefusedBytes, refusalOverhead = 4 << 20, 400

// repeat returns the refusal for a message that follows a refused one. Any other message ends that refusal.
func (r *refusals) repeat(to message.Destination, follows bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.last[to]; err == nil || follows {
		return err
	}
	delete(r.last, to)
	r.bytes -= refusalOverhead + 2*len(to.Name)
	return nil
}

// add records a refusal, and reports whether all are within their limit.
func (r *refusals) add(to message.Destination, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	put(&r.last, to, err)
	r.bytes += refusalOverhead + 2*len(to.Name)
	return r.bytes <= maxRefusedBytes
}

// sharedKeys relates a forwarded message to the copies that take other routes.
type sharedKeys struct {
	common   broker.Producer // the keys that all copies have in common
	digest   forwardedKey    // of common
	plain    broker.Producer // the keys without the sender and the hops
	claimed  string          // the Sender in the message
	own      string          // the Sender of the connection, or "" if its user may remove the messages anyway
	resent   bool            // the message arrived with Resent
	listsFed bool            // the neighbour names the queues that it has fed; see send_fed.go
	orphan   bool            // an earlier broker keeps the message, so its resend can be dropped
}

// separate keeps the keys of p apart from those of other users, at this broker and behind its bridges.
// shared is nil unless the message is forwarded and has a key.
func (c *localConn) separate(p *broker.Producer, m *message.Message) (signed *message.Message, shared *sharedKeys) {
	first := p.CutFirstDestination(m.Destination)
	if !p.Forwarded {
		c.separateByUser(p)
		return m, nil
	}
	keys, w := c.sharedKeysOf(*p, m, first), wireOf(m)
	stored := c.master.duplicates.storedBefore(keys.common) || c.master.duplicates.hasStored(&keys.plain)
	if k, ok := forwardedKeyOf(&keys.common); ok {
		keys.digest, shared = k, keys
		c.master.duplicates.common.add(k)
	}
	*p = keys.after(&c.master.duplicates, furtherHops(m), reachedDurable)
	if keys.own != "" || stored {
		w.Sender, w.Resent = keys.claimed+keys.own, w.Resent || stored
		m = withWire(m, w)
	}
	return m, shared
}

// sharedKeysOf returns the keys of a forwarded message whose destination before any move was first.
// Any client can claim to be a bridge, so a claimed Sender is extended with the client's own, unless
// the client may remove the messages anyway. A second hop with the same login changes nothing.
func (c *localConn) sharedKeysOf(p broker.Producer, m *message.Message, first message.Destination) *sharedKeys {
	k := &sharedKeys{common: p, plain: p, claimed: wireOf(m).Sender, resent: wireOf(m).Resent, listsFed: c.negotiated}
	k.orphan = strings.HasSuffix(k.claimed, message.OrphanMark)
	if c.Principal.Load() == nil || c.mayDiscard(m.Destination) && c.mayDiscard(first) {
		return k
	}
	k.own = c.Sender()
	if k.claimed = strings.TrimSuffix(k.claimed, k.own); len(k.claimed) > broker.SenderLength {
		k.claimed = broker.KeyIn("", k.claimed)[:broker.SenderLength]
	}
	c.separateByUser(&k.plain)
	return k
}

// after returns the keys of the same sender's copy with that result of furtherHops and that reach.
func (k *sharedKeys) after(d *duplicates, hops int, reached topicReach) broker.Producer {
	switch {
	case reached != reachedDurable:
		return variant(k.common, k.own+"\x00"+k.claimed+"\x00"+strconv.Itoa(hops)+"/"+strconv.Itoa(int(reached)))
	case hops > 0:
		return variant(k.common, k.own+"\x00"+k.claimed+"\x00"+strconv.Itoa(hops))
	case k.claimed != "" || k.own != "" && !d.hasStored(&k.plain):
		return variant(k.common, k.own+"\x00"+k.claimed)
	}
	return k.plain
}

// furtherHops returns the number of hops after the first, which is a part of the keys. A resend can take another
// route than the first copy. If each copy of a queue message then reached a broker that has passed on the other,
// equal keys would drop both. Topic messages count their hops for mergeRoutes, so only if they are persistent.
func furtherHops(m *message.Message) int {
	if m.Destination.Kind.IsTopic() && !m.Persistent {
		return 0
	}
	value, _ := m.Property(message.BrokerPath)
	path, _ := value.(string)
	return strings.Count(path, ",")
}

// A topicReach says which subscribers a stored copy of a topic message has found. It is a part of the stored keys, so that
// a copy for queues or bridges does not suppress the resend for a subscriber that has returned.
type topicReach int

const (
	reachedNone topicReach = iota
	reachedNonDurable
	reachedDurable // an application has a durable subscription to each topic in the destination
)

func (s *outgoing) reach() topicReach {
	for name := range strings.SplitSeq(s.msg.Destination.Name, ",") {
		if slices.ContainsFunc(s.boxes, func(b *mailbox) bool { return b.ofDurableSubscriber() && wildcard.Includes(b.matchedTopics(), name) }) {
			continue
		}
		if slices.ContainsFunc(s.topics, func(t topicTarget) bool { return t.topic.recipients() != nil }) {
			return reachedNonDurable
		}
		return reachedNone
	}
	return reachedDurable
}

// ofDurableSubscriber reports whether b is the durable subscription of an application.
func (b *mailbox) ofDurableSubscriber() bool {
	return b.durable != nil && !b.ofBridge() && !broker.IsNonDurableShared(b.durable)
}

// maxMergedHops limits the search of storedCopies. A copy that it misses is delivered with the redelivered flag.
const maxMergedHops = 16

// mergeRoutes adds the reach to the keys of an admitted topic message, and hides the message from the recipients that have
// a copy. It flags a message of which a queue has a copy from another route.
func (d *duplicates) mergeRoutes(s *outgoing) {
	storesKeys := s.stored > 0 || s.logsOnlyKeys()
	if s.msg.Destination.Kind == message.Topic && s.msg.Persistent && storesKeys {
		if reached := s.reach(); reached != reachedDurable {
			s.producer = s.shared.after(d, furtherHops(s.msg), reached)
		}
	}
	if stored, boxes, topics := d.unserved(s); len(boxes)+len(topics) > 0 {
		if s.boxes, s.stored, s.topics = boxes, len(boxes), topics; d.hasStored(&s.producer) {
			s.producer = broker.Producer{Forwarded: true} // the store must not drop the message
		}
	} else if stored != nil {
		s.producer = *stored // the store drops the message
	} else if inQueue := d.meetsRoutedCopy(s); d.meetsOriginal(s) || inQueue {
		s.flagResent()
	}
}

// meetsRoutedCopy records the queues of a forwarded message, and reports whether one of them gets the message both from
// a rule of this broker and from the same rule of another. That happens if bridges forward a topic and its queues, and
// the sender has not named the queues that it has fed.
// The second copy cannot be dropped, because the stored keys do not say which queues have received the first.
func (d *duplicates) meetsRoutedCopy(s *outgoing) (meets bool) {
	m, keys := s.msg, &d.common.routed
	for _, box := range s.boxes {
		own, other, sentTo := uint64(routedHere), uint64(routedBefore), box.dest
		if box.dest == m.Destination {
			own, other, sentTo = other, own, m.Original
		}
		if box.dest.Kind != message.Queue || sentTo.IsZero() && !d.master.rules().virtualTopics().feed(box.dest) {
			continue
		}
		name := box.dest.Name + "\x00" + m.JMSMessageID()
		keys.add(digestOf(name, own))
		// The stored key of the topic's message does not show whether the message has skipped this queue.
		mayBeSkipped := own == routedBefore && s.shared.listsFed && d.master.rules().virtualTopics().feed(box.dest)
		meets = meets || keys.knows(digestOf(name, other)) || !mayBeSkipped && d.storedFor(s, sentTo)
	}
	return meets
}

const routedHere, routedBefore = 0, 1

// meetsOriginal is like meetsRoutedCopy, for a composite topic that keeps its messages. Its targets can be topics, or
// lead to further rules.
func (d *duplicates) meetsOriginal(s *outgoing) bool {
	m, keys := s.msg, &d.common.routed
	hasRule := func(to message.Destination) bool {
		return d.master.rules().hasComposite(to, func(c *composite) bool { return wildcard.Match(c.Destination.Name, to.Name) })
	}
	original, copied := m.Destination.Kind == message.Topic && hasRule(m.Destination), m.Original != m.Destination && hasRule(m.Original)
	if !original && !copied {
		return false
	}
	here, before := digestOf(m.JMSMessageID(), routedHere), digestOf(m.JMSMessageID(), routedBefore)
	meets := original && keys.knows(before)
	if !meets && copied {
		meets = keys.knows(here) || d.storedFor(s, m.Original)
	}
	if original {
		keys.add(here)
	}
	if copied {
		keys.add(before)
	}
	if meets && d.master.host.ShouldLog("composite at both brokers") {
		d.master.cfg.Logger.Warn("A bridge forwards both a composite topic and its targets, which can get each message twice: exclude either from the connector",
			"destination", broker.Clip(m.Destination.String()))
	}
	return meets
}

// storedFor reports whether the store has the key that a forwarded message would have with another destination.
func (d *duplicates) storedFor(s *outgoing, to message.Destination) bool {
	p := s.shared.common
	producer, ok := strings.CutSuffix(p.Name, " "+s.msg.Destination.String())
	return ok && !to.IsZero() && d.storedBefore(broker.Producer{Name: producer + " " + to.String(), Sequence: p.Sequence})
}

func (s *outgoing) flagResent() { s.msg = asResent(s.msg) }

// asResent returns a copy of m that consumers receive with the redelivered flag.
func asResent(m *message.Message) *message.Message {
	w := wireOf(m)
	w.Resent = true
	return withWire(m, w)
}

// unserved returns the keys of a stored copy of a forwarded topic message, or nil, and the recipients that may still need
// the message. Bridges may have skipped a copy with more hops because of their TTL. They also get a resend
// that has had no durable subscriber here, because only a later broker knows whether it has had one there.
func (d *duplicates) unserved(s *outgoing) (stored *broker.Producer, boxes []*mailbox, topics []topicTarget) {
	if s.shared == nil || !s.msg.Destination.Kind.IsTopic() || !wireOf(s.msg).Resent {
		return nil, nil, nil
	}
	stored, fewest, reached := d.storedCopies(s.shared)
	if stored == nil {
		return nil, nil, nil
	}
	hops, owed := furtherHops(s.msg), reached != reachedDurable && !s.shared.orphan
	repeats := hops == fewest && owed && s.shared.resent
	relays := hops < fewest || repeats
	for _, b := range s.boxes[:s.stored] {
		lacks := owed && b.ofDurableSubscriber() && b.subscribesToAny(s.msg.Destination)
		if lacks || relays && b.ofBridge() {
			boxes = append(boxes, b)
		}
	}
	if owed && reached == reachedNone && s.reach() != reachedNone {
		topics = s.topics
	}
	return stored, boxes, topics
}

// storedCopies returns the keys and hops of the stored copy with the fewest hops, or nil, and the widest reach of all copies.
func (d *duplicates) storedCopies(k *sharedKeys) (stored *broker.Producer, fewest int, widest topicReach) {
	if !d.storedBefore(k.common) && !d.hasStored(&k.plain) {
		return nil, 0, reachedNone
	}
	for hops := 0; hops < maxMergedHops && widest != reachedDurable; hops++ {
		for reached := widest; reached <= reachedDurable; reached++ {
			if p := k.after(d, hops, reached); d.hasStored(&p) {
				if widest = reached; stored == nil {
					stored, fewest = new(p), hops
				}
			}
		}
	}
	return stored, fewest, widest
}

// wireOf returns a copy of m.Wire, or the zero value if m has none.
func wireOf(m *message.Message) message.Wire {
	if m.Wire == nil {
		return message.Wire{}
	}
	return *m.Wire
}

func withWire(m *message.Message, w message.Wire) *message.Message {
	c := *m
	c.Wire = &w
	return &c
}

// variant returns p with the keys for one sender.
func variant(p broker.Producer, sender string) broker.Producer {
	for _, key := range []*string{&p.Name, &p.ID} {
		if *key != "" {
			*key = store.Variant(family(*key), broker.KeyIn(sender, *key))
		}
	}
	return p
}

// family returns the part that all variants of a key share.
func family(key string) string {
	if key == "" {
		return ""
	}
	return broker.KeyIn("", key)[:broker.SenderLength]
}

// storedBefore reports whether the store has the unseparated keys of a forwarded message from any sender.
func (d *duplicates) storedBefore(p broker.Producer) bool {
	return d.hasStored(&p) || d.master.cfg.Store.HasVariant(family(p.Name), p.Sequence, family(p.ID))
}

// mayDiscard reports whether the user has a permission to remove the messages that are sent to a destination.
// Only such users share the duplicate detection keys of forwarded messages: any client can claim to
// be a bridge, and a shared key lets it suppress the messages of other users.
func (c *localConn) mayDiscard(d message.Destination) bool {
	now, rules, last := permit{c.Principal.Load(), d}, c.master.rules(), &c.pipe.discardPermit
	if last.permit != now || last.rules != rules.serial {
		hasCopies := rules.applyTo(d) || d.Composite()
		*last = discardPermit{now, rules.serial, c.auth().mayDiscardAt(d) && (!hasCopies || c.auth().mayDiscardCopies(d))}
	}
	return last.allowed
}

// A discardPermit caches the last result of mayDiscard.
type discardPermit struct {
	permit
	rules   uint64 // ruleSet.serial
	allowed bool
}

// commonKeys holds the unseparated keys of forwarded messages, including those that are not logged, or not
// yet. A message with a known key is an imitation or has taken a second route, so it may be flagged but
// not dropped.
type commonKeys struct {
	forwardedKeys
	routed  forwardedKeys                  // see meetsRoutedCopy
	sending map[forwardedKey]chan struct{} // the copy that was admitted last; closed when its send has ended
}

// sequence flags each admitted copy after the first, and makes it wait for the previous copy. It returns the
// callback for the send. A copy waits only for the log, because flow control could block the other copy for ever.
// ctx belongs to the master, because an admitted message is published even if its connection has closed.
func (f *commonKeys) sequence(ctx context.Context, s *outgoing, done func(error)) func(error) {
	k, ended := s.shared.digest, make(chan struct{})
	f.mu.Lock()
	admitted, known := f.known[k]
	if known {
		f.known[k] = 1
	}
	previous := f.sending[k]
	put(&f.sending, k, ended)
	f.mu.Unlock()
	if previous != nil {
		select {
		case <-previous:
		case <-ctx.Done():
		}
	}
	if admitted > 0 || !known || previous != nil {
		s.flagResent()
	}
	return func(err error) {
		f.mu.Lock()
		if f.sending[k] == ended {
			delete(f.sending, k)
		}
		f.mu.Unlock()
		if close(ended); done != nil {
			done(err)
		}
	}
}
