package bridge

import (
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// copies recognise messages of topics that several subscriptions bring, as one to "prices.>" and
// one to "prices.eu" do: one of them is forwarded, and all are acknowledged when that is confirmed.
type dedup struct {
	mu        sync.Mutex
	direction direction
	flows     []*flow // that take this way, the oldest first
	inFlight  map[dedupKey]*transfer
	recent    map[dedupKey]struct{} // confirmed
	order     []dedupKey            // of recent, a ring that grows to keep entries
	keep      int
	next      int

	returning delayLine // messages that go back to an ActiveMQ
}

// keptCopies is the least number of confirmed messages that are remembered. The prefetch does not bound
// how far one subscription can fall behind another.
const minDedupHistory = 16384

type dedupKey struct {
	identity string // not the JMSMessageID, which an application may choose
	dest     wire.Destination
}

func (p *transfer) key() dedupKey { return dedupKey{p.id.Identity(), *p.dest} }

// A way is the direction from one broker to another, by their identifiers.
type direction struct{ from, to string }

// allCopies has those of each way, which several connectors may take.
type dedupRegistry struct {
	mu          sync.Mutex
	byDirection map[direction]*dedup
}

// join returns the copies of the way that a flow takes.
func (a *dedupRegistry) join(f *flow) *dedup {
	w := direction{f.fromID.Value, f.toID.Value}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.byDirection[w]
	if c == nil {
		c = &dedup{direction: w, inFlight: map[dedupKey]*transfer{}, recent: map[dedupKey]struct{}{}, keep: max(2*f.terms.Prefetch, minDedupHistory)}
		a.byDirection[w] = c
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flows = append(c.flows, f)
	return c
}

func (a *dedupRegistry) leave(f *flow) {
	if a.remove(f) {
		f.dedup.returning.wait()
	}
}

// remove reports whether the flow was the last one of its way.
func (a *dedupRegistry) remove(f *flow) (last bool) {
	c := f.dedup
	a.mu.Lock()
	defer a.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flows = slices.DeleteFunc(c.flows, func(o *flow) bool { return o == f }); len(c.flows) == 0 {
		delete(a.byDirection, c.direction)
	}
	return len(c.flows) == 0
}

// first returns the oldest flow of this way, and whether there are others.
func (c *dedup) first() (f *flow, shared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.oldest(), len(c.flows) > 1
}

// oldest returns the oldest flow whose connection has not ended. mu is held.
func (c *dedup) oldest() *flow {
	i := slices.IndexFunc(c.flows, func(f *flow) bool { return f.to.Err() == nil })
	return c.flows[max(i, 0)]
}

// send forwards a message unless a copy of it was. All of this way go through the connection of one flow:
// through several they would lose their order.
func (c *dedup) send(via *peer.Peer, p *transfer, in *wire.MessageDispatch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := p.key()
	if other := c.inFlight[k]; other != nil {
		other.duplicates = append(other.duplicates, p) // is settled with it
		return nil
	}
	if _, ok := c.recent[k]; ok {
		return errDuplicate
	}
	err := c.oldest().transmit(via, p, in)
	if err == nil {
		c.inFlight[k], p.registered = p, true
	}
	return err
}

// errCopy is for a message of which a copy was confirmed.
var errDuplicate = errors.New("the other side has it")

// end takes a message that is no longer under way, and returns its copies.
func (c *dedup) finish(p *transfer, confirmed bool) []*transfer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.registered {
		return nil
	}
	k := p.key()
	delete(c.inFlight, k)
	if confirmed {
		if c.next == len(c.order) {
			c.order = append(c.order, dedupKey{})
		}
		delete(c.recent, c.order[c.next])
		c.recent[k], c.order[c.next] = struct{}{}, k
		c.next = (c.next + 1) % c.keep
	}
	return p.duplicates
}
