package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

const (
	maxGroupsPerScan = 4096 // a scan returns early when it has found this many groups
	maxGroupText     = 1000 // bytes of a cause or a name in a DeadLetterGroup
	groupDigestSize  = 16   // bytes
)

// A Grouping says which dead letters form one group. The dead letters of a group always have the
// same original destination and durable subscription.
type Grouping string

// The groupings.
const (
	BySimilarCause Grouping = "similar"     // the causes are equal, apart from words that contain a digit
	ByExactCause   Grouping = "exact"       // the causes are equal
	ByDestination  Grouping = "destination" // the cause is ignored
)

// A DeadLetterGroup describes dead letters of one queue that have the same origin and cause. Long
// texts are cut.
type DeadLetterGroup struct {
	// ID selects the group in a Selection. It is a digest of the uncut origin and cause, so it is
	// valid on every node, and the broker keeps no state for a group.
	ID           string
	Original     string // such as "queue://orders"; empty if the messages are not dead letters
	Subscription string // the durable subscription, as "CLIENT:NAME"; usually empty
	Cause        string // empty for ByDestination
	Example      string // the cause of the first message
	Retryable    bool   // the original destination is known and not temporary
	Messages     int
	First        Place     // position of the first message
	Oldest       time.Time // the earliest send time; zero if no message has a timestamp
	Newest       time.Time
}

// A GroupQuery is a query for the groups of a dead letter queue.
type GroupQuery struct {
	By    Grouping // empty means BySimilarCause
	Only  string   // the ID of the only group to count, which also determines By; empty: all groups
	After Place    // GroupScan.Next of the previous scan
	UpTo  Place    // GroupScan.UpTo of the first scan; empty: the current end of the queue
	First bool     // end the scan when it has found a message, even if that takes long
}

// A GroupScan holds the groups in one section of a queue.
type GroupScan struct {
	Groups  []DeadLetterGroup // the largest group comes first
	Scanned int               // messages in the section
	Next    Place             // the start of the next section; empty at the end of the queue
	UpTo    Place             // later messages were not counted; for Selection.UpTo
}

// DeadLetterGroups groups the messages in one section of a queue. The section ends after about a
// second, or when it has maxGroupsPerScan groups. The scan reads no bodies.
func (b *Broker) DeadLetterGroups(ctx context.Context, name string, q GroupQuery) (GroupScan, error) {
	const op = "group dead letters"
	by, only, err := q.parse(op)
	if err != nil {
		return GroupScan{}, err
	}
	scan, groups := GroupScan{Next: q.After, UpTo: q.UpTo}, map[groupDigest]*DeadLetterGroup{}
	for began := time.Now(); ; {
		page, err := b.Browse(ctx, name, Question{After: scan.Next, Most: countPage, Bare: true})
		if err != nil {
			return GroupScan{}, err
		}
		scan.Next, scan.UpTo = page.Next, cmp.Or(scan.UpTo, page.UpTo)
		mark, err := scan.UpTo.parse(op)
		if err != nil {
			return GroupScan{}, err
		}
		for i := range page.Messages {
			seen := &page.Messages[i]
			if seen.at.Since(mark) {
				continue
			}
			scan.Scanned++
			key := by.keyOf(seen.Message)
			digest := key.digest()
			if q.Only != "" && digest != only {
				continue
			}
			if groups[digest] == nil {
				groups[digest] = key.newGroup(by, seen)
			}
			groups[digest].add(seen.Message)
		}
		if scan.Next == "" || q.endsSection(len(groups), began) {
			break
		}
	}
	for _, g := range groups {
		scan.Groups = append(scan.Groups, *g)
	}
	slices.SortFunc(scan.Groups, func(a, b DeadLetterGroup) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.ID, b.ID))
	})
	return scan, nil
}

