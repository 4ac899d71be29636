package broker

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Producer identifies a message for duplicate detection, so that a message that is resent after a
// failover is stored once [M16]. The zero Producer disables the check.
type Producer struct {
	Name     string
	Sequence uint64 // starts at 1

	// New means that the protocol knows that the message was not sent before. If the sequence
	// number is already in use, an earlier client with the same name used it, and the message is
	// accepted.
	New bool

	// ID is for senders that do not number their messages. A message is a duplicate if one of the
	// cluster's recent messages had the same ID and destination. The limit is MaxDuplicateID bytes.
	ID string

	// Forwarded marks a message from another broker, whose Name or ID includes its destination.
	// Normally each user has separate duplicate detection. A forwarded message may arrive over
	// several bridges with different logins, so its duplicate detection is shared among all users
	// who may remove messages from the destination.
	Forwarded bool

	// Follows marks a forwarded message that was sent before the previous one to its destination was
	// confirmed. If that one has found no space, this one is refused too, so that it cannot overtake the resend.
	Follows bool

	// NoReply means that the client has asked for no confirmation, so it would not repeat the message. If its connection
	// also consumes stored work, a small send waits for resultTimeout: the client may have acknowledged the input of this result.
	NoReply bool
}

// ProducerWindow is the number of most recent sequence numbers that are remembered for each
// Producer name.
const ProducerWindow = store.ProducerWindow

// MaxDuplicateID is the maximum length of Producer.ID, in bytes.
const MaxDuplicateID = 512

