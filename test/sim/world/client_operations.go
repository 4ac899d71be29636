package world

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/store"
)

func (l modelMessage) header() []byte { return fmt.Appendf(nil, "%s %d", l.name, l.size) }

func (l modelMessage) body() []byte {
	b := make([]byte, l.size)
	for i, x := 0, checksum([]byte(l.name)); i < len(b); i++ {
		if i&63 == 0 {
			x = mixed(x, uint64(i))
		}
		b[i] = byte(x >> (i & 7 * 8))
	}
	return b
}

// newMessages creates a few messages, most of them short.
func (c *client) newMessages() (all []modelMessage, first uint64) {
	first = c.sent + 1
	for range 1 + c.rng.IntN(3)*c.rng.IntN(2) {
		c.sent++
		size := []int{0, 20, 300, 3000}[c.rng.IntN(4)]
		if c.rng.IntN(200) == 0 {
			size = c.rng.IntN(600 << 10)
		}
		all = append(all, modelMessage{fmt.Sprintf("%s-%d", c.name, c.sent), size})
	}
	return all, first
}

func (c *client) enqueue(b *store.Batch, messages []modelMessage, first uint64, to ...*modelQueue) {
	var targets []store.Target
	for _, q := range to {
		targets = append(targets, store.Target{Queue: q.id})
	}
	for i, l := range messages {
		b.Enqueue(store.Enqueue{Targets: targets, Header: l.header(), Body: l.body(), Producer: c.name, Sequence: first + uint64(i)})
	}
}

// send sends messages to one or more queues.
func (c *client) send(ctx context.Context, to ...*modelQueue) {
	messages, first := c.newMessages()
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) { c.enqueue(b, messages, first, to...) })
	if !ok {
		return
	}
	c.expect("send", r, retried, slices.Repeat([]store.Code{store.Duplicate}, len(messages))...)
	for _, q := range to {
		q.messages = append(q.messages, messages...)
	}
}

// consume removes the first messages of a queue. If to is not nil, the same batch sends new
// messages to that queue.
func (c *client) consume(ctx context.Context, from, to *modelQueue) {
	front := c.front(ctx, from, 1+c.rng.IntN(5))
	if len(front) == 0 {
		return
	}
	var messages []modelMessage
	var first uint64
	codes := slices.Repeat([]store.Code{store.NoMessage}, len(front))
	if to != nil {
		messages, first = c.newMessages()
		codes = append(codes, slices.Repeat([]store.Code{store.Duplicate}, len(messages))...)
	}
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) {
		for _, p := range front {
			b.Remove(from.id, p)
		}
		if to != nil {
			c.enqueue(b, messages, first, to)
		}
	})
	if !ok {
		return
	}
	c.expect("consume", r, retried, codes...)
	from.messages = slices.Delete(from.messages, 0, len(front))
	if to != nil {
		to.messages = append(to.messages, messages...)
	}
}

// deadLetter moves the first message of a queue to another queue, with a new header.
func (c *client) deadLetter(ctx context.Context, from, to *modelQueue) {
	front := c.front(ctx, from, 1)
	if len(front) == 0 {
		return
	}
	l := from.messages[0]
	l.name = "dead " + l.name
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) {
		b.Move(from.id, front[0], to.id, 0, l.header())
	})
	if !ok {
		return
	}
	c.expect("dead-letter", r, retried, store.NoMessage)
	from.messages, to.messages = slices.Delete(from.messages, 0, 1), append(to.messages, l)
}

func (c *client) purge(ctx context.Context, q *modelQueue) {
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) { b.PurgeQueue(q.id) })
	if !ok {
		return
	}
	c.expect("purge", r, retried, store.Done)
	q.messages = nil
}

// front reads the first messages of a queue and returns their positions.
func (c *client) front(ctx context.Context, q *modelQueue, n int) []store.Pos {
	n = min(n, len(q.messages))
	if n == 0 || q.id == 0 {
		return nil
	}
	return c.read(ctx, func(s *store.Store) (places []store.Pos, problem string) {
		got, err := s.Load(q.id, store.Pos{}, n, 1<<20)
		if err != nil {
			return nil, err.Error()
		}
		for i := range got {
			if problem := c.compare(s, q, &got[i], i); problem != "" {
				return nil, problem
			}
			places = append(places, got[i].Pos)
		}
		if len(got) == 0 {
			return nil, fmt.Sprintf("%s is empty, want %d messages", q.name, len(q.messages))
		}
		return places, ""
	})
}

// verifyQueues compares all queues of the client with their expected contents.
func (c *client) verifyQueues(ctx context.Context) {
	c.read(ctx, func(s *store.Store) ([]store.Pos, string) {
		for _, q := range c.queues {
			if problem := c.verifyQueue(s, q); problem != "" {
				return nil, problem
			}
		}
		return nil, ""
	})
}

func (c *client) verifyQueue(s *store.Store, q *modelQueue) string {
	i := 0
	for after := (store.Pos{}); ; {
		got, err := s.Load(q.id, after, 50, 1<<20)
		if err != nil {
			return err.Error()
		}
		if len(got) == 0 {
			break
		}
		for k := range got {
			if problem := c.compare(s, q, &got[k], i); problem != "" {
				return problem
			}
			i++
		}
		after = got[len(got)-1].Pos
	}
	if i != len(q.messages) {
		return fmt.Sprintf("%s has %d messages, want %d; the first missing message is %v", q.name, i, len(q.messages), q.messages[i])
	}
	return ""
}

// compare describes how message i of a queue differs from the expected message, or returns "".
func (c *client) compare(s *store.Store, q *modelQueue, m *store.Stored, i int) string {
	if i >= len(q.messages) {
		return fmt.Sprintf("%s has more than %d messages: %s", q.name, len(q.messages), m.Header)
	}
	want := q.messages[i]
	if string(m.Header) != string(want.header()) {
		return fmt.Sprintf("%s has %q at position %d, want %q", q.name, m.Header, i, want.header())
	}
	body, err := s.Body(q.id, m)
	if err != nil {
		return fmt.Sprintf("%s: body of %q: %v", q.name, m.Header, err)
	}
	original := want
	for len(original.name) > 5 && original.name[:5] == "dead " {
		original.name = original.name[5:]
	}
	if checksum(body) != checksum(original.body()) {
		return fmt.Sprintf("%s: the body of %q is wrong", q.name, m.Header)
	}
	return ""
}

// read runs f on the master's store and returns the positions from f. A problem that f reports is a
// violation only if the process is still master afterwards and its disk has had no fault.
func (c *client) read(ctx context.Context, f func(*store.Store) ([]store.Pos, string)) []store.Pos {
	for c.connect(ctx) {
		l, g := c.master, c.tenure
		var places []store.Pos
		var problem string
		if !l.do(requestTimeout, func() { places, problem = f(l.store) }) {
			c.master = nil
			continue
		}
		if g.ended || !l.node.Leased() {
			sleep(c.rng, 1*ms, 50*ms)
			continue
		}
		if problem != "" {
			if l.disk.faulted || l.storeErr != nil {
				sleep(c.rng, 10*ms, time.Second)
				continue
			}
			c.w.checker.violation("%s: %s", c.name, problem)
		}
		return places
	}
	return nil
}
