package master

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Replay sends consumed messages again. BeginReplay counts them and records the replay in the store. The operator's
// program then calls ContinueReplay until the replay is done, and EndReplay when it has reported the result.
// The record has the JSON form of this type, so its fields keep their names.
type Replay struct {
	ID    string
	User  string // has begun or last resumed the replay
	Began time.Time
	ReplayRequest

	Total    int           // the messages to send
	Repeats  int           // further messages, which are left out; see isRepeat
	Expected refusalCounts // further messages, which the source did not accept at the beginning
	Creates  string        // the target queues that did not exist at the beginning, or ""
	Volatile string        // see volatileSource
	Oldest   wal.Index     // the first log entry that the replay reads
	Filtered string        // replaces the filter when the replay is done; see filterDigest
	ReplayProgress

	Resumed bool `json:"-"` // BeginReplay has found the replay unfinished
	Waiting bool `json:"-"` // flow control has let no message of this step pass

	newNumbers string // the replayNumbers that changeReplays is to log
}

// A ReplayRequest selects the messages of a replay and their target. See history.Query for its first fields.
type ReplayRequest struct {
	Queue, Client, Subscription              string
	Wildcard                                 bool // Queue is a pattern; BeginReplay sets it
	From, Until                              time.Time
	MessageID, CorrelationID, Selector, Text string // see Filter

	To       message.Destination // if zero, only the queue or subscription itself gets the messages
	NewIDs   bool                // the copies get new message ids
	SkipGaps bool
	Label    string // the period as the operator wrote it; "90m" means another time when the command is repeated
}

// ReplayProgress is the part of a Replay that its steps change.
type ReplayProgress struct {
	After    history.Cursor
	Number   uint64 // the sequence number of After in duplicate detection, until the replay has replayNumbers
	Sent     int
	Unrouted int // messages that no routing rule of the target has selected
	Refused  refusalCounts
	Gaps     []string // the first maxReplayGaps
	Done     bool
	Moved    time.Time
}

// refusalCounts counts the messages that a source has not accepted.
type refusalCounts map[Refusal]int

func (r *refusalCounts) add(why Refusal) { put((*map[Refusal]int)(r), why, (*r)[why]+1) }

func (r refusalCounts) sum() (n int) {
	for _, count := range r {
		n += count
	}
	return n
}

// IfUnfinished says what BeginReplay does with an unfinished replay that has the same source, filters and target.
type IfUnfinished uint8

// The choices.
const (
	ResumeSame IfUnfinished = iota // resume it if it has the same period, and fail otherwise
	Resume                         // resume it, and fail if there is none
	Restart                        // abandon it
)

const (
	replayOp      = "replay"
	maxReplayGaps = 10
)

// Source names the queue or subscription.
func (q *ReplayRequest) Source() string {
	if q.Queue != "" {
		return asQueue(q.Queue).String()
	}
	return fmt.Sprintf("subscription %q of client %q", q.Subscription, q.Client)
}

// Target names the recipient of the messages.
func (q *ReplayRequest) Target() string {
	if q.To.IsZero() {
		return q.Source()
	}
	return q.To.String()
}

// Period returns the times between which the messages were consumed. The end is exclusive.
func (r *Replay) Period() (from, until time.Time) {
	if end := r.Began.Add(time.Millisecond); r.Until.IsZero() || r.Until.After(end) {
		return r.From, end
	}
	return r.From, r.Until
}

// Omissions returns the number of messages that the source does not accept, and sentences about all that the replay
// leaves out apart from its gaps. Until the replay is done, they are what it has expected at its beginning.
func (r *Replay) Omissions() (refused int, sentences []string) {
	counts := r.Expected
	if r.Done && r.Total > 0 {
		counts = r.Refused
	}
	for _, why := range slices.Sorted(maps.Keys(counts)) {
		sentences = append(sentences, fmt.Sprintf("It leaves out %d of the messages, because %s.", counts[why], refusalReasons[why]))
	}
	if r.Volatile != "" {
		sentences = append(sentences, fmt.Sprintf("Consumers of %s have also taken non-persistent messages in or around the period, which the history does not keep.", r.Volatile))
	}
	return counts.sum(), sentences
}

// input returns the log entries that the replay reads.
func (r *Replay) input() history.Range { return history.Range{First: r.Oldest, Last: r.After.Through} }

// Filter returns the fields that select messages by their content.
func (q *ReplayRequest) Filter() Filter {
	return Filter{ID: q.MessageID, CorrelationID: q.CorrelationID, Selector: q.Selector, Text: q.Text}
}

func (q *ReplayRequest) query() history.Query {
	all := history.Query{Queue: q.Queue, Client: q.Client, Subscription: q.Subscription, From: q.From, Until: q.Until,
		ID: q.MessageID, CorrelationID: q.CorrelationID, Selector: q.Selector, Text: q.Text}
	if q.Wildcard {
		all.Queue, all.Pattern = "", asQueue(q.Queue)
	}
	return all
}

// filterDigest lets a repeated request recognize a replay that is done. The filter itself may be personal data.
func (r *Replay) filterDigest(f Filter) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %q", r.ID, f)))
}

func (r *Replay) forgetFilter() {
	if f := r.Filter(); f != (Filter{}) {
		r.Filtered = r.filterDigest(f)
		r.MessageID, r.CorrelationID, r.Selector, r.Text = "", "", "", ""
	}
}

// resembles reports whether a request would send the same message to the same target if the periods overlapped.
func (r *Replay) resembles(q *ReplayRequest) bool {
	switch {
	case r.Source() != q.Source() || r.Target() != q.Target():
		return false
	case r.Filtered != "":
		return r.Filtered == r.filterDigest(q.Filter())
	}
	return r.Filter() == q.Filter()
}