// endsSection reports whether a scan that has found the given number of groups must return.
func (q *GroupQuery) endsSection(groups int, began time.Time) bool {
	if q.First {
		return groups > 0
	}
	return groups >= maxGroupsPerScan || time.Since(began) >= countTime
}

func (q *GroupQuery) parse(op string) (by Grouping, only groupDigest, err error) {
	if q.Only != "" {
		return parseGroupID(op, q.Only)
	}
	if by = cmp.Or(q.By, BySimilarCause); !by.valid() {
		err = broker.Errorf(broker.KindInvalidArgument, op, "%.100q is not a grouping: use %s, %s or %s", by, BySimilarCause, ByExactCause, ByDestination)
	}
	return by, only, err
}

func (by Grouping) valid() bool {
	return by == BySimilarCause || by == ByExactCause || by == ByDestination
}

type groupDigest [groupDigestSize]byte

// parseGroupID splits an ID of the form GROUPING-DIGEST.
func parseGroupID(op, id string) (by Grouping, digest groupDigest, err error) {
	name, text, _ := strings.Cut(id, "-")
	raw, err := hex.DecodeString(text)
	if by = Grouping(name); err != nil || len(raw) != len(digest) || !by.valid() {
		return by, digest, broker.Errorf(broker.KindInvalidArgument, op, "%.100q is not the id of a dead letter group: use an id from the list of groups", id)
	}
	return by, groupDigest(raw), nil
}

// groupMatcher returns the predicate of Selection.DeadLetterGroup.
func groupMatcher(op, id string) (func(*queue.Entry) bool, error) {
	if id == "" {
		return func(*queue.Entry) bool { return true }, nil
	}
	by, digest, err := parseGroupID(op, id)
	return func(e *queue.Entry) bool { return by.keyOf(e.Value.(*message.Message)).digest() == digest }, err
}

// A deadLetterKey has the fields that define a group of messages. All messages that are not dead letters
// have the zero key.
type deadLetterKey struct {
	dead                bool
	original            message.Destination
	subscription, cause string
}

func (by Grouping) keyOf(m *message.Message) deadLetterKey {
	if !hasFailed(m) {
		return deadLetterKey{}
	}
	key := deadLetterKey{dead: true, original: m.Original, subscription: textProperty(m, propSubscription)}
	switch by {
	case BySimilarCause:
		key.cause = causePattern(textProperty(m, propCause))
	case ByExactCause:
		key.cause = textProperty(m, propCause)
	}
	return key
}

// textProperty returns a property as text. A client may have set it with any type.
func textProperty(m *message.Message, name string) string {
	switch v, _ := m.Property(name); v := v.(type) {
	case nil:
		return ""
	case string:
		return v
	default:
		return fmt.Sprint(v)
	}
}

func (k deadLetterKey) digest() groupDigest {
	b := append(make([]byte, 0, 512), byte(k.original.Kind), 0)
	if k.dead {
		b[1] = 1
	}
	for _, text := range [...]string{k.original.Name, k.subscription, k.cause} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	sum := sha256.Sum256(b)
	return groupDigest(sum[:groupDigestSize])
}

func (k deadLetterKey) newGroup(by Grouping, first *Seen) *DeadLetterGroup {
	digest := k.digest()
	g := &DeadLetterGroup{
		ID: string(by) + "-" + hex.EncodeToString(digest[:]), First: first.Place, Retryable: retryable(first.Message),
		Cause: groupText(k.cause), Example: groupText(textProperty(first.Message, propCause)),
	}
	if !k.original.IsZero() {
		g.Original = groupText(k.original.String())
	}
	if k.subscription != "" {
		s := subscriberOf(k.subscription)
		g.Subscription = groupText(s.client + ":" + s.name)
	}
	return g
}

// groupText returns a copy of at most maxGroupText bytes, so that a group does not keep a message
// in memory.
func groupText(text string) string {
	if len(text) > maxGroupText {
		return strings.ToValidUTF8(text[:maxGroupText], "") + "…"
	}
	return strings.Clone(text)
}

