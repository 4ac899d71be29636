package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/store"
)

// requestTimeout is how long a client waits for a response before it reconnects.
const requestTimeout = 15 * time.Second

// A client runs one operation at a time on its own queues, so their exact contents are known. If
// the outcome of an operation is unknown, the client retries until it gets a result. The retry must
// show that the earlier attempt took effect completely or not at all.
type client struct {
	w              *World
	name           string
	rng            *rand.Rand
	master         *process    // the process that the client is connected to
	tenure         *masterTerm // the master's term at the time of the connection
	queues         []*modelQueue
	sent           uint64 // last sequence number
	pauseRequested bool   // set by compareNodes
	paused         bool
}

// A modelQueue holds the expected contents of a queue.
type modelQueue struct {
	name     string
	id       store.QueueID
	messages []modelMessage
}

// A modelMessage is an expected message. Its header and body are derived from its name and size.
type modelMessage struct {
	name string
	size int
}

func newClient(w *World, n int) *client {
	c := &client{w: w, name: fmt.Sprintf("c%d", n), rng: rand.New(rand.NewPCG(w.seed, uint64(100+n)))}
	for _, q := range []string{"in", "out", "dead"} {
		c.queues = append(c.queues, &modelQueue{name: c.name + "." + q})
	}
	return c
}

func (c *client) run(ctx context.Context) {
	c.create(ctx)
	for ctx.Err() == nil {
		sleep(c.rng, c.w.pause[0], c.w.pause[1])
		if c.pauseRequested {
			c.verifyQueues(ctx)
			c.idle()
		}
		in, out, dead := c.queues[0], c.queues[1], c.queues[2]
		switch k := c.rng.IntN(20); {
		case k < 8 && len(in.messages) < c.w.maxDepth:
			c.send(ctx, in)
		case k < 10 && len(in.messages) < c.w.maxDepth && len(out.messages) < c.w.maxDepth:
			c.send(ctx, in, out)
		case k < 14:
			c.consume(ctx, c.queues[c.rng.IntN(3)], nil)
		case k < 16:
			c.consume(ctx, in, out)
		case k < 18:
			c.deadLetter(ctx, in, dead)
		case k < 19:
			c.verifyQueues(ctx)
		default:
			c.purge(ctx, dead)
		}
	}
}

// idle blocks while a pause is requested.
func (c *client) idle() {
	c.paused = true
	for c.pauseRequested {
		time.Sleep(10 * ms)
	}
	c.paused = false
}

// errNoResponse means that a request timed out or that the master's process died.
var errNoResponse = errors.New("no response")

// connect finds a master.
func (c *client) connect(ctx context.Context) bool {
	for ctx.Err() == nil {
		if c.master != nil && !c.tenure.ended && !c.master.killed {
			return true
		}
		if c.master = c.w.master(); c.master != nil {
			c.tenure = c.master.tenure
			return true
		}
		sleep(c.rng, 5*ms, 200*ms)
	}
	return false
}

// propose sends a batch over the current connection.
func (c *client) propose(b *store.Batch) (r store.Result, err error) {
	type answer struct {
		r   store.Result
		err error
	}
	l, g := c.master, c.tenure
	answers := make(chan answer, 1)
	go func() {
		l.h.w.Enter(l.slot)
		sleep(c.rng, 0, 3*ms) // network delay; longer if the process is paused
		l.store.ProposeTo(replicated{l.node, g.term}, b, func(r store.Result, err error) { answers <- answer{r, err} })
	}()
	timer := time.NewTimer(requestTimeout)
	defer timer.Stop()
	select {
	case a := <-answers:
		return a.r, a.err
	case <-l.dead:
	case <-timer.C:
		c.w.story.logf(c.name, "disconnects from %s after a timeout", l.h.name)
	}
	c.master = nil
	return r, errNoResponse
}

// proposeWithRetry proposes the batch that build fills until the outcome is known. retried reports
// that an earlier attempt may have taken effect.
func (c *client) proposeWithRetry(ctx context.Context, build func(*store.Batch)) (r store.Result, retried, ok bool) {
	for c.connect(ctx) {
		b := &store.Batch{}
		build(b)
		r, err := c.propose(b)
		if err == nil {
			c.w.checker.confirm(b.Len())
			return r, retried, true
		}
		if !errors.Is(err, store.ErrRefused) {
			retried = true
			c.w.story.logf(c.name, "outcome unknown: %v", err)
		}
		sleep(c.rng, 1*ms, 50*ms)
	}
	return r, retried, false
}

// expect checks the results of a batch. Either all operations must have succeeded, or the batch was
// retried after an earlier attempt took effect. In the second case, each operation must return the
// corresponding code in the parameter again.
func (c *client) expect(label string, r store.Result, retried bool, again ...store.Code) {
	first, second := 0, 0
	for i, o := range r.Ops {
		if o.Code == store.Done {
			first++
		}
		if retried && i < len(again) && o.Code == again[i] {
			second++
		}
	}
	if n := len(again); len(r.Ops) != n || first != n && second != n {
		c.w.checker.violation("%s: %s: %+v, retried: %v", c.name, label, r.Ops, retried)
	}
}

func (c *client) create(ctx context.Context) {
	r, _, ok := c.proposeWithRetry(ctx, func(b *store.Batch) {
		for _, q := range c.queues {
			b.CreateQueue(store.KindQueue, q.name, nil)
		}
	})
	if !ok {
		return
	}
	for i, q := range c.queues {
		q.id = r.Ops[i].Queue
	}
}
