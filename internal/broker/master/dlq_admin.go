package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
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
	BySimilarCause Grouping = "similar"     // the causes are equal, apart from words that contain a digit and are no status code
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
// counts and ids. It replaces each word that contains a digit with "#", except for a status code. It also drops the long list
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
		case digit && !isStatusCode(cause[:at], cause[at:end], cause[end:]):
			b.WriteByte('#')
		default:
			b.WriteString(cause[at:end])
		}
		at = end
	}
	return b.String()
}

// statusLabels are the texts after which a number names a kind of failure.
var statusLabels = []string{"http", "status", "status code", "statuscode", "response code", "error code", "errorcode", "exit code", "errno", "sqlstate"}

// isStatusCode reports whether a word of a cause is a code such as the 503 in "HTTP 503" and "503 Service Unavailable".
func isStatusCode(before, word, after string) bool {
	const longest, separators = len("ORA-00942"), " :=[(\"'"
	if len(word) > longest {
		return false
	}
	if n, err := strconv.Atoi(word); err == nil {
		if phrase := http.StatusText(n); phrase != "" && strings.HasPrefix(strings.TrimLeft(after, separators), phrase) {
			return true
		}
	}
	before = strings.TrimRight(before, separators)
	return strings.HasPrefix(word, "ORA-") || slices.ContainsFunc(statusLabels, func(label string) bool {
		return strings.EqualFold(before[max(len(before)-len(label), 0):], label)
	})
}

// isWordByte includes the hyphen, so that a UUID is one word.
func isWordByte(c byte) bool {
	lower, upper := 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z'
	letter := lower || upper
	return letter || isASCIIDigit(c) || c == '-'
}

func isASCIIDigit(c byte) bool { return '0' <= c && c <= '9' }
