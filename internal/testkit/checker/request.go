package checker

import (
	"slices"
	"time"
)

// A Request is an atomic set of sends and acknowledgements, such as a transaction. A request without
// a reply may or may not have taken effect, until the delivery of one of its messages decides that.
type Request struct {
	h         *History
	sends     []*attempt
	acks      []*Delivery
	effective bool
}

// A Message describes a message of a Request.
type Message struct {
	Key      Key
	Due      time.Time // see Rules.Delayed
	Volatile bool      // it is non-persistent, so a persistent message may overtake it
	Optional bool      // it may be lost
}

// Begin returns an empty request. The request must have no effect until Submit is called.
func (h *History) Begin() *Request { return &Request{h: h} }

// Send adds a message to the request. Each of the targets gets one copy.
func (r *Request) Send(m Message, to ...*Target) {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	a := r.h.add(m, to...)
	a.outcome, a.request = uncommitted, r
	r.sends = append(r.sends, a)
}

// Ack adds the acknowledgement of a delivery to the request.
func (r *Request) Ack(d *Delivery) {
	r.h.settle(d, func(c *copyState) { c.acks = append(c.acks, d) })
	// A request consumes a copy once, even if it acknowledges several deliveries of that copy.
	sameCopy := func(other *Delivery) bool { return other.Key == d.Key && other.Target == d.Target }
	r.acks = append(slices.DeleteFunc(r.acks, sameCopy), d)
}

// Submit records that the request may take effect from now on.
func (r *Request) Submit() {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	r.eachSend(func(a *attempt) {
		if a.outcome == uncommitted {
			a.outcome = invoked
		}
	})
	// If the request sends a message that cannot be lost, only the delivery of that message shows that
	// the acknowledgements have taken effect.
	if !slices.ContainsFunc(r.sends, (*attempt).isRequired) {
		r.setUnanswered(true)
	}
}

// Confirm records that the broker has confirmed the request.
func (r *Request) Confirm() {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	for _, a := range r.sends {
		r.h.confirm(a, "the broker", time.Now())
	}
	r.takeEffect()
}

// Refuse records that the request was rejected or rolled back.
func (r *Request) Refuse() {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	for _, a := range r.sends {
		r.h.abort(a, "refused", time.Now())
	}
	r.setUnanswered(false)
}

// takeEffect makes the request's messages required and its acknowledgements final.
func (r *Request) takeEffect() {
	if r.effective {
		return
	}
	r.effective = true
	r.eachSend(func(a *attempt) { a.proven = true })
	for _, d := range r.acks {
		r.h.settleLocked(d, func(a *attempt, c *copyState) { r.h.consume(d, a, c) })
	}
}

func (r *Request) eachSend(fn func(*attempt)) {
	for _, a := range r.sends {
		r.h.change(a, time.Now(), func() { fn(a) })
	}
}

func (r *Request) setUnanswered(unanswered bool) {
	for _, d := range r.acks {
		r.h.settleLocked(d, func(*attempt, *copyState) { d.unanswered = unanswered && !d.acked })
	}
}
