package master

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// lost reports whether the connection is ending although neither its client nor the broker has asked for that.
func (c *localConn) lost() bool {
	intended := c.SignedOff.Load() || c.interrupted()
	return !intended && !c.relaysMessages()
}

// relaysMessages reports whether the client is a bridge, a tool or a polling client. Those run no application that a message could kill.
func (c *localConn) relaysMessages() bool { return c.Info().Via != "" || c.Info().Polls || c.isTool() }

// An achievement has the messages that a connection has processed, for queue.Witness.
type achievement struct {
	dispatched atomic.Int64 // the dispatch of the last one from any stored queue, or 0

	mu       sync.Mutex
	searched map[*mailbox]processed // the queues that were searching for a poison message
}

type processed struct {
	dispatched int64
	probe      bool // one of the messages was a probe
}

// noteOutcome records the final outcome of a delivery.
func (a *achievement) noteOutcome(d *delivery, how broker.Outcome) {
	if how.Result != broker.Consumed || !d.isFromStoredQueue() {
		return
	}
	if a.dispatched.Load() < d.At {
		a.dispatched.Store(d.At)
	}
	if d.searched {
		a.mu.Lock()
		defer a.mu.Unlock()
		before := a.searched[d.source.box]
		put(&a.searched, d.source.box, processed{max(before.dispatched, d.At), before.probe || d.probed})
	}
}

func (a *achievement) takeSearched() map[*mailbox]processed {
	a.mu.Lock()
	defer a.mu.Unlock()
	searched := a.searched
	a.searched = nil
	return searched
}

func (d *delivery) isFromStoredQueue() bool { return d.hasEntry() && d.source.box.id != 0 }

// testify passes a witness to the machine of the mailbox.
func (b *mailbox) testify(w queue.Witness, dispatched int64) {
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		if b.machine != nil {
			b.machine.Testify(w, dispatched)
		}
	}})
}

// A lostProcess has the connections of an address that were lost within lossSpread, and so probably belonged to one process.
type lostProcess struct {
	until      time.Time
	holding    []*mailbox // the queues of their unsettled deliveries
	dispatched int64      // see achievement.dispatched
}

// add makes the process, which includes c, a witness in all queues from which it has held a message.
func (p *lostProcess) add(c *localConn, oldest map[*source]*delivery) {
	if now := time.Now(); now.After(p.until) {
		*p = lostProcess{until: now.Add(lossSpread)}
	}
	told := len(p.holding)
	if own := c.search.dispatched.Load(); own > p.dispatched {
		p.dispatched, told = own, 0
	}
	for l := range oldest {
		p.holding = append(p.holding, l.box)
	}
	if p.dispatched > 0 {
		for _, box := range p.holding[told:] {
			box.testify(queue.Witness{Address: c.clientAddress(), Foreign: true}, p.dispatched)
		}
	}
}

// reportLoss reports the end of the connection to the queues that it has consumed from, before its messages are returned.
//
// A connection that lives on may belong to a healthy worker beside a broken one, so only its end makes it a witness.
// After an intended end only a probe counts, which is all that a client with one message for each connection can show.
func (c *localConn) reportLoss() {
	lost, address := c.lost(), c.clientAddress()
	for box, p := range c.search.takeSearched() {
		if lost || p.probe && !c.relaysMessages() {
			box.testify(queue.Witness{Address: address}, p.dispatched)
		}
	}
	if !lost {
		return
	}
	oldest, unsettled := map[*source]*delivery{}, 0
	for d := range c.inProcess {
		if unsettled++; oldest[d.source] == nil {
			oldest[d.source] = d
		}
	}
	for l, loss := range c.master.trials.judge(c, oldest, unsettled == 1) {
		l.box.shard.inbox.post(event{kind: evFunc, call: func() {
			if l.box.machine != nil {
				l.box.machine.Lose(l.consumer, loss)
			}
		}})
	}
}

// inProcess yields the deliveries from stored queues that the application may be processing, each subscription's in the
// order of their IDs. The subscription's Mu is held meanwhile.
func (c *localConn) inProcess(yield func(*delivery) bool) {
	for _, s := range c.subscriptions() {
		if !s.inProcess(yield) {
			return
		}
	}
}

func (s *subscription) inProcess(yield func(*delivery) bool) (more bool) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if len(s.sources) == 1 && s.sources[0].box.id == 0 {
		return true
	}
	for d := range s.outstanding() {
		counts := d.isFromStoredQueue() && !d.Kept()
		if counts && !yield(d) {
			return false
		}
	}
	return true
}

// propLosses has the queue.Entry.Losses of a message while a negotiated bridge forwards it. A crash leaves its broker
// without a consumer, so a poison message may cross the bridge each time.
const propLosses = "quorate-lost-deliveries"

// withLosses returns the message of e for a negotiated bridge.
func withLosses(m *message.Message, e *queue.Entry) *message.Message {
	if n := e.Losses(); n > 0 {
		return m.With(propLosses, strconv.Itoa(n))
	}
	if _, forged := m.Property(propLosses); forged {
		return m.Without(propLosses)
	}
	return m
}

// takeLosses moves the count of withLosses from a message of a negotiated bridge to s.
func takeLosses(s *outgoing, m *message.Message) *message.Message {
	if _, has := m.Property(propLosses); !has {
		return m
	}
	if n, err := strconv.ParseUint(textProperty(m, propLosses), 10, 30); err == nil {
		s.failed.losses = uint32(n)
	}
	return m.Without(propLosses)
}

// failures describes the deliveries that a message has had before it arrives in a queue.
type failures struct {
	count  uint32 // see queue.Entry.Count
	losses uint32 // see queue.Entry.Losses; they are not stored
}

// applyTo initializes the entry of an arriving message.
func (f failures) applyTo(e *queue.Entry) {
	if f.count > 0 {
		e.Count, e.Redelivered, e.Inherited = f.count, true, false
	}
	if f.losses > 0 {
		e.InheritLosses(int(f.losses))
	}
}
