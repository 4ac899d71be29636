package broker

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/feature"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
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
	stored, bridges := r.otherRoute(s)
	return stored != nil && len(bridges) == 0 || r.hasStored(&s.producer)
}

// hasStored reports whether the store remembers a message with one of the keys of p.
func (r *master) hasStored(p *Producer) bool {
	keys, ok := r.cfg.Store.(sentKeys)
	if !ok || p.New {
		return false
	}
	_, seen := keys.HasSequence(p.Name, p.Sequence)
	return seen && p.Sequence != 0 || p.ID != "" && keys.HasSentID(p.ID)
}

// Clients choose their own producer names and duplicate ids. The store therefore gets a digest that
// combines each name or id with the sending user. Otherwise one user could make the broker drop
// another user's message as a duplicate.

// sentKeys is the part of a Store that looks up duplicate detection keys.
type sentKeys interface {
	HasSequence(producer string, sequence uint64) (known, seen bool)
	HasSentID(id string) bool
}

var _ sentKeys = (*store.Store)(nil)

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

// separate keeps the keys of p apart from those of other users, at this broker and behind its bridges.
// shared is nil unless the message is forwarded and has a key.
func (c *localConn) separate(p *Producer, m *message.Message) (signed *message.Message, shared *sharedKeys) {
	first := p.cutFirstDestination(m.Destination)
	if !p.Forwarded {
		c.separateByUser(p)
		return m, nil
	}
	keys, w := c.sharedKeysOf(*p, m, first), wireOf(m)
	stored := c.r.storedBefore(keys.common) || c.r.hasStored(&keys.plain)
	again := stored
	if k, ok := keys.common.forwardedKey(); ok {
		keys.digest, shared = k, keys
		again = !c.r.commonKeys.add(k) || stored
	}

	// A master of 0.3 needs its own keys to detect a resend. A message without the flag is no resend.
	*p = keys.after(c.r, furtherHops(m))
	otherMessage := again && !w.Resent
	if *p != keys.plain && !c.r.supports(feature.SenderKeys) && !otherMessage && !c.r.hasStored(p) {
		*p = keys.plain
	}

	if keys.own != "" || stored {
		w.Sender, w.Resent = keys.claimed+keys.own, w.Resent || stored
		m = withWire(m, w)
	}
	return m, shared
}

// sharedKeys relates a forwarded message to the copies that take other routes.
type sharedKeys struct {
	common  Producer     // the keys that all copies have in common
	digest  forwardedKey // of common
	plain   Producer     // the keys of release 0.3, which omit the sender and the hops
	claimed string       // the Sender in the message
	own     string       // the Sender of the connection, or "" if its user may remove the messages anyway
}

// sharedKeysOf returns the keys of a forwarded message whose destination before any move was first.
// Any client can claim to be a bridge, so a claimed Sender is extended with the client's own, unless
// the client may remove the messages anyway. A second hop with the same login changes nothing.
func (c *localConn) sharedKeysOf(p Producer, m *message.Message, first message.Destination) *sharedKeys {
	k := &sharedKeys{common: p, plain: p, claimed: wireOf(m).Sender}
	if c.principal.Load() == nil || c.mayDiscard(m.Destination) && c.mayDiscard(first) {
		return k
	}
	k.own = c.Sender()
	if k.claimed = strings.TrimSuffix(k.claimed, k.own); len(k.claimed) > senderLength {
		k.claimed = keyIn("", k.claimed)[:senderLength]
	}
	c.separateByUser(&k.plain)
	return k
}

