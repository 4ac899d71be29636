package master

import (
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A pipeline completes the requests of one connection in order, whether or not they are logged. A
// request that logs nothing waits for the earlier requests, so that it takes effect after them
// [S2]. It waits only for their effects, not for their done callbacks, which another goroutine may
// still be running.
type pipeline struct {
	effects sync.Mutex // held while the effects of requests are applied

	mu       sync.Mutex
	ops      []*op
	head     int // index of the next op whose callback is due
	acted    int // index of the next op whose effect is due or running; never less than head
	draining bool
	delayed  *op   // the last op that the log may delay, unless it has an outcome or a client waits behind it
	err      error // the first refused or unknown outcome, which also fails all later requests [M11]

	producerKey   producerKey   // only the sending goroutine uses it
	discardPermit discardPermit // only the sending goroutine uses it
}

// An op is one request in a pipeline.
type op struct {
	c          *localConn
	name       string
	bytes      int64       // in-flight bytes that are released when the op is applied
	shardBytes int64       // in-flight bytes that the shards release after handling the message; the pipeline releases them if the op fails
	claimed    int64       // see usage.claim
	backlog    int64       // bytes in the workBacklog
	room       reservation // released when the op has had its effect
	noReply    bool        // no client waits for the op
	ready      bool        // the outcome is known
	err        error       // the outcome
	local      func()      // the effect of an unlogged request, or an additional effect of a logged one
	done       func(error) // the caller's callback; may be nil

	// applied is called with the result of a logged request, in log order, before the op completes.
	// Its error is passed to done.
	applied func(*op, store.Result) error
	undo    func(*op) // called if the request failed; may be nil
	send    *outgoing // set by newSendOp
	memory  *sendOp   // set by newSendOp
	ack     *ackSet   // set by newAckOp
	work    *txWork   // set for a commit
}

// A sendOp is the memory of a logged send. It is reused, because fresh memory is the largest cost of a small message.
type sendOp struct {
	op
	outgoing
	outcomeFunc func(store.Result, error) // op.outcome, bound once
}

var sendOps = sync.Pool{New: func() any { return new(sendOp) }}

// newSendOp and newAckOp allocate an op together with the data of its kind. Every message needs one
// of each, so an op does not include the data of both kinds.
func newSendOp(name string, s *outgoing, done func(error)) *op {
	both := sendOps.Get().(*sendOp)
	if both.outcomeFunc == nil {
		both.outcomeFunc = both.outcome
	}
	both.op, both.outgoing = op{name: name, done: done, send: &both.outgoing, memory: both}, *s
	return &both.op
}

// recycle ends the use of a complete op. It clears the op, so that a late reader fails.
func (o *op) recycle() {
	if both := o.memory; both != nil {
		both.op, both.outgoing = op{}, outgoing{}
		sendOps.Put(both)
	}
}

func newAckOp(name string, done func(error)) *op {
	both := &struct {
		op
		ackSet
	}{name: name, done: done}
	both.ack = &both.ackSet
	return &both.op
}

// submit adds a request that needs no log entry.
func (c *localConn) submit(o *op) {
	o.c, o.ready = c, true
	c.enqueue(o)
	c.pipe.drain()
}

// enqueue adds a request that proposes nothing now. If the client waits for it, the log must not delay the earlier ones.
func (c *localConn) enqueue(o *op) {
	if c.pipe.add(o, false) {
		c.master.hurryLog()
	}
}

// submitSends is submitTagged for a request that adds messages only in memory; see handoverProgress.fence.
func (c *localConn) submitSends(o *op, t requestTag) {
	if !c.master.handover.unlessFenced(func() { c.submitTagged(o, t) }) {
		o.err = transferError(o.name)
		c.submit(o)
	}
}

// propose adds a request and proposes its batch.
func (c *localConn) propose(o *op, b *store.Batch) {
	o.c = c
	if c.pipe.add(o, o.noReply); o.noReply {
		b.Later()
	}
	if o.memory != nil {
		c.master.propose(b, o.memory.outcomeFunc)
	} else {
		c.master.propose(b, o.outcome)
	}
}

// outcome receives the result of a proposal, on the goroutine that applies the log.
func (o *op) outcome(res store.Result, err error) {
	if err == nil {
		err = o.applied(o, res)
	} else {
		err = storeError(o.name, err)
	}
	if err == errNumberUsed && o.c.formerID != "" { // the client of a salvaged connection may have resent the message
		err = &broker.Error{Kind: broker.KindUnknown, Op: o.name, Err: err}
	} else if err == errNumberUsed {
		o.sendUnchecked()
		return
	}
	if o.bytes > 0 {
		o.c.master.usage.applied.Add(o.claimed)
		o.c.master.admission.release(o.bytes)
	}
	o.setBacklog(0) // an earlier request of this connection must not hold up the other senders
	p := &o.c.pipe
	p.mu.Lock()
	o.ready, o.err = true, err
	if p.delayed == o {
		p.delayed = nil
	}
	p.mu.Unlock()
	p.drain()
}

// countUnlogged adds the messages that o settles to the unlogged work, or subtracts them.
func (o *op) countUnlogged(sign int64) {
	if o.ack != nil {
		o.ack.countUnlogged(sign)
	} else if o.work != nil {
		o.work.countUnlogged(sign)
	}
}

// add appends o, which the log may delay if delayed is set. It reports whether a client now waits behind a delayed op.
func (p *pipeline) add(o *op, delayed bool) (waits bool) {
	o.countUnlogged(1)
	o.setBacklog(o.weight())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ops = append(p.ops, o)
	if delayed {
		p.delayed = o
	} else if !o.noReply {
		waits, p.delayed = p.delayed != nil, nil
	}
	return waits
}

// isEmpty reports whether all requests are complete.
func (p *pipeline) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ops) == 0
}

