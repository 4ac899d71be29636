package master

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the searches of an erasure among the stored messages that no mailbox delivers.

// A storedMessage is a message whose body is read only if the filter needs it.
type storedMessage struct {
	header   []byte
	count    uint32 // failed deliveries
	bodySize int
	body     func() ([]byte, error)
}

// selected returns the message without its body if it belongs to the erasure and matches its filter. It adds a
// message whose body is lost to gap.
func (e *eraser) selected(ctx context.Context, st storedMessage, belongs func(*message.Message) bool, gap *Gap) (*message.Message, error) {
	if !bytes.Contains(st.header, e.headerText()) {
		return nil, nil
	}
	m, err := message.DecodeHeader(st.header)
	if err != nil {
		return nil, storeError(eraseOp, err)
	}
	entry := queue.Entry{Value: m, Count: st.count, Redelivered: st.count > 0}
	if !e.matchesIDs(m) || !belongs(m) || !selectsEntry(e.selector, &entry) {
		return nil, nil
	}
	if e.Text == "" || st.body == nil {
		return m, nil
	}
	const copies = 2 // the store's record and the body
	memory := e.master.cfg.Limits.Budget.Hold(budget.Load, ctx.Done())
	defer memory.Release()
	if memory.Resize(copies*st.bodySize) != nil {
		return nil, interrupted(ctx)
	}
	whole := *m
	switch whole.Body, err = st.body(); {
	case errors.Is(err, store.ErrLost):
		gap.add(&entry)
	case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrNoJob): // it has just left
	case err != nil:
		return nil, storeError(eraseOp, err)
	case e.matchesText(&whole):
		return m, nil
	}
	return nil, nil
}

// isAddressed reports whether a message that has not been routed yet belongs to the erasure, and the user may erase it.
func (e *eraser) isAddressed(m *message.Message) bool {
	return e.patterns.coverAny(e.master.dotted(m.Destination)) && e.mayErase(m.Destination) == nil
}

// findPrepared reports the messages that prepared XA branches send. Their bodies can be read only while the branch is
// held, so any text may match.
func (e *eraser) findPrepared(ctx context.Context) error {
	st := e.master.cfg.Store
	for _, branch := range st.Branches() {
		for _, t := range st.Touches(branch.Xid) {
			if t.Header == nil {
				continue
			}
			at := Location{}
			m, err := e.selected(ctx, storedMessage{header: t.Header}, func(m *message.Message) bool {
				at.Destination = m.Destination
				return e.isAddressed(m) || slices.ContainsFunc(t.Targets, func(to store.Target) bool {
					q, exists := st.Queue(to.Queue)
					at.Destination = placeOfQueue(&q)
					belongs, permitted := e.search(at.Destination)
					return exists && permitted && belongs(m)
				})
			}, nil)
			if err != nil {
				return err
			}
			if m != nil {
				e.postpone(sentByBranch, at)
			}
		}
	}
	return nil
}

// placeOfQueue returns the destination of a stored queue, or the one that an entry of the bin came from.
func placeOfQueue(q *store.QueueInfo) message.Destination {
	if q.Subscription != nil {
		return message.Topics(q.Subscription.Topic)
	}
	if topic, retained := binnedTopic(q); retained {
		return topic
	}
	return asQueue(q.Name)
}

// eraseJobs searches the scheduled messages that the earlier rounds have not seen.
func (e *eraser) eraseJobs(ctx context.Context) error {
	ms, known := e.master, e.lastJob
	if e.lastJob = ms.cfg.Store.LastJob(); e.lastJob == known {
		return nil
	}
	var gap Gap
	defer func() { e.leaveDamaged("the schedule", gap) }()
	return ms.scheduler.eachJob(1, math.MaxInt64, func(page []store.Job) error {
		if ctx.Err() != nil {
			return interrupted(ctx)
		}
		var ids []store.JobID
		var found []*message.Message
		for i := range page {
			j := &page[i]
			if j.ID <= known {
				continue
			}
			m, err := e.selected(ctx, storedMessage{header: j.Header, bodySize: j.BodySize, body: func() ([]byte, error) { return ms.cfg.Store.JobBody(j) }}, e.isAddressed, &gap)
			if err != nil {
				return err
			}
			if m != nil {
				ids, found = append(ids, j.ID), append(found, m)
			}
		}
		if !e.dryRun {
			if err := ms.scheduler.removeJobs(WithReview(ctx, &Review{erases: true}), eraseOp, ids, false); err != nil {
				return err
			}
		}
		for _, m := range found {
			e.count(Location{Destination: m.Destination, State: StateScheduled}, m.JMSMessageID())
		}
		return nil
	})
}

