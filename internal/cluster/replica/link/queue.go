package link

import (
	"encoding/binary"
	"sync"
)

// A payload is a sequence of byte slices that the receiver gets as one slice.
type payload struct {
	head []byte   // the unsent bytes of the current slice
	rest [][]byte // the slices after head
	size int
	sent int
}

func newPayload(head []byte, rest [][]byte) payload {
	p := payload{head: head, rest: rest, size: len(head)}
	for _, part := range rest {
		p.size += len(part)
	}
	return p
}

// appendFragment appends a frame with the next unsent bytes.
func (p *payload) appendFragment(b []byte, c Class) []byte {
	at, n := len(b), min(p.size-p.sent, maxFragment)
	switch first, last := p.sent == 0, p.sent+n == p.size; {
	case first && last:
		b = beginFrame(b, byte(c), flagFirst|flagLast, n)
	case first:
		b = binary.BigEndian.AppendUint32(beginFrame(b, byte(c), flagFirst|flagLength, n), uint32(p.size))
		n -= lengthBytes
	case last:
		b = beginFrame(b, byte(c), flagLast, n)
	default:
		b = beginFrame(b, byte(c), 0, n)
	}
	p.sent += n
	for n > len(p.head) {
		b, n = append(b, p.head...), n-len(p.head)
		p.head, p.rest = p.rest[0], p.rest[1:]
	}
	b, p.head = append(b, p.head[:n]...), p.head[n:]
	return seal(b, at)
}

// A queue holds the outgoing payloads for one peer, by class.
type queue struct {
	limit [classes]int
	wake  chan struct{} // signalled when there may be data to write

	mu      sync.Mutex
	waiting [classes]fifo
	bytes   [classes]int
	turn    Class // the next class to send: Append or Bulk
}

func newQueue(limit [classes]int) *queue {
	return &queue{limit: limit, wake: make(chan struct{}, 1), turn: Append}
}

// put queues a payload, or returns false if its class is full. An empty class accepts a payload of
// any size. put does not wake the writer.
func (q *queue) put(c Class, p payload) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes[c] > 0 && q.bytes[c]+p.size > q.limit[c] {
		return false
	}
	q.waiting[c].push(p)
	q.bytes[c] += p.size
	return true
}

// size returns the total size of the payloads that are not completely sent.
func (q *queue) size() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, bytes := range q.bytes {
		n += bytes
	}
	return n
}

// signal wakes the writer.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// fill appends frames to b until b has at least enough bytes or the queue is empty. Urgent payloads
// go first. The other two classes alternate, one fragment at a time.
func (q *queue) fill(b []byte, enough int) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(b) < enough {
		c, ok := q.choose()
		if !ok {
			break
		}
		b = q.fragment(b, c)
	}
	return b
}

func (q *queue) choose() (Class, bool) {
	if !q.waiting[Urgent].empty() {
		return Urgent, true
	}
	c := q.turn
	if q.waiting[c].empty() {
		c = Append + Bulk - c
	}
	q.turn = Append + Bulk - c
	return c, !q.waiting[c].empty()
}

// fragment appends the next fragment of a class.
func (q *queue) fragment(b []byte, c Class) []byte {
	p := q.waiting[c].first()
	if b = p.appendFragment(b, c); p.sent == p.size {
		q.bytes[c] -= p.size
		q.waiting[c].pop()
	}
	return b
}

// A fifo is a queue of payloads that reuses its memory.
type fifo struct {
	items []payload
	head  int // index of the first queued item
}

// maxIdleFIFO is the largest capacity, in items, that an empty fifo keeps.
const maxIdleFIFO = 1 << 10

func (l *fifo) empty() bool     { return l.head == len(l.items) }
func (l *fifo) first() *payload { return &l.items[l.head] }

func (l *fifo) push(p payload) {
	if l.head > 64 && l.head > len(l.items)/2 {
		n := copy(l.items, l.items[l.head:])
		clear(l.items[n:])
		l.items, l.head = l.items[:n], 0
	}
	l.items = append(l.items, p)
}

func (l *fifo) pop() {
	l.items[l.head] = payload{}
	if l.head++; l.head < len(l.items) {
		return
	}
	if cap(l.items) > maxIdleFIFO {
		l.items = nil
	}
	l.items, l.head = l.items[:0], 0
}
