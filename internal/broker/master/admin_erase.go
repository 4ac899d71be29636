package master

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/storage/store"
)

const eraseOp = "erase"

// An Erasure selects messages to destroy in all their states.
type Erasure struct {
	Destination message.Destination // a name or pattern; without a Kind, it stands for queues and topics
	Filter
}

// Place returns the destination for display.
func (e *Erasure) Place() string {
	if e.Destination.Kind == 0 {
		return e.Destination.Name
	}
	return e.Destination.String()
}

// A State says where an erasure has found a message.
type State string

// The states.
const (
	StatePending   State = "pending"
	StateInFlight  State = "in flight"
	StateDead      State = "dead"
	StateScheduled State = "scheduled"
	StateRetained  State = "retained" // also kept for retroactive subscribers
	StateBin       State = "bin"
	StateHistory   State = "history" // consumed, or gone from the destination in another way
)

// A Location is a state in a destination or a durable subscription.
type Location struct {
	Destination          message.Destination
	Client, Subscription string
	State                State
}

func locationOf(d message.Destination, durable *store.Subscription, state State) Location {
	if durable == nil {
		return Location{Destination: d, State: state}
	}
	return Location{d, durable.Client, durable.Name, state}
}

// Place returns the destination and the subscription for display.
func (l Location) Place() string {
	if l.Subscription == "" {
		return l.Destination.String()
	}
	return fmt.Sprintf("%s (%s of %s)", l.Destination, l.Subscription, l.Client)
}

// An ErasedCount is the number of messages that an erasure has found in one location.
type ErasedCount struct {
	Location
	Messages int
}

// Erased is the result of an erasure.
type Erased struct {
	Found     []ErasedCount
	Remaining []string // sentences about the selected messages that are not erased
}

// Messages returns the sum of the counts.
func (e *Erased) Messages() (n int) {
	for _, f := range e.Found {
		n += f.Messages
	}
	return n
}

// Erase destroys the selected messages wherever they are, including those that arrive while it runs. It needs the read
// permission for a queue, and also the admin permission for a topic. A pattern covers only such destinations, and the result says so.
// With an error, the result has the progress so far. Erase is safe to repeat.
func (s *Scope) Erase(ctx context.Context, request Erasure) (Erased, error) {
	ms := s.b.current()
	if ms == nil {
		return Erased{}, broker.NotServing()
	}
	review := ReviewOf(ctx)
	e, err := s.newEraser(ctx, ms, request)
	if err = cmp.Or(err, ms.checkErasable(eraseOp), ms.admin.checkDamageStays(eraseOp, review)); err != nil {
		return Erased{}, err
	}
	if len(e.permitted) < len(e.patterns) {
		e.leave(notSearched)
	}
	if err = e.run(ctx); err == nil && review.DryRun {
		err = ErrDryRun
	}
	return e.result(), err
}

// An eraser carries out an Erasure. Only the goroutine of the request uses it, except for mu.
type eraser struct {
	Filter
	eraseScope
	selector *selector.Selector
	dryRun   bool
	actor    *trace.Label

	// The following fields say how far the earlier rounds have searched.
	mailboxes map[*mailbox]searchedMailbox
	binned    map[store.QueueID]store.Seq
	retained  store.Pos
	lastJob   store.JobID

	unsettled map[string]struct{} // why messages have remained in this round, although a later one may erase them
	remaining map[string]struct{} // why messages remain in any case

	mu struct {
		sync.Mutex
		counts map[Location]int
		traced map[uint64]struct{} // the erased messages that the trace has yet to forget
	}
}

func (s *Scope) newEraser(ctx context.Context, ms *master, request Erasure) (e *eraser, err error) {
	e = &eraser{Filter: request.Filter, dryRun: ReviewOf(ctx).DryRun, actor: operatorLabel(userOf(ctx)),
		mailboxes: map[*mailbox]searchedMailbox{}, binned: map[store.QueueID]store.Seq{}}
	if e.eraseScope, err = s.eraseScope(ms, request.Destination); err != nil {
		return nil, err
	}
	e.selector, err = parseSelector(eraseOp, request.Selector)
	return e, err
}

// The limits on the rounds of an erasure. A round follows the usual way of a message: from the schedule through a queue to the
// bin. The next one searches only the arrivals since then, and so finds a message that was dead-lettered, retried or restored
// into a place that the round had passed. Further rounds wait for the messages that a move or a transaction holds.
const (
	minEraseRounds = 3
	maxEraseRounds = 8
	eraseRoundWait = 100 * time.Millisecond
)

