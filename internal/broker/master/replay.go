package master

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Replay sends consumed messages again. BeginReplay counts them and records the replay in the store. The operator's
// program then calls ContinueReplay until the replay is done, and EndReplay when it has reported the result.
// The record has the JSON form of this type, so its fields keep their names.
type Replay struct {
	ID    string
	User  string // has begun or last resumed the replay
	Began time.Time
	ReplayRequest

	Total   int    // the messages to send
	Repeats int    // further messages, which are left out; see isRepeat
	Creates string // a target queue that did not exist at the beginning, or ""
	ReplayProgress

	Resumed bool `json:"-"` // BeginReplay has found the replay unfinished
	Waiting bool `json:"-"` // flow control has let no message of this step pass
}

// A ReplayRequest selects the messages of a replay and their target. See history.Query for its first fields.
type ReplayRequest struct {
	Queue, Client, Subscription string
	From, Until                 time.Time
	Selector, CorrelationID     string

	To       message.Destination // if zero, only the queue or subscription itself gets the messages
	SkipGaps bool
	Label    string // the period as the operator wrote it; "90m" means another time when the command is repeated
}

// ReplayProgress is the part of a Replay that its steps change.
type ReplayProgress struct {
	After    history.Cursor
	Number   uint64 // the sequence number that After has in duplicate detection
	Sent     int
	Unrouted int      // messages that no routing rule of the target has selected
	Gaps     []string // the first maxReplayGaps
	Done     bool
	Moved    time.Time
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

func (q *ReplayRequest) query() history.Query {
	return history.Query{Queue: q.Queue, Client: q.Client, Subscription: q.Subscription, From: q.From, Until: q.Until, Selector: q.Selector, CorrelationID: q.CorrelationID}
}

// resembles reports whether two requests would send the same message to the same target if their periods overlapped.
func (q *ReplayRequest) resembles(o *ReplayRequest) bool {
	return q.Source() == o.Source() && q.Target() == o.Target() && q.Selector == o.Selector && q.CorrelationID == o.CorrelationID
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
	case unfinished == Resume || earlier.hasPeriodOf(&q):
		return ms.resumeReplay(ctx, earlier, q.SkipGaps)
	}
	from, until := earlier.Period()
	return Replay{}, broker.Errorf(broker.KindInUse, replayOp, "a replay of another period, from %s to %s, is unfinished and has sent %d of %d messages: "+
		"continue it with --resume, or abandon it with --restart (the field unfinished in the API)", from.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339), earlier.Sent, earlier.Total)
}

// beginReplay plans a replay, and records it in place of the one with the id abandoned, which may be empty.
func (s *Scope) beginReplay(ctx context.Context, ms *master, q *ReplayRequest, abandoned string) (Replay, error) {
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

// planReplay checks the target, counts the messages, and places the cursor before the first.
func (s *Scope) planReplay(ctx context.Context, ms *master, r *Replay) (err error) {
	if err := ms.proposeThen(ctx, replayOp, new(store.Batch), func(store.Result, error) {}); err != nil { // logs the delayed acknowledgements
		return err
	}
	isRepeat, q := r.repeatTest(), r.query()
	ctx, turn := ms.admin.takeTurns(ctx, replayOp)
	defer turn.end(&err)
	for done := false; !done; {
		if err := turn.next(true); err != nil {
			return err
		}
		page, err := s.History(ctx, q)
		if err != nil {
			return err
		}
		if page.Gap != nil {
			r.noteGap(page.Gap)
		}
		for _, c := range page.Messages {
			if r.After == (history.Cursor{}) {
				r.After = c.Cursor
				r.After.N--
			}
			if isRepeat(c.Message) {
				r.Repeats++
			} else {
				r.Total++
			}
		}
		q.After, done = page.Next, page.Done
	}
	if r.Done = r.Total == 0; r.Done && len(r.Gaps) == 0 {
		if err := s.checkSourceExists(ms, replayOp, &q); err != nil {
			return err
		}
	}
	return ms.checkReplayTarget(r)
}

// mayReplay checks the permissions for the source and the target. It converts the path separators in their names.
func (s *Scope) mayReplay(ms *master, q *ReplayRequest) error {
	source := q.query()
	if err := s.mayReadHistory(ms, &source); err != nil {
		return err
	}
	if q.Queue = source.Queue; !q.To.IsZero() {
		q.To = ms.dotted(q.To)
	}
	switch to, only := ms.replayTarget(q); {
	case s.user == nil || to.IsZero():
		return nil
	case only != nil:
		return s.user.mayAll(access.Write, to)
	default:
		return s.user.maySendAll(to)
	}
}

// replayTarget returns the destination of a replay, and the only mailbox that gets its messages, unless the routing
// rules decide. The destination is zero for a subscription that has been deleted.
func (ms *master) replayTarget(q *ReplayRequest) (to message.Destination, only *mailbox) {
	if !q.To.IsZero() {
		return q.To, nil
	}
	source := q.query()
	switch box := ms.sourceOf(&source); {
	case box != nil:
		return box.dest, box
	case q.Queue != "":
		return asQueue(q.Queue), nil
	}
	return to, nil
}

// checkReplayTarget refuses a target that would not store the messages, and sets r.Creates.
func (ms *master) checkReplayTarget(r *Replay) error {
	to, only := ms.replayTarget(&r.ReplayRequest)
	if to.IsZero() {
		return deletedSubscription(r)
	}
	if err := cmp.Or(checkTarget(replayOp, to), ms.checkStores(replayOp, to)); err != nil || only != nil {
		return err
	}
	rt, err := ms.router.plannedRoute(to)
	if err != nil {
		return err
	}
	r.Creates = ms.queueCreatedBy(to)
	stores := false
	for _, l := range rt.legs {
		switch {
		case l.mirrored:
		case l.to.Kind == message.Topic:
			stores = stores || len(ms.registry.durablesOf(l.to.Name)) > 0
		case l.to.Kind == message.Queue:
			stores = true
		}
	}
	if !stores {
		return broker.Errorf(broker.KindInvalidDestination, replayOp, "%s leads to no queue or durable subscription, so it would not keep the messages", to)
	}
	return nil
}

func deletedSubscription(r *Replay) error {
	return broker.Errorf(broker.KindNotFound, replayOp, "the %s no longer exists: create it again, or name another target", r.Source())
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