// id returns the store's duplicate key for p.ID and a destination.
func (p *Producer) id(to message.Destination) (string, error) {
	if p.ID == "" {
		return "", nil
	}
	id := p.ID + "\x00" + to.String()
	if p.Forwarded && len(id) > store.MaxSentID { // a bridge cannot choose a shorter one
		id = keyIn("", id)
	}
	if len(p.ID) > MaxDuplicateID || len(id) > store.MaxSentID {
		return "", errorf(KindInvalidArgument, "send", "the duplicate id has %d bytes in a message to %.100s; the limit is %d, or %d including the destination",
			len(p.ID), to, MaxDuplicateID, store.MaxSentID)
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

// idParts describes the four numbers, from the last to the first.
var idParts = [...]struct {
	few  int64 // a value below few counts as small, which means that the preceding number may be the incremented one
	last int64 // how many recent values of this number are remembered; after that, producer names are reused in rotation
}{
	{few: 8, last: 1 << 14},
	{few: 4, last: 1 << 21},
	{few: 4, last: 1 << 21},
	{last: 1 << 21},
}

// Numbered returns the Producer for duplicate detection of a JMS message, from the connection id
// and the three other numbers of the message id. Different messages never have the same name and
// sequence number.
func Numbered(connectionID string, session, producer, message int64) Producer {
	factory, connection := cutNumber(connectionID)
	numbers := [len(idParts)]int64{message, producer, session, connection}
	i, small, unit := 0, int64(0), int64(1)
	for i+1 < len(idParts) && numbers[i] < idParts[i].few && numbers[i+1] >= 0 {
		small += numbers[i] * unit
		unit *= idParts[i].few
		i++
	}
	perName := ProducerWindow / unit // number of incremented values that share one name
	turn, n := numbers[i]/perName, numbers[i]%perName
	names := idParts[i].last / perName
	return Producer{Name: numberedName(connectionID, factory, session, producer, i, turn%names), Sequence: uint64(turn/names*ProducerWindow + n*unit + small + 1)}
}

// numberedName returns the name for messages whose i-th number from the end is the incremented one.
// The name consists of the id before that number, i, and the position in the rotation.
func numberedName(connectionID, factory string, session, producer int64, i int, turn int64) string {
	b := make([]byte, 0, 128) // on the stack
	if i == len(idParts)-1 {
		b = append(b, factory...)
	} else {
		b = append(b, connectionID...)
	}
	for _, number := range []int64{session, producer}[:max(2-i, 0)] {
		b = strconv.AppendInt(append(b, ':'), number, 10)
	}
	b = strconv.AppendInt(append(b, '/'), int64(i), 10)
	return string(strconv.AppendInt(append(b, '/'), turn, 10))
}

// cutNumber splits the trailing number from an id. n is -1 if the id does not end with a number.
func cutNumber(id string) (before string, n int64) {
	i := strings.LastIndexByte(id, ':')
	digits := id[i+1:]
	if i < 0 || digits == "" || digits[0] < '0' || digits[0] > '9' || digits[0] == '0' && digits != "0" {
		return id, -1
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return id, -1
	}
	return id[:i], n
}

// isDuplicate reports whether duplicate detection will drop a routed message. Flow control must not
// refuse such a message, because the sender would conclude that the original was not accepted.
func (r *master) isDuplicate(s *outgoing) bool {
	if !s.logged() {
		return r.forwarded.has(s) || r.clientKeys.has(s)
	}
	stored, boxes, _ := r.unserved(s)
	return stored != nil && len(boxes) == 0 || r.hasStored(&s.producer)
}

// hasStored reports whether the store remembers a message with one of the keys of p.
func (r *master) hasStored(p *Producer) bool {
	if p.New {
		return false
	}
	keys := r.cfg.Store
	_, seen := keys.HasSequence(p.Name, p.Sequence)
	return seen && p.Sequence != 0 || p.ID != "" && keys.HasSentID(p.ID)
}

// Clients choose their own producer names and duplicate ids. The store therefore gets a digest that
// combines each name or id with the sending user. Otherwise one user could make the broker drop
// another user's message as a duplicate.

// A producerKey caches the stored form of the last producer name.
type producerKey struct {
	name, stored string
	earlier      bool // the store may also have the name without a user
}

// Sender returns the message.Wire.Sender for the messages whose IDs this connection's client chooses.
func (c *connBase) Sender() string {
	if p := c.principal.Load(); p != nil {
		return keyOfUser(p.user, "")[:senderLength]
	}
	return ""
}

const senderLength = 16

// separateByUser replaces p.Name and p.ID with digests that include the connection's user. If the
// store already has the message under a key without a user, the key is not replaced, so that the
// duplicate is still detected.
func (c *localConn) separateByUser(p *Producer) {
	sender := c.principal.Load()
	if sender == nil || p.Name == "" && p.ID == "" {
		return
	}
	keys := c.r.cfg.Store
	if p.ID != "" && !keys.HasSentID(p.ID) {
		p.ID = keyOfUser(sender.user, p.ID)
	}
	if p.Name == "" {
		return
	}
	last, seen := &c.pipe.producerKey, false
	if last.name != p.Name {
		*last = producerKey{name: p.Name, stored: keyOfUser(sender.user, p.Name), earlier: true}
	}
	if last.earlier {
		last.earlier, seen = keys.HasSequence(p.Name, p.Sequence)
	}
	if !seen {
		p.Name = last.stored
	}
}

// keyOfUser returns a digest of a user and a key. All guests count as one user, because they choose their names.
func keyOfUser(id *access.Identity, key string) string {
	user := ""
	if id.Proven() {
		user = id.User
	}
	return keyIn(user, key)
}

// keyIn returns a digest of a namespace and a key.
func keyIn(space, key string) string {
	text := binary.AppendUvarint(make([]byte, 0, 256), uint64(len(space)))
	sum := sha256.Sum256(append(append(text, space...), key...))
	var encoded [24]byte
	base64.RawURLEncoding.Encode(encoded[:], sum[:18])
	return string(encoded[:])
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
	return s.producer.forwardedKey()
}

func (p *Producer) forwardedKey() (k forwardedKey, ok bool) {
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
	if k, ok := s.producer.forwardedKey(); ok && s.onlyPublished() {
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
func (r *master) resent(s *outgoing) bool { return r.forwarded.resent(s) || r.clientKeys.resent(s) }
