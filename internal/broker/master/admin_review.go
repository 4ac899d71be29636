package master

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Review accompanies an operator's request that takes messages away: a purge, removal, move,
// retry or deletion. Copies, restores and decisions on XA branches honour it too. Each request runs
// all its checks, and calls proceed before its first change.
type Review struct {
	DryRun bool // change nothing, and return ErrDryRun if the checks pass
	Force  bool // allow a change of an internal queue, and destroy messages that the bin cannot keep

	// EndsHistory makes a purge, removal or deletion also erase the consumed messages that it selects. It takes
	// effect in the methods of Scope.
	EndsHistory bool

	// The broker sets the following fields. Expected is complete only after a dry run.
	Expected  Change
	Permanent bool   // the messages are destroyed
	Cause     string // why the first message of Change.Left was skipped
	Creates   string // the queue that a move or copy creates, if any
	Loss      string // why the bin cannot keep the messages of a forced dry run

	// The following fields have the effect of a purge, removal or deletion, even of one that has failed.
	Taken int      // messages
	Bin   []uint64 // the entries that have them, in order of their creation

	// The following fields have the effect of EndsHistory.
	HistoryEnded bool
	HistoryStays string // the reason
	Consumed     int    // the erased messages that the user could list, if the request has searched for them

	PreviousDue time.Time // of the job that Reschedule has changed

	taking sync.Mutex // guards Taken and Bin while RemoveJobs removes several jobs at once
	hints  sync.Map   // the keys are the results of forceHint

	client  bool // a client made the request, so it cannot be forced
	owner   bool // see localConn.reviewed
	routine bool // see localConn.canceling
	erases  bool // the history of the removed messages ends; see master.checkErasable
}

// forceHint returns the end of a refusal, which describes the effect of forcing the request.
func (v *Review) forceHint(effect string) string {
	if v.client {
		return ""
	}
	hint := "; --force (force=true in the API) " + effect
	v.hints.Store(hint, nil)
	return hint
}

// HintIn returns the advice to force the request that the broker has put into an error's text or into Cause. It
// returns "" if forcing does not help.
func (v *Review) HintIn(text string) string {
	for hint := range v.hints.Range {
		if strings.Contains(text, hint.(string)) {
			return hint.(string)
		}
	}
	return ""
}

// mayDestroy reports whether the request may destroy the messages that the bin cannot keep.
func (v *Review) mayDestroy() bool { return v.Force || v.owner }

// ErrDryRun is the result of a request with Review.DryRun that would have been carried out.
var ErrDryRun = errors.New("dry run: nothing was changed")

type reviewKey struct{}

// WithReview returns a context that carries the review of one request.
func WithReview(ctx context.Context, v *Review) context.Context {
	return context.WithValue(ctx, reviewKey{}, v)
}

// ReviewOf returns the review that ctx carries, or a new one.
func ReviewOf(ctx context.Context) *Review {
	if v, ok := ctx.Value(reviewKey{}).(*Review); ok {
		return v
	}
	return new(Review)
}

// reviewed returns the context of a client's request. owner means that the client explicitly ends its own
// subscription. Such a request is never refused for lack of the bin, because the protocols define it.
func (c *localConn) reviewed(owner bool) context.Context {
	return WithReview(WithUser(c.Ctx, c.UserID()), &Review{client: true, owner: owner})
}

// canceling returns the context in which an application cancels jobs. That is routine, so it is never refused, and it leaves
// half of the bin to the operators.
func (c *localConn) canceling() context.Context {
	return WithReview(WithUser(c.Ctx, c.UserID()), &Review{client: true, owner: true, routine: true})
}

// proceed records the expected effect of a checked request, and ends a dry run.
func (v *Review) proceed(messages int64, permanent bool) error {
	v.Expected.Done, v.Permanent = int(messages), permanent && messages > 0
	if v.DryRun {
		return ErrDryRun
	}
	return nil
}

// took records that the request has taken messages away. bin is their entry, or 0 if they are destroyed.
func (v *Review) took(ms *master, messages uint64, bin store.QueueID) {
	v.taking.Lock()
	defer v.taking.Unlock()
	v.Taken += int(messages)
	if id := ms.queueNumber(bin); messages > 0 && bin != 0 && !slices.Contains(v.Bin, id) {
		v.Bin = append(v.Bin, id)
	}
}

// destroys adds the messages that the bin cannot keep to the result of proceed, which has counted the
// pending ones. With Permanent, Expected.Done is the number of destroyed messages.
func (v *Review) destroys(prepared, pending int64) {
	if v.Permanent {
		v.Expected.Done += int(prepared)
	} else if n := prepared + pending; n > 0 {
		v.Expected.Done, v.Permanent = int(n), true
	}
}

// checkInternal refuses a change of an internal queue, unless the request is forced.
func (v *Review) checkInternal(op string, box *mailbox) error {
	if policy.IsMigrationQueue(box.dest) && !v.Force {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s%s", box.dest, internalQueue, v.forceHint("overrides this protection"))
	}
	return nil
}

// internalQueue completes the refusal of a request for a migration queue.
const internalQueue = "is internal to quorate import and quorate migrate, which would duplicate messages without its records"

// checkInternalConsumer refuses an application's consumer of a migration queue.
func (c *localConn) checkInternalConsumer(spec *broker.Spec, all []message.Destination) error {
	for _, d := range all {
		named := policy.IsMigrationQueue(d) && !wildcard.IsPattern(d.Name)
		if named && !spec.Browser && !strings.HasPrefix(c.Info().ID, broker.MigrationConnPrefix) {
			return broker.Errorf(broker.KindInvalidDestination, "subscribe", "%s %s: use a browser to read it", d, internalQueue)
		}
	}
	return nil
}

// queueCreatedBy returns a queue that a message to d would create, or "".
func (ms *master) queueCreatedBy(d message.Destination) string {
	rt, err := ms.router.plannedRoute(d)
	if err != nil {
		return ""
	}
	for _, l := range rt.legs {
		if !l.mirrored && l.to.Kind == message.Queue && !ms.registry.has(l.to) {
			return l.to.String()
		}
	}
	return ""
}

// checkTarget returns an error if an operator may not send, move or copy messages to d.
func checkTarget(op string, d message.Destination) error {
	all, _ := d.Split() // checkNames reports the error
	if slices.ContainsFunc(all, policy.IsMigrationQueue) {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s", d, internalQueue)
	}
	moves := op == "move" || op == "retry"
	if moves && len(all) > 1 && slices.ContainsFunc(all, func(one message.Destination) bool { return one.Kind == message.TempQueue }) {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s is a list with a temporary queue: move the messages to one of its destinations", d)
	}
	return checkNames(op, d)
}
