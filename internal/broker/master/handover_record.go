package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// handoverSubscription is the internal durable subscription that stores the handover.Record, in parts
// of store.PartSize. It exists only between the export and the import. No client can open it, and
// no topic feeds it.
var handoverSubscription = store.Subscription{Name: "handover", Topic: "ActiveMQ.Handover"}

// isHandoverQueue reports whether a stored queue holds a handover.Record.
func isHandoverQueue(q *store.QueueInfo) bool {
	return q.Subscription != nil && *q.Subscription == handoverSubscription
}

// A keyPart has exported keys for duplicate detection.
type keyPart struct{ forwarded, client string }

// handoverInFlight is the number of parts of the record that are proposed and not yet applied.
const handoverInFlight = 16

// write writes an encoded record to the log. The keys follow in the headers of empty parts.
func (h *handoverProgress) write(ctx context.Context, record []byte, keys ...keyPart) error {
	var create store.Batch
	sub := handoverSubscription
	create.CreateQueue(store.KindSubscription, subscriptionName(subscriber{sub.Client, sub.Name}), &sub)
	var out store.Outcome
	created := make(pendingStep, 1)
	h.master.cfg.Store.Propose(&create, func(res store.Result, err error) { // passes the fence
		if err == nil {
			out = res.Ops[0]
		}
		created <- storeError(handoverOp, err)
	})
	if err := created.wait(ctx); err != nil {
		return err
	}
	m := &message.Message{Destination: message.Destination{Kind: message.Topic, Name: sub.Topic}, ID: "ID:handover", Persistent: true}
	header := m.AppendHeader(nil)
	var inFlight []pendingStep
	for part := range slices.Chunk(record, store.PartSize) {
		if len(inFlight) == handoverInFlight {
			if err := inFlight[0].wait(ctx); err != nil {
				return err
			}
			inFlight = inFlight[1:]
		}
		b := new(store.Batch)
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue}}, Header: header, Body: part})
		inFlight = append(inFlight, h.master.proposeBatch(b))
	}
	for _, part := range keys {
		m.CorrelationID, m.Type = part.forwarded, part.client
		b := new(store.Batch)
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue}}, Header: m.AppendHeader(nil)})
		inFlight = append(inFlight, h.master.proposeBatch(b))
	}
	for _, p := range inFlight {
		if err := p.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// read reads the record. No master has served since it was written, because each one deletes it first.
func (h *handoverProgress) read(q *store.QueueInfo) (*handover.Record, error) {
	st := h.master.cfg.Store
	encoded := make([]byte, 0, q.Bytes)
	for part, err := range walkQueue(st, q.ID).all(1000, 1<<20) {
		if err != nil {
			return nil, err
		}
		body, err := st.Body(q.ID, part)
		if err != nil {
			return nil, err
		}
		m, err := message.DecodeHeader(part.Header)
		if err != nil {
			return nil, err
		}
		h.master.duplicates.forwarded.restore(m.CorrelationID)
		h.master.duplicates.clients.restore(m.Type)
		encoded = append(encoded, body...)
	}
	return handover.Decode(encoded)
}
