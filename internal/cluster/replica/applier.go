package replica

import (
	"context"
	"fmt"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/storage/wal"
)

// applier is the stage that applies committed entries. All work that changes the Machine or
// completes proposals goes through its queue, in order.
type applier struct {
	node  *Node
	mu    sync.Mutex
	queue []applyTask

	tasks   []applyTask // owned by the applier
	applied wal.Index   // owned by the applier
	results []any       // owned by the applier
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
}

// push queues a task and wakes the applier.
func (a *applier) push(t applyTask) {
	a.add(t)
	a.node.stages.applier.wake()
}

// add queues a task. The caller must request a round of the applier.
func (a *applier) add(t applyTask) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queue = append(a.queue, t)
}

// round runs the queued tasks; see stage.
func (a *applier) round() (first, second *stage) {
	n := a.node
	a.mu.Lock()
	a.tasks, a.queue = a.queue, a.tasks[:0]
	a.mu.Unlock()
	defer clear(a.tasks)
	for i := range a.tasks {
		if n.stopping.Err() != nil {
			break
		}
		if i > 0 {
			n.inbox.poke() // raft passes on more entries only when it has the responses
		}
		a.do(&a.tasks[i])
	}
	return &n.stages.loop, nil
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
	for k, w := range a.node.props.applied(nonce, first, len(data)) {
		w.Done(a.results[k], nil)
	}
	clear(a.results)
	return nil
}

// await makes the applier run f, after all earlier tasks, and returns f's error.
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
