package openwire

import (
	"slices"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const (
	longestPoll = 2 * time.Second // a receive with a longer timeout does not count as polling; Spring and Camel wait for one second
	maxRivals   = 100
)

// rivals keeps messages away from a leaked consumer that has none yet. Unlike leaks, it needs no transactions. It holds
// the consumers of one selection that a client creates while it restores its state.
//
// With a prefetch of 0, the client's receive method sends a pull. If another session's consumer has had no message, a
// further consumer is asked to pull, and both wait for pullWait. A pull with a short timeout shows that the application
// polls the queue, so its other consumers are no listeners. They get their first message only when they have pulled too,
// or when the polling ones have closed.
//
// A client requests a prefetch only after its listeners have finished with the messages of the earlier connection.
// These ConsumerControls therefore provoke no acknowledgement of an unfinished message.
type rivals struct { // connection.mu guards the fields
	all   []*consumer
	until time.Time // the end of pullWait
}

// A rivalState is the part of rivals that belongs to one consumer.
type rivalState struct {
	joined bool        // constant
	tried  atomic.Bool // the consumer has had a delivery, or has pulled
	polls  atomic.Bool

	// consumer.calls guards these fields.
	asked    bool // the client's prefetch is 0
	withheld bool // the subscription's prefetch is 0
}

// joinRivals adds a consumer that has no subscription yet. The caller holds k.calls.
func (k *consumer) joinRivals() {
	c := k.c
	c.mu.Lock()
	g := c.mu.rivals[k.selection()]
	if k.rival.joined = len(g.all) < maxRivals && len(c.mu.rivals) < maxTracked; k.rival.joined {
		k.rival.withheld = slices.ContainsFunc(g.all, func(o *consumer) bool { return o.id.SessionID != k.id.SessionID && !o.rival.tried.Load() })
		if g.all = append(g.all, k); k.rival.withheld {
			g.until = time.Now().Add(pullWait)
		}
		c.mu.rivals[k.selection()] = g
	}
	c.mu.Unlock()
	if k.rival.withheld {
		k.askToPull()
		k.reviewRivals(0)
		k.reviewRivals(pullWait)
	}
}

// askToPull sets the client's prefetch to 0. The caller holds k.calls.
func (k *consumer) askToPull() {
	k.rival.asked = true
	k.c.send(&wire.ConsumerControl{ConsumerID: &k.id, Destination: toDestination(k.from)})
}

// pullsOnlyIfAsked reports whether a pull stems from askToPull, and requests no message. The client repeats such a pull
// after each later reconnect. The caller holds k.calls.
func (k *consumer) pullsOnlyIfAsked() bool {
	return k.mayLeak() && k.batches.requested > 0 && !k.prefetch.active
}

func (k *consumer) notePoll(wait time.Duration) {
	k.rival.polls.Store(wait > 0 && wait <= longestPoll)
	k.noteTried()
}

// noteTried ends the wait for the consumer's first message. It does not block.
func (k *consumer) noteTried() {
	if k.rival.joined && !k.rival.tried.Load() {
		k.rival.tried.Store(true)
		k.reviewRivals(0)
	}
}

// leaveRivals removes a closed consumer.
func (k *consumer) leaveRivals() {
	if !k.rival.joined {
		return
	}
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	g := k.c.mu.rivals[k.selection()]
	g.all = slices.DeleteFunc(slices.Clone(g.all), func(o *consumer) bool { return o == k })
	if k.c.mu.rivals[k.selection()] = g; len(g.all) == 0 {
		delete(k.c.mu.rivals, k.selection())
	}
	k.reviewRivals(0)
}

// reviewRivals withholds or allows the first message of k and its rivals after a delay.
func (k *consumer) reviewRivals(delay time.Duration) {
	time.AfterFunc(delay, func() {
		for _, o := range k.rivals().all {
			o.reviewFirstMessage()
		}
	})
}

func (k *consumer) rivals() rivals {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	return k.c.mu.rivals[k.selection()]
}

func (k *consumer) reviewFirstMessage() {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil || k.closed.Load() {
		return
	}
	r, g := &k.rival, k.rivals()
	polled := slices.ContainsFunc(g.all, func(o *consumer) bool { return o.rival.polls.Load() })
	withhold := !r.tried.Load() && (polled || time.Now().Before(g.until))
	switch {
	case withhold && !r.withheld:
		k.sub.SetPrefetch(0)
	case !withhold && r.withheld:
		if r.asked {
			r.asked = false
			k.sendPrefetch()
		}
		k.sub.SetPrefetch(k.batches.requested)
	}
	if r.withheld = withhold; withhold && polled && !r.asked {
		k.askToPull()
	}
}
