// Package content describes the contents of an ActiveMQ store, in any format, and provides the
// decoders that the formats share. A Store holds only the file positions of messages. The messages
// themselves are read from the files one at a time.
package content

import (
	"cmp"
	"fmt"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A Store lists everything in one store that an import transfers.
type Store struct {
	Format string // such as "KahaDB"
	Dir    string

	Backlogs []*Backlog
	Jobs     []Job
	Branches []*Branch

	// Damage lists the unreadable file ranges that hold, or may hold, pending messages or
	// acknowledgements.
	Damage []Damage
	// Unproven names, possibly more than once, the places that may have more pending messages than the Store lists.
	Unproven []string
	// Revived lists the subscriptions that the log removes and the index still has. They are in use, unless the index is a slave's.
	Revived []Target
	// StaleLogs counts the deleted log files that a LevelDB index still tracks. Only a master drops them from its index.
	StaleLogs int
	// Warnings lists findings that do not make the import incomplete.
	Warnings []string
	// Lineage identifies the log of a LevelDB store. It is nil for other formats.
	Lineage *Lineage
	// Journals identifies each journal of a KahaDB, mKahaDB or scheduler store.
	Journals []*Lineage
	// OldSubscriptions means that a KahaDB has a subscription in the format before ActiveMQ 5.12, which lacks noLocal.
	OldSubscriptions bool

	Reader

	After uint64 // in a salvage, the last log entry that the cluster has too
}

// A Reader reads the messages of a store. It is not safe for concurrent use.
type Reader interface {
	// Read returns a message that the caller owns. For an unreadable message it returns a *Damage.
	Read(Ref) (*wire.Message, error)
	Close()
}

// A Ref locates a message. Only the store's Reader interprets Position and Part.
type Ref struct {
	Position     int64
	Part         int32
	Redeliveries int32
}

// A Target is a queue or a durable subscription.
type Target struct {
	Queue string // empty for a subscription

	Client, Name    string
	Topic, Selector string // Topic may have wildcards
	NoLocal         bool
}

func (t Target) String() string {
	if t.Queue != "" {
		return "queue://" + t.Queue
	}
	return fmt.Sprintf("topic://%s for %s of %s", t.Topic, t.Name, t.Client)
}

// A Backlog holds the pending messages of one queue or durable subscription, in order. It omits the
// messages that a prepared XA branch has acknowledged.
type Backlog struct {
	Target
	Messages []Ref
	Skipped  []Skipped // one element for each topic; Verify resolves them
	// IfPresent means that an import only protects the empty target from expiring, and does not create it.
	IfPresent bool
}

func (b *Backlog) size() int {
	n := len(b.Messages)
	for _, s := range b.Skipped {
		n += len(s.Messages) + len(s.BeforeGap)
	}
	return n
}

// Skipped lists the messages of one topic that ActiveMQ would not deliver to a subscription after a
// restart, although the store has no acknowledgement of them. The selector is not applied yet.
type Skipped struct {
	Messages []Ref
	// Relisted is the opposite case: Backlog.Messages lists them although the store has their acknowledgements.
	// LevelDB moves a subscription's position back when its consumer acknowledges an earlier message.
	Relisted []Ref

	// The other fields describe the gap that deleted log files have left.
	BeforeGap  []Ref // the gap may have had their acknowledgements
	Incomplete bool  // the gap had messages of the topic
}

// A Job is a scheduled message. Times are in milliseconds.
type Job struct {
	ID, Cron            string
	Next, Delay, Period int64
	Repeat              int32 // number of deliveries after the next delivery; -1 repeats forever
	Message             Ref

	// OnTime means that Next is a time of the cron entry. ActiveMQ adds the delay, or else the period, to the first one.
	OnTime bool
	Series []Job // the unfinished repetitions of earlier cron runs; ActiveMQ stores them as separate jobs instead
	// Due is the due time of a job of Quorate, or 0. If an operator has postponed the job, its series wait until then,
	// and earlier cron times are skipped.
	Due int64
}

// A Branch is a prepared XA transaction branch.
type Branch struct {
	ID          wire.XATransactionID
	Sends, Acks []Operation
}

func (b *Branch) String() string {
	return fmt.Sprintf("XA branch %d:%x:%x", b.ID.FormatID, b.ID.GlobalTransactionID, b.ID.BranchQualifier)
}

func (b *Branch) size() int { return len(b.Sends) + len(b.Acks) }

// An Operation is one send or one acknowledgement of an XA branch: a message and its queue or
// durable subscription.
type Operation struct {
	Target
	Message Ref
}

// Warn adds a warning.
func (s *Store) Warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// LeaveOut reports that the Store omits n messages of a place, which makes the import fail unless n is 0.
func (s *Store) LeaveOut(place string, n int, reason string) {
	if n != 0 {
		s.Warn("%s: %d messages are left out, because %s", place, n, reason)
		s.Unproven = append(s.Unproven, place)
	}
}

// Messages counts the pending messages, the scheduled messages and the messages of prepared branches.
func (s *Store) Messages() int {
	n := len(s.Jobs)
	for _, b := range s.Backlogs {
		n += len(b.Messages)
	}
	for _, b := range s.Branches {
		n += b.size()
	}
	return n
}

// Normalize sorts the backlogs and the branches, and merges backlogs that have the same target.
// Such backlogs exist because ActiveMQ stores a wildcard subscription once for each topic. Their
// messages are interleaved in the order of their file positions.
func (s *Store) Normalize() {
	byTarget := map[Target][]*Backlog{}
	for _, b := range s.Backlogs {
		byTarget[b.Target] = append(byTarget[b.Target], b)
	}
	s.Backlogs = s.Backlogs[:0]
	for _, parts := range byTarget {
		s.Backlogs = append(s.Backlogs, join(parts))
	}
	slices.SortFunc(s.Backlogs, func(a, b *Backlog) int { return cmp.Compare(a.String(), b.String()) })
	slices.SortFunc(s.Branches, func(a, b *Branch) int { return cmp.Compare(a.String(), b.String()) })
}

// join merges backlogs and keeps the order within each.
func join(parts []*Backlog) *Backlog {
	if len(parts) == 1 {
		return parts[0]
	}
	left, right := join(parts[:len(parts)/2]), join(parts[len(parts)/2:])
	a, b := left.Messages, right.Messages
	all := make([]Ref, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if b[0].Position < a[0].Position {
			a, b = b, a
		}
		all, a = append(all, a[0]), a[1:]
	}
	return &Backlog{Target: left.Target, Messages: append(append(all, a...), b...), Skipped: slices.Concat(left.Skipped, right.Skipped)}
}