func (g *DeadLetterGroup) add(m *message.Message) {
	g.Messages++
	if m.Timestamp <= 0 || m.Timestamp > lastTimestamp {
		return
	}
	sent := time.UnixMilli(m.Timestamp)
	if g.Oldest.IsZero() || sent.Before(g.Oldest) {
		g.Oldest = sent
	}
	if sent.After(g.Newest) {
		g.Newest = sent
	}
}

// lastTimestamp is a time late in the year 9999. A client can set a later timestamp, which JSON
// cannot represent.
const lastTimestamp = 253_400_000_000_000

// causePattern removes the parts of a cause that differ from message to message, such as times,
// counts and ids. It replaces each word that contains a digit with "#". It also drops the long list
// of settings that ActiveMQ's Java client puts before the application's exception.
func causePattern(cause string) string {
	const policy = "RedeliveryPolicy {"
	if before, rest, ok := strings.Cut(cause, policy); ok {
		if _, after, closed := strings.Cut(rest, "}"); closed {
			cause = before + policy + "…}" + after
		}
	}
	var b strings.Builder
	b.Grow(len(cause))
	for at := 0; at < len(cause); {
		end, digit := at, false
		for ; end < len(cause) && isWordByte(cause[end]); end++ {
			digit = digit || isASCIIDigit(cause[end])
		}
		switch {
		case end == at:
			b.WriteByte(cause[at])
			end++
		case digit:
			b.WriteByte('#')
		default:
			b.WriteString(cause[at:end])
		}
		at = end
	}
	return b.String()
}

// isWordByte includes the hyphen, so that a UUID is one word.
func isWordByte(c byte) bool {
	lower, upper := 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z'
	letter := lower || upper
	return letter || isASCIIDigit(c) || c == '-'
}

func isASCIIDigit(c byte) bool { return '0' <= c && c <= '9' }

// canRetry reports whether a dead letter may be sent to its original queue or topic. A topic needs
// a durable subscription that would store it. The dead letter of a durable subscription returns
// only to that subscription, because the topic's other subscribers have their own copies.
func (dl *deadLetterRouter) canRetry(m *message.Message) bool {
	if _, named := m.Property(propSubscription); named {
		return false // even if the origin is a queue: a reload may have removed the rule that led to the topic
	}
	if !m.Original.Kind.IsTopic() {
		return true
	}
	letter := withoutDeadLetterFields(m)
	return slices.ContainsFunc(dl.master.registry.durablesOf(m.Original.Name), func(b *mailbox) bool { return b.accepts(letter, nil) })
}

// isTarget reports whether d holds messages itself, unlike a list or a queue that only forwards.
// A stored dead letter can name those as its origin, if it was a scheduled message that could not be routed.
func (dl *deadLetterRouter) isTarget(d message.Destination) bool {
	rt, err := dl.master.router.plannedRoute(d)
	diverted := slices.ContainsFunc(dl.master.rules().Virtual.Composites, func(c policy.Composite) bool { // not only a part of a wildcard
		return c.ForwardOnly && c.Covers(d) && wildcard.Includes(c.Destination.Name, d.Name)
	})
	keeps := func(l leg) bool { return l.to == d && !(l.keepsNothing && diverted) }
	return !d.Composite() && (err != nil || slices.ContainsFunc(rt.legs, keeps))
}

// hasFailed is isDeadLetter for an operator's retry. ActiveMQ records no cause after a STOMP NACK.
func hasFailed(m *message.Message) bool {
	_, stamped := m.Property(propExpiration)
	return isDeadLetter(m) || stamped && !m.Original.IsZero()
}

// retryable reports whether a message is a dead letter whose original destination is known and not
// temporary.
func retryable(m *message.Message) bool {
	return hasFailed(m) && !m.Original.IsZero() && !broker.OnlyTemporary(m.Original)
}