func (q *ReplayRequest) hasPeriodOf(o *ReplayRequest) bool {
	if q.Label != "" && q.Label == o.Label {
		return true
	}
	return q.From.Equal(o.From) && q.Until.Equal(o.Until)
}

func (p *ReplayProgress) noteGap(g *history.Gap) {
	if text := g.String(); len(p.Gaps) < maxReplayGaps && !slices.Contains(p.Gaps, text) {
		p.Gaps = append(p.Gaps, text)
	}
}

func gapError(gaps ...string) error {
	return broker.Errorf(broker.KindInUse, replayOp, "%s Choose another period, or add --skip-gaps (skipGaps in the API) to send the other messages", strings.Join(gaps, " "))
}

// BeginReplay returns a new or resumed replay, and sends nothing. A dry run returns it with ErrDryRun, also if it has gaps.
func (s *Scope) BeginReplay(ctx context.Context, q ReplayRequest, unfinished IfUnfinished) (Replay, error) {
	ms := s.b.current()
	if ms == nil {
		return Replay{}, broker.NotServing()
	}
	q.Wildcard = s.IsQueuePattern(q.Queue)
	if err := s.mayReplay(ms, &q); err != nil {
		return Replay{}, err
	}
	all, err := ms.loadReplays()
	if err != nil {
		return Replay{}, err
	}
	earlier := all.resembling(&q)
	switch {
	case earlier == nil && unfinished == Resume:
		return Replay{}, broker.Errorf(broker.KindNotFound, replayOp, "no replay from %s to %s with these filters is unfinished", q.Source(), q.Target())
	case earlier == nil:
		return s.beginReplay(ctx, ms, &q, "")
	case unfinished == Restart:
		return s.beginReplay(ctx, ms, &q, earlier.ID)
	case earlier.NewIDs != q.NewIDs && (q.NewIDs || unfinished != Resume):
		return Replay{}, broker.Errorf(broker.KindInUse, replayOp, "an unfinished replay has sent %d of %d messages with newIds=%t: "+
			"continue it with the same choice of --new-ids, or abandon it with --restart (the field unfinished in the API)", earlier.Sent, earlier.Total, earlier.NewIDs)
	case unfinished == Resume || earlier.hasPeriodOf(&q):
		return ms.resumeReplay(ctx, earlier, q.SkipGaps)
	}
	from, until := earlier.Period()
	return Replay{}, broker.Errorf(broker.KindInUse, replayOp, "a replay of another period, from %s to %s, is unfinished and has sent %d of %d messages: "+
		"continue it with --resume, or abandon it with --restart (the field unfinished in the API)", from.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339), earlier.Sent, earlier.Total)
}

// beginReplay plans a replay, and records it in place of the one with the id abandoned, which may be empty.
func (s *Scope) beginReplay(ctx context.Context, ms *master, q *ReplayRequest, abandoned string) (Replay, error) {
	if err := ms.checkReplayLevel(q); err != nil {
		return Replay{}, err
	}
	now := time.UnixMilli(ms.now())
	r := Replay{ID: rand.Text()[:16], User: userOf(ctx), Began: now, ReplayRequest: *q, Moved: now}
	switch err := s.planReplay(ctx, ms, &r); {
	case err != nil:
		return Replay{}, err
	case ReviewOf(ctx).DryRun:
		return r, ErrDryRun
	case len(r.Gaps) > 0 && !r.SkipGaps:
		return r, gapError(r.Gaps...)
	}
	return r, ms.changeReplays(ctx, func(all *replayList) error {
		if all.remove(abandoned); all.resembling(q) != nil {
			return broker.Errorf(broker.KindInUse, replayOp, "another request has just begun a replay from %s to %s", q.Source(), q.Target())
		}
		if r.Done {
			return nil
		}
		return all.add(r)
	})
}

func (ms *master) resumeReplay(ctx context.Context, r *Replay, skipGaps bool) (Replay, error) {
	if r.Resumed = true; ReviewOf(ctx).DryRun {
		return *r, ErrDryRun
	}
	return *r, ms.changeReplay(ctx, r.ID, func(stored *Replay) { stored.User, stored.SkipGaps = userOf(ctx), stored.SkipGaps || skipGaps })
}

// Replays returns the unfinished replays that the user could resume.
func (s *Scope) Replays() ([]Replay, error) {
	ms := s.b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	all, err := ms.loadReplays()
	return slices.DeleteFunc(all, func(r Replay) bool { return s.mayReplay(ms, &r.ReplayRequest) != nil }), err
}

// EndReplay forgets a replay, and returns its last state. The same request then begins a new replay.
func (s *Scope) EndReplay(ctx context.Context, id string) (Replay, error) {
	ms, r, err := s.findReplay(id)
	if err != nil {
		return Replay{}, err
	}
	return r, ms.changeReplays(ctx, func(all *replayList) error {
		all.remove(id)
		return nil
	})
}

// findReplay returns an unfinished replay for which the user has the permissions.
func (s *Scope) findReplay(id string) (*master, Replay, error) {
	ms := s.b.current()
	if ms == nil {
		return nil, Replay{}, broker.NotServing()
	}
	all, err := ms.loadReplays()
	if err != nil {
		return nil, Replay{}, err
	}
	r, err := all.find(id)
	if err != nil {
		return nil, Replay{}, err
	}
	return ms, *r, s.mayReplay(ms, &r.ReplayRequest)
}