// eraseRetained searches the retained messages that the earlier rounds have not seen.
func (e *eraser) eraseRetained(ctx context.Context) error {
	ret := &e.master.retained
	if err := ret.awaitReadable(); err != nil {
		return &broker.Error{Kind: broker.KindInternal, Op: eraseOp, Err: err}
	}
	names, last := ret.topicsOf(">")
	known := e.retained
	e.retained = last
	for _, name := range names {
		topic := message.Destination{Kind: message.Topic, Name: name}
		if !known.Less(ret.position(name)) || !e.isAddressed(&message.Message{Destination: topic}) {
			continue
		}
		m, at, err := ret.read(ctx, name, relaywire.AnyBody)
		if err != nil {
			return err
		}
		if m == nil || !e.selectsWhole(withoutRecordedTopics(m)) {
			continue
		}
		if !e.dryRun {
			if err := ret.erase(ctx, topic, at, e.actor); err != nil {
				return err
			}
		}
		e.count(Location{Destination: topic, State: StateRetained}, m.JMSMessageID())
	}
	return nil
}

// eraseBinned searches the messages in the bin that the earlier rounds have not seen.
func (e *eraser) eraseBinned(ctx context.Context) error {
	for _, q := range e.master.cfg.Store.InBin() {
		if known, searched := e.binned[q.ID]; q.Depth == 0 || searched && known == q.Last {
			continue
		}
		belongs, permitted := e.isAddressed, true
		if !holdsJobs(&q) {
			belongs, permitted = e.search(placeOfQueue(&q))
		}
		if belongs == nil {
			continue
		}
		if err := e.eraseBinPart(ctx, &q, belongs, permitted); err != nil {
			return err
		}
	}
	return nil
}

func (e *eraser) eraseBinPart(ctx context.Context, q *store.QueueInfo, belongs func(*message.Message) bool, permitted bool) error {
	st, at, locked := e.master.cfg.Store, locationOf(placeOfQueue(q), q.Subscription, StateBin), false
	var gap Gap
	for w := walkQueue(st, q.ID).seek(store.Pos{Seq: e.binned[q.ID]}); ctx.Err() == nil; {
		page, err := w.page(scanBatch, scanBytes)
		if err != nil {
			return storeError(eraseOp, err)
		}
		if len(page) == 0 {
			if permitted {
				e.leaveDamaged(at.Place(), gap)
			}
			if locked {
				e.postpone(heldByBranch, at)
			} else {
				e.binned[q.ID] = q.Last
			}
			return nil
		}
		found := map[store.Pos]*message.Message{}
		for i := range page {
			b := &page[i]
			m, err := e.selected(ctx, storedMessage{b.Header, b.Count, b.BodySize, func() ([]byte, error) { return st.Body(q.ID, b) }}, belongs, &gap)
			switch {
			case err != nil:
				return err
			case m == nil:
			case !permitted:
				e.leave(notPermitted)
			case b.Locked:
				locked = true
			default:
				found[b.Pos] = m
			}
		}
		if err := e.removeBinned(ctx, q, found, at); err != nil {
			return err
		}
	}
	return interrupted(ctx)
}

// removeBinned destroys and counts messages of the bin. A later round finds those that a restore has taken first.
func (e *eraser) removeBinned(ctx context.Context, q *store.QueueInfo, found map[store.Pos]*message.Message, at Location) error {
	if !e.dryRun && len(found) > 0 {
		var b store.Batch
		e.master.note(&b, e.actor, store.Note{Reason: uint8(ledger.Removed), Erases: true})
		for pos := range found {
			b.Remove(q.ID, pos)
		}
		if _, err := e.master.proposeAndWait(ctx, eraseOp, &b, nil); err != nil {
			return err
		}
	}
	for _, m := range found {
		if holdsJobs(q) {
			at.Destination = m.Destination
		}
		e.count(at, m.JMSMessageID())
	}
	return nil
}