// run searches the history last, because a message that is consumed meanwhile ends up there.
func (e *eraser) run(ctx context.Context) error {
	if e.dryRun {
		if err := e.round(ctx); err != nil {
			return err
		}
		return e.eraseHistory(ctx)
	}
	defer e.forgetTraces(func(d message.Destination, _ *store.Subscription) bool { return e.permitted.coverAll(d) })
	steps := []func(context.Context) error{e.rounds, e.eraseHistory}
	replays, err := (&Scope{b: e.master.broker}).Replays()
	if err != nil {
		return err
	}
	if len(replays) > 0 { // a running step may send what it has read before the history was erased
		steps = append(steps, func(ctx context.Context) error { return e.master.awaitReplaySteps(ctx, replays) }, e.rounds, e.eraseHistory)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	e.master.taps.drop(e.selectsArrival)
	var b store.Batch
	b.Erase(store.Erasure{}) // the nodes then sweep their files, even if all messages were non-persistent
	_, err = e.master.proposeAndWait(ctx, eraseOp, &b, nil)
	return err
}

// awaitReplaySteps returns when the steps of the replays that are running now have ended.
func (ms *master) awaitReplaySteps(ctx context.Context, replays []Replay) error {
	for i := range replays {
		release, err := ms.replayTurns.take(ctx, replays[i].ID)
		if err != nil {
			return err
		}
		release()
	}
	return nil
}

func (e *eraser) rounds(ctx context.Context) error {
	for n := 1; ; n++ {
		err := e.round(ctx)
		settled := len(e.unsettled) == 0
		if isLast := n == maxEraseRounds || settled && n >= minEraseRounds; err != nil || isLast {
			return err
		}
		if !settled && timing.Sleep(ctx, eraseRoundWait) != nil {
			return interrupted(ctx)
		}
	}
}

func (e *eraser) round(ctx context.Context) error {
	clear(e.unsettled)
	for _, search := range []func(context.Context) error{e.findPrepared, e.eraseJobs, e.eraseRetained, e.eraseMailboxes, e.eraseBinned} {
		if err := e.master.syncLog(ctx); err != nil { // completes the moves out of the previous place
			return err
		}
		if err := search(ctx); err != nil {
			return err
		}
	}
	return nil
}

func interrupted(ctx context.Context) error {
	return &broker.Error{Kind: broker.KindInternal, Op: eraseOp, Detail: "interrupted before all messages were erased", Err: context.Cause(ctx)}
}

// maxTraced is the number of erased messages that the trace forgets together.
const maxTraced = 10_000

// count records an erased message, or one that a dry run has found. id is its JMSMessageID, if that is known.
func (e *eraser) count(at Location, id string) {
	e.mu.Lock()
	put(&e.mu.counts, at, e.mu.counts[at]+1)
	if id != "" && !e.dryRun {
		put(&e.mu.traced, trace.Hash(id), struct{}{})
	}
	full := len(e.mu.traced) >= maxTraced
	e.mu.Unlock()
	if full {
		e.forgetTraces(nil)
	}
}

// forgetTraces removes the counted messages from the master's trace. Only the trace knows of the consumed non-persistent
// messages, so it also forgets the requested id, or without a filter all events in the places that named selects.
// named may be nil.
func (e *eraser) forgetTraces(named trace.Places) {
	e.mu.Lock()
	ids := e.mu.traced
	e.mu.traced = nil
	e.mu.Unlock()
	if e.Filter != (Filter{}) {
		named = nil
	}
	if e.ID != "" && e.Filter == (Filter{ID: e.ID}) {
		put(&ids, trace.Hash(e.ID), struct{}{})
	}
	e.master.trace.term.Forget(ids, named)
}

// Why messages remain.
const (
	heldByBranch  = "A prepared XA transaction holds a message in %s: end the transaction, and repeat the erasure."
	sentByBranch  = "A prepared XA transaction sends a message to %s that may match: end the transaction, and repeat the erasure."
	beingMoved    = "A message in %s is being moved or dead-lettered: repeat the erasure."
	notPermitted  = "A message is in a dead letter queue or subscription for which you lack the permission."
	notSearched   = "The wildcard also matches queues or topics for which you lack the permission, and they were not searched."
	notAnswered   = "A part of the history is only on nodes that did not answer (%s): repeat the erasure when they run."
	damagedInside = "Some messages in %s cannot be examined, because %s."
)

// postpone notes why a message cannot be erased in this round.
func (e *eraser) postpone(reason string, at Location) {
	put(&e.unsettled, fmt.Sprintf(reason, at.Place()), struct{}{})
}

// leave notes why a message cannot be erased by this request.
func (e *eraser) leave(reason string) { put(&e.remaining, reason, struct{}{}) }

func (e *eraser) leaveDamaged(place string, gap Gap) {
	if gap.Len() > 0 {
		e.leave(fmt.Sprintf(damagedInside, place, gap))
	}
}

// maxRemaining limits the sentences in Erased.Remaining.
const maxRemaining = 20

func (e *eraser) result() (done Erased) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for at, n := range e.mu.counts {
		done.Found = append(done.Found, ErasedCount{at, n})
	}
	slices.SortFunc(done.Found, func(a, b ErasedCount) int {
		return cmp.Or(cmp.Compare(a.Place(), b.Place()), cmp.Compare(a.State, b.State))
	})
	done.Remaining = append(slices.Sorted(maps.Keys(e.remaining)), slices.Sorted(maps.Keys(e.unsettled))...)
	if more := len(done.Remaining) - maxRemaining; more > 0 {
		done.Remaining = append(done.Remaining[:maxRemaining], fmt.Sprintf("Messages remain in %d further places.", more))
	}
	return done
}

// FirstTracedTerm returns the id below which the terms may have events of erased messages. Their masters
// do not learn which messages an erasure has found.
func (s *Scope) FirstTracedTerm() uint64 {
	return uint64(min(s.b.cfg.Store.LastErasure(), s.b.cfg.Store.TermIndex()))
}
