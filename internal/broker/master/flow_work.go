package master

import (
	"context"
	"sync/atomic"
)

// A workBacklog limits the messages that wait for the log or for a shard, by the memory of their requests and events. The
// admission counts only the messages themselves, and only until they are logged. Tiny messages, or a shard with many selectors,
// could otherwise queue seconds of work before every other sender.
type workBacklog struct {
	limit int64
	bytes atomic.Int64
	gate  gate
}

// The weights of a send that waits for the log, and of each copy that waits for the log or a shard, in bytes.
const sendWeight, copyWeight = 1 << 10, 1 << 10

// await waits until the backlog has been within its limit, or until ctx ends. All waiting senders then go on with
// one request each, so that none of them starves.
func (w *workBacklog) await(ctx context.Context) {
	if w.bytes.Load() <= w.limit {
		return
	}
	if opened := w.gate.wait(); w.bytes.Load() > w.limit {
		select {
		case <-opened:
		case <-ctx.Done():
		}
	}
}

// add counts n bytes, which may be negative.
func (w *workBacklog) add(n int64) {
	if n != 0 && w.bytes.Add(n) <= w.limit {
		w.gate.open()
	}
}

// setBacklog sets the bytes with which a request counts.
func (o *op) setBacklog(n int64) {
	if n != o.backlog {
		o.c.master.work.add(n - o.backlog)
		o.backlog = n
	}
}

// weight returns the bytes with which the sends of a request count while it is in its pipeline.
func (o *op) weight() (n int64) {
	if o.send != nil {
		return o.send.weight()
	}
	if o.work != nil {
		for i := range o.work.sends {
			n += o.work.sends[i].weight()
		}
	}
	return n
}

func (s *outgoing) weight() int64 {
	copies := len(s.boxes)
	for _, t := range s.topics {
		copies += t.topic.subscribers.Load().len()
	}
	return sendWeight + copyWeight*int64(copies)
}
