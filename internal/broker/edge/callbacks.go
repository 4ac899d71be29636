package edge

import (
	"sync"

	"github.com/quorate/quorate/internal/broker/relaywire"
)

// callbacks runs the code of the protocols for an edge, in the order of the master's frames. It
// is separate from the goroutine that reads the relay stream. A protocol may therefore wait for the
// result of a call while it runs a callback, or while it holds a lock that a callback needs.
// Connect and Subscribe are the exceptions, because they wait for the earlier callbacks.
type callbacks struct {
	mu      sync.Mutex
	queue   []callback
	spare   []callback
	running bool // the goroutine ends when the queue is empty
}

// A callback is a delivery, the answer to a request, or a function.
type callback struct {
	delivery *delivery
	request  *request
	answer   answer
	fn       func()
}

func (cs *callbacks) post(c callback) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.queue = append(cs.queue, c); !cs.running {
		cs.running = true
		go cs.run()
	}
}

func (cs *callbacks) run() {
	var batch []callback
	for {
		cs.mu.Lock()
		if batch != nil && cap(batch) <= 1<<12 {
			cs.spare = batch[:0]
		}
		if len(cs.queue) == 0 {
			cs.running = false
			cs.mu.Unlock()
			return
		}
		batch, cs.queue, cs.spare = cs.queue, cs.spare, nil
		cs.mu.Unlock()
		for i := range batch {
			switch c := &batch[i]; {
			case c.delivery != nil:
				c.delivery.sub().line.Outlet.Deliver(&c.delivery.Delivery)
			case c.request != nil:
				c.request.complete(&c.answer)
			default:
				c.fn()
			}
		}
		clear(batch)
	}
}

// later runs fn after the earlier callbacks.
func (e *Edge) later(fn func()) { e.callbacks.post(callback{fn: fn}) }

// finish passes the outcome of a request that is no longer registered to its caller.
func (e *Edge) finish(q *request, a *answer) {
	if a.err != nil && q.Kind == relaywire.RequestSend {
		e.countLostSend(q, a.err)
	}
	if q.waiter != nil {
		copied := *a
		q.waiter <- &copied
	}
	if q.started != nil && q.Kind == relaywire.RequestSend && a.flags&relaywire.AnswerRefused != 0 {
		q.started <- a.err
		return
	}
	if q.done != nil || q.result != nil || a.err != nil {
		e.callbacks.post(callback{request: q, answer: *a})
	}
	if q.started != nil { // the caller may be a callback
		q.started <- nil
	}
}
