package master

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// duplicates detects the messages that were sent before. The store has the keys of logged messages, and the
// fields hold the keys that it lacks.
type duplicates struct {
	master    *master
	forwarded forwardedKeys
	published publishedKeys
	clients   clientKeys
	common    commonKeys
}

// duplicateID returns the store's duplicate key for p.ID and a destination.
func duplicateID(p *broker.Producer, to message.Destination) (string, error) {
	if p.ID == "" {
		return "", nil
	}
	id := p.ID + "\x00" + to.String()
	if p.Forwarded && len(id) > store.MaxSentID { // a bridge cannot choose a shorter one
		id = broker.KeyIn("", id)
	}
	if len(p.ID) > broker.MaxDuplicateID || len(id) > store.MaxSentID {
		return "", broker.Errorf(broker.KindInvalidArgument, "send", "the duplicate id has %d bytes in a message to %.100s; the limit is %d, or %d including the destination",
			len(p.ID), to, broker.MaxDuplicateID, store.MaxSentID)
	}
	return id, nil
}

// A JMS message id ends with four numbers:
//
//	ID:host-port-time-factory : connection : session : producer : message
//
// For duplicate detection, the broker remembers ProducerWindow sequence numbers for each of a
// limited number of producer names. Using the JMS producer id as the name would exhaust the names,
// because a JmsTemplate creates a producer for each message and, without a pool, also a session and
// a connection. However, such a program increments only one of the four numbers, and the numbers
// after that one stay small. The name is therefore the part of the id before the incremented
// number. The sequence number combines the incremented number with the small numbers after it.

// drops reports whether duplicate detection will drop a routed message. Flow control must not
// refuse such a message, because the sender would conclude that the original was not accepted.
func (d *duplicates) drops(s *outgoing) bool {
	if !s.logged() {
		return d.forwarded.has(s) || d.clients.has(s)
	}
	stored, boxes, _ := d.unserved(s)
	return stored != nil && len(boxes) == 0 || d.hasStored(&s.producer)
}

// hasStored reports whether the store remembers a message with one of the keys of p.
func (d *duplicates) hasStored(p *broker.Producer) bool {
	if p.New {
		return false
	}
	keys := d.master.cfg.Store
	if _, seen := keys.HasSequence(p.Name, p.Sequence); seen && p.Sequence != 0 {
		return true
	}
	return p.ID != "" && keys.HasSentID(p.ID)
}

// Clients choose their own producer names and duplicate ids. The store therefore gets a digest that
// combines each name or id with the sending user. Otherwise one user could make the broker drop
// another user's message as a duplicate.

// A producerKey caches the stored form of the last producer name.
type producerKey struct {
	name, stored string
	earlier      bool // the store may also have the name without a user
}

// separateByUser replaces p.Name and p.ID with digests that include the connection's user. If the
// store already has the message under a key without a user, the key is not replaced, so that the
// duplicate is still detected.
func (c *localConn) separateByUser(p *broker.Producer) {
	sender := c.Principal.Load()
	if sender == nil || p.Name == "" && p.ID == "" {
		return
	}
	keys := c.master.cfg.Store
	if p.ID != "" && !keys.HasSentID(p.ID) {
		p.ID = broker.KeyOfUser(sender.User, p.ID)
	}
	if p.Name == "" {
		return
	}
	last, seen := &c.pipe.producerKey, false
	if last.name != p.Name {
		*last = producerKey{name: p.Name, stored: broker.KeyOfUser(sender.User, p.Name), earlier: true}
	}
	if last.earlier {
		last.earlier, seen = keys.HasSequence(p.Name, p.Sequence)
	}
	if !seen {
		p.Name = last.stored
	}
}

// forwardedKeys detects the resend of a non-persistent message by a bridge. The store cannot,
// because such a message has no log entry. A planned transfer passes the keys to the next master.
type forwardedKeys struct {
	mu    sync.Mutex
	known map[forwardedKey]uint64 // in commonKeys, 1 if a copy was admitted; see also publishedKeys
	order []forwardedKey          // oldest first
}

// A forwardedKey is a digest of a Producer.
type forwardedKey [16]byte

const maxForwardedKeys = 1 << 16

// resent records a message that needs no log entry, and reports whether a bridge has sent it before.
// It leaves a message without a queue or durable subscription to publishedKeys.
func (f *forwardedKeys) resent(s *outgoing) bool {
	k, ok := s.forwardedKey()
	return ok && !f.add(k)
}

// has is like resent, but records nothing.
func (f *forwardedKeys) has(s *outgoing) bool {
	k, ok := s.forwardedKey()
	return ok && f.knows(k)
}

func (f *forwardedKeys) knows(k forwardedKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ok := f.known[k]
	return ok
}

// onlyPublished reports whether the route of a message has no queue or durable subscription.
func (s *outgoing) onlyPublished() bool { return len(s.boxes) == 0 && !s.omitted }

