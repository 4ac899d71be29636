package workload

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A consumer settles the deliveries of one subscription in random ways.
type consumer struct {
	*client
	source  string
	box     *checker.Target
	headers []string  // of the SUBSCRIBE
	late    bool      // it starts after the faults, and finds a backlog
	rejects bool      // it rejects some messages
	forward *producer // if not nil, each transaction also sends a message
	xa      bool
	stalls  bool // it holds one message until the faults have ended
	exact   bool // it has received every message that its queue has delivered, apart from the first

	subscribed   bool   // a subscription was confirmed
	subscription string // id of the current one
	cumulative   bool
	final        bool                 // it has subscribed after the faults
	seen         map[checker.Key]bool // only if exact
	held         []delivery
	received     []*checker.Delivery // all deliveries of the subscription
}

// A delivery is a message that a consumer has not settled.
type delivery struct {
	*checker.Delivery
	id string
}

func (c *consumer) start() { spawn(c.consuming, c.name, c.run) }

func (c *consumer) run() {
	if c.late {
		<-c.finishing
	}
	for !closed(c.drained) {
		if c.connect() {
			c.subscribe()
		}
		if c.stalls && !closed(c.finishing) {
			c.stall()
		} else if len(c.held) > 0 {
			c.think()
			c.step()
		} else {
			c.idle()
		}
	}
	c.awaitAnswers(0)
	c.disconnect()
}

// stall is like idle, but also returns when the faults have ended.
func (c *consumer) stall() {
	if c.conn != nil {
		select {
		case <-c.changed:
		case <-c.finishing:
		}
	}
}

// idle waits for a frame, the end of the connection or the end of the round.
func (c *consumer) idle() {
	if c.conn != nil {
		select {
		case <-c.changed:
		case <-c.drained:
		}
	}
}

func (c *consumer) subscribe() {
	c.receive, c.held, c.subscription, c.cumulative = c.delivered, nil, c.newID(), !c.rejects && c.chance(3)
	c.received = nil
	mode := "client-individual"
	if c.cumulative {
		mode = "client"
	}
	prefetch := oneOf(c.Workload, 1, 3, 10, 50)
	if closed(c.finishing) {
		// The previous subscription may have lost the deliveries that followed its acknowledgements.
		c.exact = c.exact && !c.final && !(c.stalls && len(c.seen) > 1)
		prefetch, c.final = 50, true
	} else if c.stalls {
		prefetch = 1
	}
	headers := []string{"id", c.subscription, "destination", c.source, "ack", mode, "activemq.prefetchSize", strconv.Itoa(prefetch)}
	if c.call("SUBSCRIBE", nil, append(headers, c.headers...)...) == nil {
		c.subscribed = true
	} else {
		c.disconnect()
	}
}

func (c *consumer) delivered(f *wire.Frame) {
	if c.protocol == amqp && f.Headers["subscription"] != c.subscription {
		return // the detach has released the message, and another consumer may already have it
	}
	key, again := c.keyOf(f.Body), f.Headers["redelivered"] == "true"
	if !again && f.Headers["subscription"] != c.subscription && c.history.Overtaken(key, c.box) {
		return
	}
	d := delivery{c.history.Received(checker.Delivery{Key: key, Target: c.box, Queue: c.source, Redelivered: again}), f.Headers["ack"]}
	c.noteReceived(c.source, key)
	c.logf("receives %v as %s, redelivered %v", key, d.id, again)
	if c.exact {
		c.checkFlag(key, again)
	}
	if f.Headers["subscription"] == c.subscription {
		c.held, c.received = append(c.held, d), append(c.received, d.Delivery)
	}
}

// checkFlag reports a redelivered flag on a message that was never delivered.
func (c *consumer) checkFlag(key checker.Key, flagged bool) {
	if c.seen == nil {
		c.seen = map[checker.Key]bool{}
	}
	excused := c.recovered || c.stalls && len(c.seen) == 0 // a disconnect may have lost the first delivery
	if flagged && !c.seen[key] && !excused {
		c.Fail("%v has the redelivered flag at its first delivery from %s", key, c.source)
	}
	c.seen[key] = true
}

func (c *consumer) step() {
	switch calm := closed(c.finishing) || c.resumes; {
	case c.conn == nil:
	case !calm && c.chance(40):
		if c.disconnect(); c.chance(3) {
			time.Sleep(c.upTo(3 * time.Second))
		}
	case !calm && c.chance(20):
		c.resubscribe()
	case c.rejects && !calm && c.chance(3):
		d := c.held[0]
		c.held = c.held[1:]
		c.post(nil, "NACK", nil, "id", d.id)
	case c.forward != nil || !calm && c.chance(3):
		c.transact(!calm && c.chance(8))
	default:
		c.acknowledge()
	}
}

// resubscribe returns the held messages to the broker.
func (c *consumer) resubscribe() {
	if c.protocol == amqp { // a detach returns the prefetched messages as unread
		for _, d := range c.received {
			c.history.Unread(d)
		}
	}
	c.post(nil, "UNSUBSCRIBE", nil, "id", c.subscription)
	c.subscribe()
}

// take moves one delivery into a request, or several in the cumulative mode. It returns the id to
// acknowledge.
func (c *consumer) take(r *checker.Request) string {
	last := c.Rand.IntN(len(c.held))
	first, id := last, c.held[last].id
	if c.cumulative {
		first = 0
	}
	for _, d := range c.held[first : last+1] {
		r.Ack(d.Delivery)
	}
	c.held = slices.Delete(c.held, first, last+1)
	return id
}

func (c *consumer) acknowledge() {
	for n := 1 + c.Rand.IntN(8); n > 0 && len(c.held) > 0 && c.conn != nil; n-- {
		r := c.history.Begin()
		id := c.take(r)
		c.post(submit(r), "ACK", nil, "id", id)
	}
}

func (c *consumer) transact(abort bool) {
	t := c.begin(c.xa)
	for n := 1 + c.Rand.IntN(8); n > 0 && len(c.held) > 0; n-- {
		c.post(nil, "ACK", nil, append([]string{"id", c.take(t.Request)}, t.headers...)...)
	}
	if c.forward != nil {
		body, headers := c.forward.compose(t.Request)
		c.post(nil, "SEND", body, append(headers, t.headers...)...)
	}
	if c.chance(2) {
		c.think()
	}
	if abort {
		c.post(nil, "ABORT", nil, t.headers...)
		c.resubscribe()
	} else if !t.commit() {
		c.disconnect()
	}
}
