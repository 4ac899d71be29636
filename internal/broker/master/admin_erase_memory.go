package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// This file has the searches of an erasure in the master's memory: mailboxes, retroactive buffers and taps.

// A searchedMailbox says how far an erasure has searched a mailbox.
type searchedMailbox struct {
	mark     queue.Place // see queue.Machine.Mark
	released int64       // mailbox.released, with which the numbering of non-persistent messages changes
	locked   int         // selected messages that prepared XA branches hold
}

// eraseMailboxes searches the queues and subscriptions, including temporary and non-durable ones.
func (e *eraser) eraseMailboxes(ctx context.Context) error {
	var boxes []*mailbox
	subscribers := map[*mailbox]bool{}
	for _, f := range e.master.broker.Find(nil) {
		if f.q != nil {
			boxes = append(boxes, f.q)
		} else if belongs, permitted := e.search(f.t.dest); permitted && !broker.IsAdvisory(f.t.dest) {
			e.eraseBuffered(f.t, belongs)
			for _, l := range f.t.listeners() {
				if !subscribers[l.box] {
					boxes, subscribers[l.box] = append(boxes, l.box), true
				}
			}
		}
	}
	for _, box := range boxes {
		if ctx.Err() != nil {
			return interrupted(ctx)
		}
		err := e.eraseMailbox(ctx, box)
		switch {
		case err == nil, box.removed.Load() && e.master.ctx.Err() == nil: // its messages are in the bin, or gone
		case box.emptying.Load() > 0:
			e.postpone(beingMoved, box.location(""))
		default:
			return err
		}
	}
	return nil
}

// eraseMailbox searches the messages of a mailbox that the earlier rounds have not seen.
func (e *eraser) eraseMailbox(ctx context.Context, box *mailbox) error {
	belongs, permitted := e.search(box.dest)
	if belongs == nil {
		return nil
	}
	defer box.keepPlaces()()
	var now searchedMailbox
	var empty bool
	if box.shard.runAndWait(e.master.ctx, func() {
		if empty = box.deleted.Load() || box.pending() == 0; !empty {
			now = searchedMailbox{mark: box.open().Mark(), released: box.released.Load()}
		}
	}) != nil {
		return broker.NotServing()
	}
	if empty {
		return nil
	}
	z := &bulkOp{box: box, reason: ledger.Removed, filter: belongs, memory: box.id == 0, erases: true}
	before, searched := e.mailboxes[box]
	sel, rescans := Selection{Filter: e.Filter}, !searched || before.released != now.released
	if before.locked > 0 {
		match, _, _, _ := sel.matcher(eraseOp, box) // the selector is valid
		locked, err := box.countLocked(func(m *queue.Entry) bool { return belongs(m.Value.(*message.Message)) && match(m) }, e.Text != "")
		if err != nil {
			return storeError(eraseOp, err)
		}
		now.locked, rescans = locked, rescans || locked < before.locked // a rollback returns a message to its old place
	}
	if !rescans {
		sel.after = before.mark
	}
	var skipped Change
	var err error
	switch {
	case !rescans && now.mark == before.mark:
	case e.dryRun || !permitted:
		skipped, err = e.surveyMailbox(ctx, z, sel, permitted)
	default:
		skipped, err = e.emptyMailbox(ctx, z, sel)
	}
	if err != nil {
		return err
	}
	e.leaveDamaged(box.location("").Place(), z.gap)
	if now.locked = max(now.locked, skipped.Busy); now.locked > 0 {
		e.postpone(heldByBranch, box.location(""))
	}
	if skipped.Left > 0 {
		e.postpone(beingMoved, box.location(""))
	} else {
		e.mailboxes[box] = now
	}
	return nil
}

// surveyMailbox counts the selected messages. Change.Busy is the number of those that prepared XA branches hold.
func (e *eraser) surveyMailbox(ctx context.Context, z *bulkOp, sel Selection, permitted bool) (skipped Change, err error) {
	locked := z.box.lockedPlaces()
	err = z.eachSelected(ctx, eraseOp, &sel, true, func(_ context.Context, page []Seen) error {
		for _, m := range page {
			switch {
			case !permitted:
				e.leave(notPermitted)
			case locked[m.at]:
				skipped.Busy++
			default:
				e.count(z.box.location(stateOf(m.Message, m.busy)), "")
			}
		}
		return nil
	})
	if !permitted {
		z.gap = Gap{} // it would name messages that the user may not read
	}
	return skipped, err
}

// emptyMailbox is surveyMailbox that destroys the messages. Change.Left is the number of those that other moves hold.
// A message that a consumer or a purge has taken first is in the history or the bin, which are searched later.
func (e *eraser) emptyMailbox(ctx context.Context, z *bulkOp, sel Selection) (skipped Change, err error) {
	box, inFlight := z.box, map[*queue.Entry]bool{} // only the shard uses the map
	z.revoked = func(m *queue.Entry) { inFlight[m] = true }
	z.removed = func(entry *queue.Entry, m *message.Message) {
		e.count(box.location(stateOf(m, inFlight[entry])), m.JMSMessageID())
		delete(inFlight, entry)
	}
	if e.Filter == (Filter{}) && e.patterns.coverAll(box.dest) { // the credit of each revoked message would deliver the next one
		box.discarding.Add(1)
		defer box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.discarding.Add(-1) }})
	}
	c, err := z.run(WithReview(ctx, new(Review)), eraseOp, sel)
	if err != nil {
		return skipped, err
	}
	return Change{Busy: c.Busy - z.change.Busy, Left: z.change.Busy}, nil
}

func (b *mailbox) location(state State) Location { return locationOf(b.dest, b.durable, state) }

func stateOf(m *message.Message, inFlight bool) State {
	switch {
	case inFlight:
		return StateInFlight
	case isDeadLetter(m):
		return StateDead
	}
	return StatePending
}

// selectsWhole reports whether a message with its body matches the filter.
func (e *eraser) selectsWhole(m *message.Message) bool {
	return e.matchesIDs(m) && selects(e.selector, m) && e.matchesText(m)
}

// eraseBuffered searches the messages that a topic keeps for retroactive subscribers.
func (e *eraser) eraseBuffered(t *topic, belongs func(*message.Message) bool) {
	v := t.retroactive.Load()
	if v == nil {
		return
	}
	v.mu.Lock()
	kept := slices.Clone(v.kept)
	v.mu.Unlock()
	selected := map[*message.Message]bool{}
	for _, k := range kept {
		if belongs(k.msg) && e.selectsWhole(k.msg) {
			selected[k.msg] = true
			e.count(Location{Destination: t.dest, State: StateRetained}, k.msg.JMSMessageID())
		}
	}
	if e.dryRun {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.kept = slices.DeleteFunc(v.kept, func(k bufferedMessage) bool {
		if selected[k.msg] {
			v.grow(-k.msg.Size())
		}
		return selected[k.msg]
	})
}

// selectsArrival reports whether a message that waits in a tap may be one of the erased ones.
func (e *eraser) selectsArrival(a Arrival) bool {
	belongs, permitted := e.search(a.box.dest)
	if !permitted || !belongs(a.Message) {
		return false
	}
	if a.Bare {
		return e.matchesIDs(a.Message) && selects(e.selector, a.Message)
	}
	return e.selectsWhole(a.Message)
}
