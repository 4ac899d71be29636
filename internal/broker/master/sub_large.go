package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A largeTurn has the memory for one large delivery until its connection has written it. The byte budget of a connection
// may be exceeded by one message, so those messages take turns in the node's budget. A consumer that waits for its turn
// counts as full, and its message can leave memory meanwhile.
type largeTurn struct {
	source *source
	hold   *budget.Hold
	unbind func() bool // ends the release by the connection's context

	// Only the shard uses these fields.
	waiting bool
	message *message.Message // the message that the memory is for; nil before Carry has succeeded
}

// admitLarge is the queue.Consumer.Admit of the source.
func (l *source) admitLarge(e *queue.Entry) bool {
	m := e.Value.(*message.Message)
	if len(m.Body) <= budget.FreeInput {
		return true
	}
	t := l.largeTurn()
	if t.message = nil; !t.hold.Carry(m.Body) {
		t.await(len(m.Body))
		return false
	}
	t.message = m
	return true
}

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

// await pauses the subscription until the turn has n bytes.
func (t *largeTurn) await(n int) {
	l := t.source
	resume := l.sub.room.Wait()
	t.waiting = true
	l.sub.conn.master.wg.Go(func() {
		if t.hold.Resize(n) == nil { // after an error, Carry decides again
			t.hold.Watch(t.hold.Release) // the message may be unreadable
			t.hold.Expect(n)
		}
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
	t.hold.Watch(func() {
		if !c.Ended.Load() && c.Outlet.(broker.Streamer).WriteStalled() {
			c.master.cfg.Logger.Warn("Disconnecting a consumer", "remote", c.Info().Remote, "destination", broker.Clip(b.dest.String()), "err", budget.ErrStalled)
			c.Fail(&broker.Error{Kind: broker.KindResourceLimit, Op: "deliver", Err: budget.ErrStalled})
		}
	})
	return t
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
		t.hold.Release()
	}
}