// checkVerified refuses to retry a client's dead letter to one of several recipients. The others already have a real
// dead letter, but lack a forged one.
func checkVerified(op string, m *message.Message, several bool) error {
	if _, unverified := m.Property(propUnverified); !unverified || !several {
		return nil
	}
	return broker.Errorf(broker.KindInvalidArgument, op, "a client or bridge without write permission on Quorate.Migration has sent this dead letter, "+
		"so the other recipients of %s may or may not have it: a move sends it to all of them", m.Original)
}

// withFailedAt marks a topic's dead letter that arrives from the broker from. A retry here would miss the subscriber
// that has failed, and could reach another one with the same name.
func withFailedAt(m *message.Message, from string) *message.Message {
	if m.Original.Kind != message.Topic || !hasFailed(m) || textProperty(m, propFailedAt) != "" {
		return m
	}
	return m.With(propFailedAt, from)
}

// checkFailedHere refuses to retry a dead letter that withFailedAt has marked with another broker.
func (dl *deadLetterRouter) checkFailedHere(op string, m *message.Message) error {
	if at := textProperty(m, propFailedAt); at != "" && at != dl.master.cfg.Name {
		return broker.Errorf(broker.KindInvalidDestination, op, "the dead letter of %s belongs to a subscriber at the broker %q: "+
			"copy it to that topic for all subscribers, or add --force if that subscriber is here now", m.Original, broker.Clip(at))
	}
	return nil
}

// withoutDeadLetterFields returns a dead letter as it was before it was dead-lettered, but
// persistent and without an expiration.
func withoutDeadLetterFields(m *message.Message) *message.Message {
	m = withoutReached(m)
	c := *m
	c.Properties = nil
	for _, p := range m.Properties {
		if !describesFailure(p) && !describesOrigin(p) {
			c.Properties = append(c.Properties, p)
		}
	}
	c.Destination, c.Original, c.Expiration, c.Persistent = m.Original, originalTopic(m), 0, true
	if _, named := m.Property(propSubscription); named {
		c.Original = message.Destination{}
	}
	return &c
}

// originalTopic returns the topic in propTopic, or the zero Destination.
func originalTopic(m *message.Message) message.Destination {
	if name := textProperty(m, propTopic); name != "" {
		return message.Destination{Kind: message.Topic, Name: name}
	}
	return message.Destination{}
}

// onlyTopics reports whether d is a topic, or a list of topics without needless prefixes or empty parts.
func onlyTopics(d message.Destination) bool {
	all, err := d.Split()
	return err == nil && len(all) == strings.Count(d.Name, ",")+1 && d == message.Topics(d.TopicNames())
}

// isOriginOf reports whether a dead letter may return to the durable subscription. Any sender can name a subscription,
// but needs the permission for each part of the original destination and of propTopic.
func (b *mailbox) isOriginOf(letter *message.Message) bool {
	if onlyTopics(letter.Original) && b.subscribesToAny(letter.Original) {
		return true
	}
	return originalTopic(letter) == b.dest && onlyTopics(b.dest)
}

// subscriptionNamed returns the durable subscription from which a message was dead-lettered. It
// returns nil if the message names none, or if the subscription no longer exists or is not confirmed yet. The
// subscription of a bridge can have a successor.
func (reg *registry) subscriptionNamed(m *message.Message) *mailbox {
	v, _ := m.Property(propSubscription)
	name, ok := v.(string)
	if !ok {
		return nil
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	b := reg.subs[subscriberOf(name)]
	if b == nil {
		b = reg.bridgeSuccessor(subscriberOf(name), m)
	}
	if b == nil || !b.isOriginOf(m) || exceedsTTL(pathOf(m), b.namedTTL()) {
		return nil
	}
	if slices.Contains(reg.backfilling, b) {
		return nil
	}
	if !b.admitRetry() {
		return nil
	}
	return b
}