func (s *outgoing) forwardedKey() (k forwardedKey, ok bool) {
	if s.onlyPublished() {
		return k, false
	}
	return forwardedKeyOf(&s.producer)
}

func forwardedKeyOf(p *broker.Producer) (k forwardedKey, ok bool) {
	name := p.Name
	if p.Sequence == 0 {
		name = p.ID
	}
	if !p.Forwarded || name == "" {
		return k, false
	}
	return digestOf(name, p.Sequence), true
}

func digestOf(name string, sequence uint64) forwardedKey {
	sum := sha256.Sum256(append(binary.AppendUvarint(make([]byte, 0, 256), sequence), name...))
	return forwardedKey(sum[:])
}

// add records a key, and reports whether the key is new.
func (f *forwardedKeys) add(k forwardedKey) bool {
	_, known := f.loadOrStore(k, 0)
	return !known
}

// loadOrStore returns the value of a known key. It records another key with value, and returns 0.
func (f *forwardedKeys) loadOrStore(k forwardedKey, value uint64) (old uint64, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old, known = f.known[k]; known {
		return old, true
	}
	put(&f.known, k, value)
	if f.order = append(f.order, k); len(f.order) > maxForwardedKeys {
		delete(f.known, f.order[0])
		f.order = f.order[1:]
	}
	return 0, false
}

// export returns all keys, in parts that fit into a message header.
func (f *forwardedKeys) export() (parts []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for keys := range slices.Chunk(f.order, 2048) {
		var part []byte
		for _, k := range keys {
			part = append(part, k[:]...)
		}
		parts = append(parts, string(part))
	}
	return parts
}

// restore adds the keys of one exported part.
func (f *forwardedKeys) restore(part string) {
	for b, size := []byte(part), len(forwardedKey{}); len(b) >= size; b = b[size:] {
		f.add(forwardedKey(b))
	}
}

// publishedKeys remembers the forwarded messages that only non-durable subscribers have received. ActiveMQ sends a copy for each
// overlapping subscription. A bridge also repeats a message for a retroactive subscriber, so only the earlier subscribers skip a copy.
type publishedKeys struct{ forwardedKeys }

// audit returns the topicAudit of a message that is about to be published.
func (f *publishedKeys) audit(s *outgoing) *topicAudit {
	if k, ok := forwardedKeyOf(&s.producer); ok && s.onlyPublished() {
		if first, known := f.loadOrStore(digestOf(string(k[:])+s.msg.Destination.String(), 0), lastSubSerial.Load()); known {
			return &topicAudit{earlierCopy: first}
		}
	}
	return newTopicAudit(len(s.topics))
}

// clientKeys is forwardedKeys for the other senders, whose traffic must not displace the keys of bridges.
type clientKeys struct{ forwardedKeys }

func (c *clientKeys) resent(s *outgoing) bool {
	return s.seen(func(k forwardedKey) bool { return !c.add(k) })
}

func (c *clientKeys) has(s *outgoing) bool { return s.seen(c.knows) }

// seen passes each key of a client's message to known, and reports whether the message is a duplicate.
func (s *outgoing) seen(known func(forwardedKey) bool) bool {
	p := &s.producer
	if p.Forwarded {
		return false
	}
	bySequence := p.Name != "" && p.Sequence != 0 && known(digestOf(p.Name, p.Sequence))
	byID := p.ID != "" && known(digestOf(p.ID, 0))
	return (bySequence || byID) && !p.New
}

// resent records a message that needs no log entry, and reports whether it was sent before.
func (d *duplicates) resent(s *outgoing) bool {
	return d.forwarded.resent(s) || d.clients.resent(s)
}

// errNumberUsed means that the store reported a duplicate for a message whose Producer has New set.
var errNumberUsed = errors.New("an earlier message has the same sequence number")

// sendUnchecked proposes a message again without duplicate detection.
func (o *op) sendUnchecked() {
	o.send.producer, o.send.msg = broker.Producer{}, o.c.master.identities.asCopy(o.send.msg)
	var b store.Batch
	o.send.addTo(o.c, &b)
	o.send.tag.addTo(&b)
	o.c.master.propose(&b, o.outcome)
}

// avoidUsedNumber gives a message a new identity if an earlier client has used its number. The store learns the number
// of a prepared message only at its commit, and would then drop that message. Only a transaction looks up the stored
// numbers, because it cannot repeat one of its sends as op.sendUnchecked does.
func (d *duplicates) avoidUsedNumber(s *outgoing, transacted bool) {
	p := &s.producer
	if p.Name == "" || p.Forwarded {
		return
	}
	mustBeNew := transacted && p.New
	if d.master.branches.hasMessage(s.msg) || mustBeNew && d.hasStored(&broker.Producer{Name: p.Name, Sequence: p.Sequence}) {
		s.producer, s.msg = broker.Producer{}, d.master.identities.asCopy(s.msg)
	}
}
