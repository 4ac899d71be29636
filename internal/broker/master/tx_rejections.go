package master

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// rejectedPrefix starts the key of a rejection record.
//
// A shard dead-letters a rejected message only after the commit. The commit's batch therefore has a
// record of the queueState, with the key "r<lane>/<seq>" and the escaped cause, from which the next
// master completes the rejection. The record exists until the move has ended.
const rejectedPrefix = "r"

func rejectedKey(p queue.Place) string {
	return rejectedPrefix + strings.TrimPrefix(delayKey(p), delayPrefix)
}

// A rejection is a stored message that a transaction rejects.
type rejection struct {
	d    *delivery
	note *message.Message
	op   int // index of the note in the batch
}

type rejections []rejection

// rejections lists the rejected messages. It may block to create the store for their records.
func (g *txWork) rejections(ms *master) (all rejections, err error) {
	for _, a := range g.acks {
		for _, d := range a.held {
			if kind, _ := eventFor(a.outcome, d.source.box); kind == evReject && !d.entry.Volatile {
				rec := stateRecord{queue: d.source.box.id, key: rejectedKey(d.entry.Place), value: url.QueryEscape(broker.Clip(cmp.Or(a.outcome.Cause, rejectedCause)))}
				all = append(all, rejection{d: d, note: rec.note()})
			}
		}
	}
	if all != nil {
		_, err = ms.retained.mailbox(ms.ctx, "commit")
	}
	return all, err
}

func (all rejections) log(ms *master, b *store.Batch) {
	for i, x := range all {
		box := x.d.source.box
		b.SetCount(box.id, box.pos(x.d.entry), max(x.d.Count, 1)) // see restoreRejection
		all[i].op = b.Len()
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: ms.retained.box.id}}, Header: x.note.AppendHeader(nil)})
	}
}

func (all rejections) applied(ms *master, res store.Result) {
	for _, x := range all {
		if seqs := res.Ops[x.op].Seqs; len(seqs) > 0 {
			ms.retained.state.load(x.note, store.Pos{Seq: seqs[0]})
		}
	}
}

// rejectedExpiry is the expiration of an entry with a rejection record. The machine thus passes the entry
// to moveToDLQ instead of a consumer.
const rejectedExpiry = 1

// restoreRejection applies the stored record to a message that was read from the store. The loader calls it.
func (b *mailbox) restoreRejection(e *queue.Entry) {
	state := &b.shard.master.retained.state
	if e.Count == 0 {
		return
	}
	if cause, err := url.QueryUnescape(state.get(b.id, rejectedKey(e.Place))); err == nil && cause != "" {
		e.Expires, e.Note = rejectedExpiry, cause
	}
}
