package replica

import (
	"context"
	"fmt"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/storage/wal"
)

// applier is the goroutine that applies committed entries. All work that changes the Machine or
// completes proposals goes through its queue, in order.
type applier struct {
	node  *Node
	mu    sync.Mutex
	queue []applyTask
	wake  chan struct{}

	applied wal.Index // owned by the applier goroutine
	results []any     // owned by the applier goroutine
}

// An applyTask has exactly one of msg, end and call set. members accompanies msg.
type applyTask struct {
	msg     *pb.Message
	members map[uint64][]byte // membership after each configuration change in msg, by entry index
	end     *leaderTerm
	call    func()
}

func (a *applier) init(n *Node, applied wal.Index) {
	a.node = n
	a.applied = applied
	a.wake = make(chan struct{}, 1)
}

func (a *applier) push(t applyTask) {
	a.mu.Lock()
	a.queue = append(a.queue, t)
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

func (a *applier) run(ctx context.Context) {
	var tasks []applyTask
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		}
		a.mu.Lock()
		tasks, a.queue = a.queue, tasks[:0]
		a.mu.Unlock()
		for i := range tasks {
			a.do(&tasks[i])
			if ctx.Err() != nil {
				return
			}
		}
		clear(tasks)
	}
}

func (a *applier) do(t *applyTask) {
	switch {
	case t.end != nil:
		a.node.props.conclude(t.end)
	case t.call != nil:
		t.call()
	case a.node.failure() != nil:
		// A failed node applies nothing, because its log may not contain the entries.
	default:
		for _, e := range t.msg.GetEntries() {
			if err := a.apply(e, t.members[e.GetIndex()]); err != nil {
				a.node.fail(err)
				return
			}
		}
		a.node.deliver(t.msg.GetResponses())
	}
}

// apply applies one entry and completes its proposals.
func (a *applier) apply(e *pb.Entry, members []byte) error {
	m, i, term := a.node.cfg.Machine, wal.Index(e.GetIndex()), e.GetTerm()
	if i != a.applied+1 {
		return fmt.Errorf("apply entry %d after %d: out of order", i, a.applied)
	}
	a.applied = i
	data := e.GetData()
	if e.GetType() != pb.EntryNormal || len(data) == 0 {
		m.Settle(i, term, members)
		a.node.history.add(span{term, 0, i, i})
		return nil
	}
	a.results = a.results[:0]
	nonce, first, err := eachBatch(data, func(offset int, batch []byte) {
		a.results = append(a.results, m.Apply(i, term, offset, batch))
	})
	if err != nil {
		return fmt.Errorf("apply entry %d: %w", i, err)
	}
	m.Settle(i, term, nil)
	a.node.history.add(span{term, nonce, i, i})
	for k, q := range a.node.props.applied(nonce, first, len(data)) {
		q.done(a.results[k], nil)
	}
	clear(a.results)
	return nil
}

// await runs f on the applier goroutine, after all earlier tasks, and returns f's error.
func (a *applier) await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	a.push(applyTask{call: func() { done <- f() }})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