// applyEffects applies the effects of the ready requests, up to the first request that is not
// ready.
func (p *pipeline) applyEffects() {
	p.effects.Lock()
	defer p.effects.Unlock()
	for o := p.nextEffect(false); o != nil; o = p.nextEffect(true) {
		if o.err == nil && o.local != nil {
			o.local()
		}
		o.room.releaseAfterArrival()
	}
}

// nextEffect advances to the next ready request that has an effect, and returns it or nil. applied means that the
// previous result has had its effect. Only then may another goroutine run that request's callback.
func (p *pipeline) nextEffect(applied bool) *op {
	p.mu.Lock()
	defer p.mu.Unlock()
	if applied {
		p.acted++
	}
	for ; p.acted < len(p.ops) && p.ops[p.acted].ready; p.acted++ {
		o := p.ops[p.acted]
		o.countUnlogged(-1)
		o.setBacklog(0)
		if p.err != nil {
			o.err = p.err
		} else if broker.EndsConnection(o.err) {
			p.err = o.err
		}
		if o.local != nil || o.room != nil {
			return o
		}
	}
	return nil
}

// next advances to the next request that has failed or whose callback is due, and returns it or nil.
// A caller that gets a request is the drainer until it gets nil. Meanwhile, other callers get nil.
func (p *pipeline) next(drainer bool) *op {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.draining && !drainer {
		return nil
	}
	for p.head < p.acted {
		o := p.ops[p.head]
		p.ops[p.head] = nil
		p.head++
		if p.head == len(p.ops) || p.head > 64 && p.head > len(p.ops)/2 {
			p.ops, p.acted, p.head = slices.Delete(p.ops, 0, p.head), p.acted-p.head, 0
		}
		if o.err != nil || o.done != nil {
			p.draining = true
			return o
		}
		o.recycle()
	}
	p.draining = false
	return nil
}

// drain completes the ready requests at the front of the pipeline. Only one goroutine at a time
// runs the callbacks.
func (p *pipeline) drain() {
	p.applyEffects()
	for o := p.next(false); o != nil; o = p.next(true) {
		if o.err != nil {
			o.failed()
		}
		if o.done != nil {
			o.done(o.err)
		}
		if broker.EndsConnection(o.err) {
			o.c.Fail(o.err)
		}
		o.recycle()
	}
}

// failed releases and reverts what a failed request has taken.
func (o *op) failed() {
	if o.shardBytes > 0 {
		o.c.master.admission.release(o.shardBytes)
	}
	if o.undo != nil && !errors.Is(o.err, broker.ErrUnknown) {
		o.undo(o)
	}
	if o.send != nil && o.send.kind == unconfirmedSend && !broker.EndsConnection(o.err) {
		o.c.LogRefusal(o.send.msg, o.err)
	}
}

// storeError converts an error of the store to an Error.
func storeError(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, store.ErrUnknown):
		return &broker.Error{Kind: broker.KindUnknown, Op: op, Err: err}
	case errors.Is(err, store.ErrRefused):
		return &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: err}
	case errors.Is(err, store.ErrTooLarge), errors.Is(err, store.ErrLevel):
		return &broker.Error{Kind: broker.KindResourceLimit, Op: op, Err: err}
	}
	return &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
}
