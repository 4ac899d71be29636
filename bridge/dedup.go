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
type copies struct {
	mu       sync.Mutex
	way      way
	flows    []*flow // that take this way, the oldest first
	underWay map[copyKey]*passing
	recent   map[copyKey]struct{} // confirmed
	order    []copyKey            // of recent, a ring that grows to keep entries
	keep     int
	next     int

	returning delayLine // messages that go back to an ActiveMQ
}

// keptCopies is the least number of confirmed messages that are remembered. The prefetch does not bound
// how far one subscription can fall behind another.
const keptCopies = 16384

type copyKey struct {
	identity string // not the JMSMessageID, which an application may choose
	of       wire.Destination
}

func (p *passing) key() copyKey { return copyKey{p.id.Identity(), *p.of} }

// A way is the direction from one broker to another, by their identifiers.
type way struct{ from, to string }

// allCopies has those of each way, which several connectors may take.
type allCopies struct {
	mu    sync.Mutex
	byWay map[way]*copies
}

// join returns the copies of the way that a flow takes.
func (a *allCopies) join(f *flow) *copies {
	w := way{f.fromID.Value, f.toID.Value}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.byWay[w]
	if c == nil {
		c = &copies{way: w, underWay: map[copyKey]*passing{}, recent: map[copyKey]struct{}{}, keep: max(2*f.terms.Prefetch, keptCopies)}
		a.byWay[w] = c
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flows = append(c.flows, f)
	return c
}

func (a *allCopies) leave(f *flow) {
	if a.remove(f) {
		f.copies.returning.wait()
	}
}

// remove reports whether the flow was the last one of its way.
func (a *allCopies) remove(f *flow) (last bool) {
	c := f.copies
	a.mu.Lock()
	defer a.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flows = slices.DeleteFunc(c.flows, func(o *flow) bool { return o == f }); len(c.flows) == 0 {
		delete(a.byWay, c.way)
	}
	return len(c.flows) == 0
}

// first returns the oldest flow of this way, and whether there are others.
func (c *copies) first() (f *flow, shared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.oldest(), len(c.flows) > 1
}

// oldest returns the oldest flow whose connection has not ended. mu is held.
func (c *copies) oldest() *flow {
	i := slices.IndexFunc(c.flows, func(f *flow) bool { return f.to.Err() == nil })
	return c.flows[max(i, 0)]
}

// send forwards a message unless a copy of it was. All of this way go through the connection of one flow:
// through several they would lose their order.
func (c *copies) send(via *peer.Peer, p *passing, in *wire.MessageDispatch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := p.key()
	if other := c.underWay[k]; other != nil {
		other.others = append(other.others, p) // is settled with it
		return nil
	}
	if _, there := c.recent[k]; there {
		return errCopy
	}
	err := c.oldest().transmit(via, p, in)
	if err == nil {
		c.underWay[k], p.copied = p, true
	}
	return err
}

// errCopy is for a message of which a copy was confirmed.
var errCopy = errors.New("the other side has it")

// end takes a message that is no longer under way, and returns its copies.
func (c *copies) end(p *passing, confirmed bool) []*passing {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.copied {
		return nil
	}
	k := p.key()
	delete(c.underWay, k)
	if confirmed {
		if c.next == len(c.order) {
			c.order = append(c.order, copyKey{})
		}
		delete(c.recent, c.order[c.next])
		c.recent[k], c.order[c.next] = struct{}{}, k
		c.next = (c.next + 1) % c.keep
	}
	return p.others
}
