package master

import (
	"context"
	"errors"
	"math"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
)

// turns is the use of the node's budget by an operator's request that reads bodies, one page in each turn.
// Only the goroutine of the request uses it.
type turns struct {
	op     string
	hold   *budget.Hold
	active bool // the current page has memory
	ctx    context.Context
	cancel context.CancelCauseFunc
}

var errTurnStalled = errors.New("the request was interrupted, because it made no progress while others were waiting for its memory (broker.memory)")

// takeTurns returns the context for the work of a request. That context ends if the work stalls while
// other requests wait, because one of them may free space in a full store. The caller must call end.
func (a *admin) takeTurns(ctx context.Context, op string) (context.Context, *turns) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &turns{op: op, hold: a.master.cfg.Limits.Budget.Hold(budget.Operate, ctx.Done()), ctx: ctx, cancel: cancel}
}

// next ends the previous turn. If the next page has bodies, it waits for the overdraft, because their size is unknown.
func (t *turns) next(bodies bool) error {
	t.hold.Watch(nil)
	_ = t.hold.Resize(0) // never waits
	if t.active = bodies; !bodies {
		return nil
	}
	if t.hold.Resize(math.MaxInt) != nil {
		return &broker.Error{Kind: broker.KindInternal, Op: t.op, Detail: "interrupted while waiting for memory", Err: t.ctx.Err()}
	}
	t.hold.Watch(func() { t.cancel(errTurnStalled) })
	return nil
}

// keep reduces the memory of the turn to the amount for a page of the given size.
func (t *turns) keep(bytes int) {
	const copies = 2 // the bodies and their log entries
	if t.active {
		_ = t.hold.Resize(copies * bytes) // the owner of the overdraft never waits
		t.hold.Expect(bytes)
	}
}

// end returns the memory, and explains the error of a request that has stalled.
func (t *turns) end(err *error) {
	t.hold.Release()
	if t.cancel(nil); *err != nil && errors.Is(context.Cause(t.ctx), errTurnStalled) {
		*err = &broker.Error{Kind: broker.KindUnknown, Op: t.op, Err: errTurnStalled}
	}
}
