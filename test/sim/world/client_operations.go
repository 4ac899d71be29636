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

// write makes some letters, most of them short.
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

// send sends letters to one queue or to several.
func (c *client) send(ctx context.Context, to ...*modelQueue) {
	messages, first := c.newMessages()
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) { c.enqueue(b, messages, first, to...) })
	if !ok {
		return
	}
	c.expect("send", r, retried, slices.Repeat([]store.Code{store.Duplicate}, len(messages))...)
	for _, q := range to {
		q.mail = append(q.mail, messages...)
	}
}

// take removes the first letters of a queue and, with another queue, sends others
// there in the same step.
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
	c.expect("take", r, retried, codes...)
	from.mail = slices.Delete(from.mail, 0, len(front))
	if to != nil {
		to.mail = append(to.mail, messages...)
	}
}

// bury moves the first letter of a queue to another one, with a new header.
func (c *client) deadLetter(ctx context.Context, from, to *modelQueue) {
	front := c.front(ctx, from, 1)
	if len(front) == 0 {
		return
	}
	l := from.mail[0]
	l.name = "dead " + l.name
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) {
		b.Move(from.id, front[0], to.id, 0, l.header())
	})
	if !ok {
		return
	}
	c.expect("bury", r, retried, store.NoMessage)
	from.mail, to.mail = slices.Delete(from.mail, 0, 1), append(to.mail, l)
}

func (c *client) purge(ctx context.Context, q *modelQueue) {
	r, retried, ok := c.proposeWithRetry(ctx, func(b *store.Batch) { b.PurgeQueue(q.id) })
	if !ok {
		return
	}
	c.expect("purge", r, retried, store.Done)
	q.mail = nil
}

// front reads the first letters of a queue and gives their places.
func (c *client) front(ctx context.Context, q *modelQueue, n int) []store.Pos {
	n = min(n, len(q.mail))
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
			return nil, fmt.Sprintf("%s is empty, %d letters are expected", q.name, len(q.mail))
		}
		return places, ""
	})
}

// look reads all queues.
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
	if i != len(q.mail) {
		return fmt.Sprintf("%s has %d letters, %d are expected; the first that is missing is %v", q.name, i, len(q.mail), q.mail[i])
	}
	return ""
}

// compare says what is wrong with the i-th letter of a queue.
func (c *client) compare(s *store.Store, q *modelQueue, m *store.Stored, i int) string {
	if i >= len(q.mail) {
		return fmt.Sprintf("%s has more than %d letters: %s", q.name, len(q.mail), m.Header)
	}
	want := q.mail[i]
	if string(m.Header) != string(want.header()) {
		return fmt.Sprintf("%s has %q in place %d, %q is expected", q.name, m.Header, i, want.header())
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
		return fmt.Sprintf("%s: the body of %q is another one", q.name, m.Header)
	}
	return ""
}

// read reads from a master and gives the places that f gives. What f finds wrong
// counts only if that is still the master afterwards, and its disk is well.
func (c *client) read(ctx context.Context, f func(*store.Store) ([]store.Pos, string)) []store.Pos {
	for c.connect(ctx) {
		l, g := c.master, c.tenure
		var places []store.Pos
		var problem string
		if !l.do(requestTimeout, func() { places, problem = f(l.store) }) {
			c.master = nil
			continue
		}
		if g.over || !l.node.Leased() {
			sleep(c.rng, 1*ms, 50*ms)
			continue
		}
		if problem != "" {
			if l.disk.faulted || l.broken != nil {
				sleep(c.rng, 10*ms, time.Second)
				continue
			}
			c.w.checker.violation("%s: %s", c.name, problem)
		}
		return places
	}
	return nil
}
