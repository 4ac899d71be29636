package master

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// retainedBinPrefix precedes the topic in the queue name of a bin entry that holds the retained message of a
// deleted topic. A bin entry takes its name from a queue, so such a queue exists for a moment. The comma keeps
// clients from creating it.
const retainedBinPrefix = "retained,"

// binnedTopic returns the topic whose retained message is in q, if q is such a bin entry.
func binnedTopic(q *store.QueueInfo) (topic message.Destination, ok bool) {
	name, ok := strings.CutPrefix(q.Name, retainedBinPrefix)
	return message.Destination{Kind: message.Topic, Name: name}, ok && q.Subscription == nil
}

// discardTopic deletes a topic without subscriptions, and moves its retained message to the bin. That message
// can outlast the topic's entry in the registry. discardTopic reports whether either of them existed.
func (rb *recycleBin) discardTopic(ctx context.Context, op string, d message.Destination) (existed bool, err error) {
	ms, ret := rb.master, &rb.master.retained
	if err := ms.registry.checkNoSubscribers(op, d); err != nil {
		return true, err
	}
	if err := ret.awaitReadable(); err != nil {
		return true, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
	}
	var all []*message.Message
	var v volume
	for _, topic := range append(ret.olderSpellings(new(message.Message), []string{d.Name}), d) {
		m, _, err := ret.read(ctx, topic.Name, relaywire.AnyBody)
		if err != nil {
			return true, err
		}
		if m != nil {
			m = ms.keepHidden(withoutRecordedTopics(m), m, topic)
			m.Destination = topic // the other topics of a list keep the message
			all, v = append(all, m), v.plus(volume{1, int64(storedSize(m, len(m.Body)))})
		}
	}
	<-ms.registry.stored.restored
	if _, t := ms.registry.find(d); len(all) == 0 && t == nil {
		return false, nil
	}
	if len(all) == 0 {
		err = ReviewOf(ctx).proceed(0, false)
	} else {
		err = rb.discardVia(ctx, op, v, v.bytes, func(toBin bool) (err error) {
			for i := 0; i < len(all) && err == nil; i++ {
				err = rb.discardRetained(ctx, op, all[i], toBin)
			}
			return err
		})
	}
	if err != nil {
		return true, err
	}
	return true, ms.registry.forgetTopic(op, d.Name)
}

// discardRetained clears the retained message m of one topic. The same log entry puts m into the bin.
func (rb *recycleBin) discardRetained(ctx context.Context, op string, m *message.Message, toBin bool) error {
	ms := rb.master
	box, err := ms.retained.mailbox(ctx, op)
	if err != nil {
		return err
	}
	empty := &message.Message{Destination: m.Destination, Persistent: true}
	var b store.Batch
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id, Lane: store.Lane(box.baseLane())}}, Header: empty.AppendHeader(nil)})
	var bin store.QueueID
	if toBin {
		name := retainedBinPrefix + m.Destination.Name
		var create store.Batch
		create.CreateQueue(store.KindQueue, name[:min(len(name), store.MaxName)], nil)
		out, err := ms.proposeAndWait(ctx, op, &create, nil)
		if err != nil {
			return err
		}
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue}}, Header: m.AppendHeader(nil), Body: m.Body})
		b.Bin(out.Queue, store.HowDeleted, userOf(ctx), ms.cfg.Now().UnixMilli())
		bin = out.Queue // a deleted queue keeps its id in the bin
	}
	if err := rb.proposeRetained(ctx, op, &b, box, empty, 0); err != nil {
		return err
	}
	ReviewOf(ctx).took(ms, 1, bin)
	return nil
}

// erase clears the retained message of a topic, which is stored at a position, and ends its history. The message stays
// while other topics retain it.
func (ret *retainedStore) erase(ctx context.Context, topic message.Destination, at store.Pos, by *trace.Label) error {
	ms := ret.master
	ret.mu.Lock()
	e := ret.topics[topic.Name]
	replaced, last := e == nil || e.pos != at, e != nil && e.names == 1
	ret.mu.Unlock()
	if replaced {
		return nil
	}
	empty := &message.Message{Destination: topic, Persistent: true}
	var b store.Batch
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: ret.box.id, Lane: store.Lane(ret.box.baseLane())}}, Header: empty.AppendHeader(nil)})
	if last {
		ms.note(&b, by, store.Note{Reason: uint8(ledger.Removed), Erases: true})
		b.Remove(ret.box.id, at)
	}
	return ms.bin.proposeRetained(ctx, eraseOp, &b, ret.box, empty, 0)
}

// proposeRetained logs a batch whose first operation adds m to box, the mailbox of the retained messages.
func (rb *recycleBin) proposeRetained(ctx context.Context, op string, b *store.Batch, box *mailbox, m *message.Message, bodySize int) error {
	lane := store.Lane(box.baseLane())
	out, err := rb.master.proposeAndWait(ctx, op, b, func(out store.Outcome, err error) {
		if err == nil && out.Code == store.Done {
			box.retained.arrived(m, store.Pos{Lane: lane, Seq: out.Seqs[0]}, bodySize)
		}
	})
	if err == nil && out.Code != store.Done {
		err = broker.Errorf(broker.KindNotFound, op, "another request has taken the retained message of %s", m.Destination)
	}
	return err
}

// restoreRetained creates a deleted topic again, with its retained message. A newer retained message is never replaced.
func (rb *recycleBin) restoreRetained(ctx context.Context, op string, from *store.QueueInfo) (Change, error) {
	ms := rb.master
	st, err := walkQueue(ms.cfg.Store, from.ID).next()
	if st == nil {
		return Change{}, cmp.Or(err, rb.checkRestored(op, from, Change{}))
	}
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return Change{}, err
	}
	box, err := ms.retained.mailbox(ctx, op)
	if err != nil {
		return Change{}, err
	}
	topic := m.Destination
	if newer, _, err := ms.retained.read(ctx, topic.Name, 0); newer != nil || errors.Is(err, errLargeBody) {
		return Change{}, broker.Errorf(broker.KindInUse, op, "%s has a newer retained message: delete the topic first", topic)
	} else if err != nil {
		return Change{}, err
	}
	if err := cmp.Or(ms.retained.mayRetain(op, []string{topic.Name}), ReviewOf(ctx).proceed(1, false)); err != nil {
		return Change{}, err
	}
	_ = ms.broker.Create(ctx, topic) // subscribers get the message without the topic, whose name may have wildcards
	var b store.Batch
	b.Shift(from.ID, st.Pos, box.id, store.Lane(box.baseLane()), 0, st.Header)
	b.DeleteIdle(from.ID)
	if err := rb.proposeRetained(ctx, op, &b, box, m, st.BodySize); err != nil {
		return Change{}, err
	}
	return Change{Done: 1}, nil
}
