package master

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A largeTurn has the memory for the body of one large delivery until its connection has written it. The byte budget of a
// connection may be exceeded by one message, so those messages take turns in the node's budget. A consumer that waits for its turn
// counts as full, and its message can leave memory meanwhile.
type largeTurn struct {
	source *source
	hold   *budget.Hold
	unbind func() bool  // ends the release by the connection's context
	bytes  atomic.Int64 // of the body, for which the connection therefore does not pay
	shared bool         // other subscribers receive the same body

	// Only the shard uses these fields.
	waiting bool
	message *message.Message // the message that the memory is for; nil before Carry has succeeded
}

// largeFactor makes a body large if the connection cannot afford this multiple of it.
const largeFactor = 64

// isLarge reports whether a body of n bytes needs a turn. A turn pays only once for all subscribers of a topic.
func (l *source) isLarge(n int) bool {
	if n <= queue.MinByteBudget {
		return false
	}
	wastesMemory := l.box.sharersLog > 0 && l.sub.room.Scarce()
	return n > budget.FreeInput || wastesMemory || !l.sub.room.Affords(int64(n)*largeFactor)
}

// admitLarge is the queue.Consumer.Admit of the source.
func (l *source) admitLarge(e *queue.Entry) bool {
	m := e.Value.(*message.Message)
	if !l.isLarge(len(m.Body)) {
		return true
	}
	t := l.largeTurn()
	t.message = nil
	if rl := l.sub.conn.congestedRelay(); rl != nil {
		t.await(rl.awaitFlush)
		return false
	}
	if size := len(m.Body); !t.hold.Carry(m.Body) {
		t.await(func() { t.acquire(size) })
		return false
	}
	t.message, t.shared = m, l.box.sharersLog > 0
	t.exempt(int64(len(m.Body)))
	return true
}

func (t *largeTurn) exempt(bytes int64) { t.source.sub.conn.room.Exempt(bytes - t.bytes.Swap(bytes)) }

// largeTurn returns the source's unused turn, which it creates if necessary.
func (l *source) largeTurn() *largeTurn {
	if i := slices.IndexFunc(l.box.largeTurns, func(t *largeTurn) bool { return t.source == l }); i >= 0 {
		return l.box.largeTurns[i]
	}
	c := l.sub.conn
	t := &largeTurn{source: l, hold: c.Budget().Hold(budget.Deliver, c.Ctx.Done())}
	t.unbind = context.AfterFunc(c.Ctx, t.hold.Release)
	l.box.largeTurns = append(l.box.largeTurns, t)
	return t
}

// acquire waits until the turn has n bytes.
func (t *largeTurn) acquire(n int) {
	if t.hold.Resize(n) == nil { // after an error, Carry decides again
		t.hold.Watch(t.hold.Release) // the message may be unreadable
		t.hold.Expect(n)
	}
}

// await pauses the subscription until wait has returned.
func (t *largeTurn) await(wait func()) {
	l := t.source
	t.exempt(0)
	resume := l.sub.room.Wait()
	t.waiting = true
	l.sub.conn.master.wg.Go(func() {
		wait()
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
			t.waiting = false
			resume()
			if l.sub.reopened(); l.box.machine == nil {
				l.box.endUnusedTurns()
				return
			}
			l.box.machine.Wake(l.consumer) // before the next dispatch, which would end the turn
		}})
	})
}

// useTurn removes and returns the turn that admitLarge has prepared for a delivery of m to l, or returns nil.
func (b *mailbox) useTurn(l *source, m *message.Message) *largeTurn {
	i := slices.IndexFunc(b.largeTurns, func(t *largeTurn) bool { return t.source == l && t.message == m })
	if i < 0 {
		return nil
	}
	t, c := b.largeTurns[i], l.sub.conn
	b.largeTurns, t.message = slices.Delete(b.largeTurns, i, i+1), nil
	if out, streams := c.Outlet.(broker.Streamer); streams {
		t.watch(out.WriteStalled)
		return t
	}
	t.limitTime()
	opened, bytes := c.opened.Load(), int64(len(m.Body))
	c.master.wg.Go(func() {
		l.sub.awaitWritten(opened, bytes-1)
		t.end()
	})
	return t
}

// watch disconnects the client if it has stalled, others wait for the turn, and the node has no other memory for the body.
func (t *largeTurn) watch(stalled func() bool) {
	c := t.source.sub.conn
	t.hold.Watch(func() {
		if !c.Ended.Load() && stalled() {
			c.master.cfg.Logger.Warn("Disconnecting a consumer", "remote", c.Info().Remote, "destination", broker.Clip(t.source.box.dest.String()), "err", budget.ErrStalled)
			c.Fail(&broker.Error{Kind: broker.KindResourceLimit, Op: "deliver", Err: budget.ErrStalled})
		}
	})
}

// limitTime is watch for a delivery whose progress the master cannot observe.
func (t *largeTurn) limitTime() {
	t.watch(func() bool { return true })
	t.hold.Expect(int(t.bytes.Load()))
}

// suspend ends the turn if the connection can pay for the body, because the consumer may be waiting for another large
// message. t may be nil.
func (t *largeTurn) suspend() {
	switch {
	case t == nil:
	case !t.shared && t.isAffordable():
		t.end()
	default:
		t.limitTime()
	}
}

func (t *largeTurn) isAffordable() bool {
	room := t.source.sub.room
	return !room.Scarce() && room.Affords(t.bytes.Load())
}

// awaitWritten waits until a delivery of more than the given bytes has left the byte budgets of the connection and the
// subscription. It polls them, because an edge reports only bytes. opened is the value of localConn.opened
// before the delivery.
func (s *subscription) awaitWritten(opened uint64, bytes int64) {
	c := s.conn
	inConnection := func() bool { return c.room.Used() > bytes && c.opened.Load() == opened }
	for pause := time.Millisecond; c.room != nil && (inConnection() || s.room.Used() > bytes); pause = min(pause*5/4, budget.LongestPoll) {
		if timing.Sleep(c.Ctx, pause) != nil {
			return
		}
	}
}

// endUnusedTurns releases the memory of the consumers whose large message has gone elsewhere.
func (b *mailbox) endUnusedTurns() {
	b.largeTurns = slices.DeleteFunc(b.largeTurns, func(t *largeTurn) bool {
		if !t.waiting {
			t.end()
		}
		return !t.waiting
	})
}

// end releases the memory. It may be called repeatedly, and t may be nil.
func (t *largeTurn) end() {
	if t != nil {
		t.unbind()
		t.exempt(0)
		t.hold.Release()
	}
}
