package bridge

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A dedup detects topic messages that arrive through overlapping subscriptions, such as "prices.>"
// and "prices.eu". It forwards one copy, and all copies are acknowledged when that copy is
// confirmed.
type dedup struct {
	mu        sync.Mutex
	direction direction
	flows     []*flow // flows in this direction, oldest first
	inFlight  map[dedupKey]*transfer
	recent    history
	keep      int     // the size of recent
	rejected  history // forwarded and dead-lettered; these can leave recent before a full dead letter queue returns them
	confirmed atomic.Uint64

	returning delayLine // delays the messages that return to an ActiveMQ broker that they have already passed
}

// minDedupHistory is the minimum number of confirmed messages that a dedup remembers. A history of
// the size of the prefetch would be too short, because one subscription can lag behind another by
// more than the prefetch.
const minDedupHistory = 32768

// maxRejected is the size of dedup.rejected. It covers the messages that 16 subscriptions hold for a full dead letter queue
// (maxHeld in package broker, and a few pages). If more return, they are forwarded again.
const maxRejected = 400_000

// A history holds recently confirmed messages.
type history struct {
	numbers map[dedupKey]uint64 // from dedup.confirmed
	order   []dedupKey          // the keys of numbers, in a ring buffer
	next    int
}

// add records a message. It forgets the oldest one if the history already has keep messages.
func (h *history) add(k dedupKey, number uint64, keep int) {
	if h.numbers == nil {
		h.numbers = map[dedupKey]uint64{}
	}
	if h.next == len(h.order) {
		h.order = append(h.order, dedupKey{})
	}
	delete(h.numbers, h.order[h.next])
	h.numbers[k], h.order[h.next] = number, k
	h.next = (h.next + 1) % keep
}

// A dedupKey is a digest, so that the size of a history does not depend on names that clients choose.
type dedupKey [16]byte

// key includes the hops, because a copy from a shorter route can reach more brokers.
func (p *transfer) key() dedupKey {
	id := p.id.Identity() // not the JMSMessageID, which an application may choose
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %d %s%s%s", p.hops, p.dest.Kind, len(id), len(p.sender), id, p.sender, p.dest.Name))
	return dedupKey(sum[:])
}

// A direction is an ordered pair of broker IDs, source and target, with the login at the target. The flows
// of a direction send on one connection, so they must have the same permissions. A password can be a token,
// which names the user, and so can the certificate of a TLS connection.
type direction struct {
	from, to, user, password string
	secure                   bool
}

// A dedupRegistry holds one dedup for each direction. Several connectors can share a direction.
type dedupRegistry struct {
	mu          sync.Mutex
	byDirection map[direction]*dedup
}

// join adds f to the dedup of its direction and returns that dedup.
func (a *dedupRegistry) join(f *flow) *dedup {
	w := direction{f.fromID.Value, f.toID.Value, f.terms.RemoteUser, f.terms.RemotePassword, f.secure}
	if f.inward {
		w.user, w.password, w.secure = f.terms.User, f.terms.Password, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.byDirection[w]
	if c == nil {
		c = &dedup{direction: w, inFlight: map[dedupKey]*transfer{}, keep: max(2*f.terms.Prefetch, minDedupHistory)}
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

// remove removes f from its dedup and reports whether f was the last flow in its direction.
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

// first returns the oldest flow in this direction, and whether other flows share the direction.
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

// send forwards a message unless a copy has already been forwarded. All messages in this direction
// use the connection of one flow, because several connections would reorder them.
func (c *dedup) send(via *peer.Peer, p *transfer, in *wire.MessageDispatch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := p.key()
	if other := c.inFlight[k]; other != nil {
		other.duplicates = append(other.duplicates, p) // settled together with the first copy
		return nil
	}
	if c.isRepetition(k, p, in) {
		return errDuplicate
	}
	err := c.oldest().transmit(via, p, in)
	if err == nil {
		c.inFlight[k], p.registered = p, true
	}
	return err
}

// isRepetition reports whether the target has confirmed a copy of a message and needs no other. mu is held.
func (c *dedup) isRepetition(k dedupKey, p *transfer, in *wire.MessageDispatch) bool {
	n, confirmed := c.recent.numbers[k]
	if p.undelivered != nil {
		return confirmed || c.rejected.numbers[k] != 0
	}
	// Only the target knows whether a subscriber still needs a resend. A copy from after p.opened is an overlap.
	resend := in.RedeliveryCounter > 0 && p.demand.durable() && isQuorate(p.f.to)
	return confirmed && (!resend || n > p.opened)
}

// errDuplicate is returned for a message of which the target has already confirmed a copy.
var errDuplicate = errors.New("the target broker already has the message")

// finish records that a message is no longer in flight, and returns its duplicates.
func (c *dedup) finish(p *transfer, confirmed bool) []*transfer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.registered {
		return nil
	}
	k := p.key()
	delete(c.inFlight, k)
	if confirmed {
		n := c.confirmed.Add(1)
		if c.recent.add(k, n, c.keep); p.undelivered != nil {
			c.rejected.add(k, n, maxRejected)
		}
	}
	return p.duplicates
}
