package link

import "sync"

// A queue holds the outgoing payloads for one peer, by class.
type queue struct {
	limit [classes]int
	wake  chan struct{} // signalled when there may be data to write

	mu      sync.Mutex
	waiting [classes]fifo
	bytes   [classes]int
	sent    [classes]int // bytes of the first queued payload that are already written
	turn    Class        // the next class to send: Append or Bulk
}

func newQueue(limit [classes]int) *queue {
	return &queue{limit: limit, wake: make(chan struct{}, 1), turn: Append}
}

// put queues a payload, or returns false if its class is full. An empty class accepts a payload of
// any size.
func (q *queue) put(c Class, payload []byte) bool {
	q.mu.Lock()
	if q.bytes[c] > 0 && q.bytes[c]+len(payload) > q.limit[c] {
		q.mu.Unlock()
		return false
	}
	q.waiting[c].push(payload)
	q.bytes[c] += len(payload)
	q.mu.Unlock()
	q.signal()
	return true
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
	payload, sent := q.waiting[c].first(), q.sent[c]
	if sent == 0 && len(payload) > maxFragment {
		b, q.sent[c] = appendFirst(b, byte(c), payload)
		return b
	}
	part, flags := payload[sent:], byte(flagLast)
	if len(part) > maxFragment {
		part, flags = part[:maxFragment], 0
	}
	if sent == 0 {
		flags |= flagFirst
	}
	b = appendFrame(b, byte(c), flags, part)
	if flags&flagLast == 0 {
		q.sent[c] += len(part)
		return b
	}
	q.sent[c] = 0
	q.bytes[c] -= len(payload)
	q.waiting[c].pop()
	return b
}

// A fifo is a queue of payloads that reuses its memory.
type fifo struct {
	items [][]byte
	head  int // index of the first queued item
}

// maxIdleFIFO is the largest capacity, in items, that an empty fifo keeps.
const maxIdleFIFO = 1 << 10

func (l *fifo) empty() bool   { return l.head == len(l.items) }
func (l *fifo) first() []byte { return l.items[l.head] }

func (l *fifo) push(p []byte) {
	if l.head > 64 && l.head > len(l.items)/2 {
		n := copy(l.items, l.items[l.head:])
		clear(l.items[n:])
		l.items, l.head = l.items[:n], 0
	}
	l.items = append(l.items, p)
}

func (l *fifo) pop() {
	l.items[l.head] = nil
	if l.head++; l.head < len(l.items) {
		return
	}
	if cap(l.items) > maxIdleFIFO {
		l.items = nil
	}
	l.items, l.head = l.items[:0], 0
}
