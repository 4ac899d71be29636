package replica

import (
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
)

// inbox is the loop's input queue. It holds raft messages from peers and the other stages, and
// functions to run on the loop. Adding to it never blocks.
type inbox struct {
	mu    sync.Mutex
	msgs  []*pb.Message
	calls []func(*loop)
	loop  *stage
}

// add queues messages. The caller must request a turn of the loop.
func (b *inbox) add(ms ...*pb.Message) {
	b.mu.Lock()
	b.msgs = append(b.msgs, ms...)
	b.mu.Unlock()
}

func (b *inbox) call(f func(*loop)) {
	b.mu.Lock()
	b.calls = append(b.calls, f)
	b.mu.Unlock()
	b.poke()
}

// poke wakes the loop for another turn.
func (b *inbox) poke() { b.loop.wake() }

// take returns the queued messages and calls. The inbox reuses the given slices as its new buffers.
func (b *inbox) take(msgs []*pb.Message, calls []func(*loop)) ([]*pb.Message, []func(*loop)) {
	clear(msgs)
	clear(calls)
	b.mu.Lock()
	defer b.mu.Unlock()
	m, c := b.msgs, b.calls
	b.msgs, b.calls = msgs[:0], calls[:0]
	return m, c
}