// after returns the keys of the same sender's copy with that result of furtherHops.
func (k *sharedKeys) after(r *master, hops int) Producer {
	switch {
	case hops > 0:
		return k.common.variant(k.own + "\x00" + k.claimed + "\x00" + strconv.Itoa(hops))
	case k.claimed != "" || k.own != "" && !r.hasStored(&k.plain):
		return k.common.variant(k.own + "\x00" + k.claimed)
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

// maxMergedHops limits the search of otherRoute. A copy that it misses is delivered with the redelivered flag.
const maxMergedHops = 16

// mergeRoutes hides an admitted topic message from the subscribers that have a copy from another route.
func (r *master) mergeRoutes(s *outgoing) {
	if stored, bridges := r.otherRoute(s); len(bridges) > 0 {
		s.boxes, s.stored, s.topics = bridges, len(bridges), nil
	} else if stored != nil {
		s.producer = *stored // the store drops the message
	}
}

// otherRoute returns the keys of a stored copy of a forwarded topic message, or nil. If that copy has made more
// hops, bridges may have skipped it because of their TTL, so otherRoute also returns their subscriptions.
func (r *master) otherRoute(s *outgoing) (stored *Producer, bridges []*mailbox) {
	if s.shared == nil || !s.msg.Destination.Kind.IsTopic() || !wireOf(s.msg).Resent {
		return nil, nil
	}
	for hops := range maxMergedHops {
		if other := s.shared.after(r, hops); r.hasStored(&other) {
			if hops > furtherHops(s.msg) {
				bridges = slices.DeleteFunc(slices.Clone(s.boxes[:s.stored]), func(b *mailbox) bool {
					return b.durable == nil || !strings.HasPrefix(b.durable.Name, bridgePrefix)
				})
			}
			return new(other), bridges
		}
	}
	return nil, nil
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
func (p Producer) variant(sender string) Producer {
	for _, key := range []*string{&p.Name, &p.ID} {
		if *key != "" {
			*key = store.Variant(family(*key), keyIn(sender, *key))
		}
	}
	return p
}

// family returns the part that all variants of a key share.
func family(key string) string {
	if key == "" {
		return ""
	}
	return keyIn("", key)[:senderLength]
}

// storedBefore reports whether the store has the unseparated keys of a forwarded message from any sender.
func (r *master) storedBefore(p Producer) bool {
	if r.hasStored(&p) {
		return true
	}
	keys, ok := r.cfg.Store.(variantKeys)
	return ok && keys.HasVariant(family(p.Name), p.Sequence, family(p.ID))
}

// variantKeys is the part of a Store that finds the keys of all senders.
type variantKeys interface {
	HasVariant(producer string, sequence uint64, id string) bool
}

var _ variantKeys = (*store.Store)(nil)

// separateByUser replaces p.Name and p.ID with digests that include the connection's user. If an
// earlier version has already stored the message under the plain key, the key is not replaced, so
// that the duplicate is still detected after an upgrade.
func (c *localConn) separateByUser(p *Producer) {
	sender := c.principal.Load()
	if sender == nil || p.Name == "" && p.ID == "" {
		return
	}
	keys, _ := c.r.cfg.Store.(sentKeys)
	if p.ID != "" && (keys == nil || !keys.HasSentID(p.ID)) {
		p.ID = keyOfUser(sender.user, p.ID)
	}
	if p.Name == "" {
		return
	}
	last, seen := &c.pipe.producerKey, false
	if last.name != p.Name {
		*last = producerKey{name: p.Name, stored: keyOfUser(sender.user, p.Name), earlier: keys != nil}
	}
	if last.earlier {
		last.earlier, seen = keys.HasSequence(p.Name, p.Sequence)
	}
	if !seen {
		p.Name = last.stored
	}
}

// MovedFrom returns p for a forwarded message whose Name includes d, the destination that the
// message had before a move. The user then needs the permission of Producer.Forwarded for d too.
func (p Producer) MovedFrom(d message.Destination) Producer {
	p.Name = "\x00" + d.String() + "\x00" + p.Name // in Name, because the relay format of edges is fixed
	return p
}

// cutFirstDestination reverses MovedFrom. It returns to for a message that has not moved.
func (p *Producer) cutFirstDestination(to message.Destination) message.Destination {
	if rest, moved := strings.CutPrefix(p.Name, "\x00"); moved && p.Forwarded {
		text, name, _ := strings.Cut(rest, "\x00")
		if d, err := message.ParseDestination(text); err == nil && name != "" {
			p.Name = name
			return d
		}
	}
	return to
}

// mayDiscard reports whether the user has a permission to remove the messages of a destination.
// Only such users share the duplicate detection keys of forwarded messages: any client can claim to
// be a bridge, and a shared key lets it suppress the messages of other users.
func (c *localConn) mayDiscard(d message.Destination) bool {
	now, last := permit{c.principal.Load(), d}, &c.pipe.discardPermit
	if last.permit != now {
		allowed := c.mayAll(access.Delete, d) == nil || !d.Kind.IsTopic() && !d.Composite() && c.mayAll(access.Read, d) == nil
		*last = discardPermit{now, allowed}
	}
	return last.allowed
}

// A discardPermit caches the last result of mayDiscard.
type discardPermit struct {
	permit
	allowed bool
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
	known map[forwardedKey]bool // in commonKeys, true if a copy was admitted
	order []forwardedKey        // oldest first
}

// A forwardedKey is a digest of a Producer.
type forwardedKey [16]byte

const maxForwardedKeys = 1 << 16

// resent records a message that needs no log entry, and reports whether a bridge has sent it before.
// It ignores a message without a queue or durable subscription, because a bridge repeats topic
// messages on purpose for each retroactive subscriber.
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

func (s *outgoing) forwardedKey() (k forwardedKey, ok bool) {
	if len(s.boxes) == 0 {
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
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.known[k]; ok {
		return false
	}
	if f.known == nil {
		f.known = map[forwardedKey]bool{}
	}
	if f.known[k], f.order = false, append(f.order, k); len(f.order) > maxForwardedKeys {
		delete(f.known, f.order[0])
		f.order = f.order[1:]
	}
	return true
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

// commonKeys holds the unseparated keys of forwarded messages, including those that are not logged, or not
// yet. A message with a known key is an imitation or has taken a second route, so it may be flagged but
// not dropped.
type commonKeys struct {
	forwardedKeys
	sending map[forwardedKey]chan struct{} // the copy that was admitted last; closed when its send has ended
}

// sequence flags each admitted copy after the first, and makes it wait for the previous copy. It returns the
// callback for the send. A copy waits only for the log, because flow control could block the other copy for ever.
// ctx belongs to the master, because an admitted message is published even if its connection has closed.
func (f *commonKeys) sequence(ctx context.Context, s *outgoing, done func(error)) func(error) {
	k, ended := s.shared.digest, make(chan struct{})
	f.mu.Lock()
	again, known := f.known[k]
	if known {
		f.known[k] = true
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
	if again || !known || previous != nil {
		w := wireOf(s.msg)
		w.Resent = true
		s.msg = withWire(s.msg, w)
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
