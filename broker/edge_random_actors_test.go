package broker_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/message"
)

// An actor is a client of TestEdgesRandom. It has its own goroutine, and reconnects when it is closed.
type actor struct {
	w      *world
	number int
	edge   *solo.Edge
	rnd    *rand.Rand
	role   role
	work   chan func()
	conn   *actorConn
	line   *broker.Conn
	tx     *broker.Tx

	mayBeRefused bool // it has sent to a temporary queue, which may be gone; guarded by world.mu
}

type role interface {
	open() error // prepares a new connection
	step()       // makes a random request
	finish()     // completes the work in progress
}

// An actorConn is one connection of an actor.
type actorConn struct {
	*broker.Conn
	a      *actor
	closed chan struct{}

	mu   sync.Mutex
	held []*broker.Delivery // the deliveries that the actor has not settled
}

func (w *world) addActor(r role) *actor {
	a := &actor{w: w, number: len(w.actors), role: r, edge: w.edges[w.rnd.IntN(len(w.edges))], rnd: rand.New(rand.NewPCG(w.rnd.Uint64(), 0)), work: make(chan func())}
	w.actors = append(w.actors, a)
	return a
}

func (a *actor) run() {
	for f := range a.work {
		f()
	}
}

// reconnect opens a connection unless the actor has one.
func (a *actor) reconnect() {
	for (a.conn == nil || a.conn.isClosed()) && !a.w.t.Failed() {
		if a.conn != nil {
			a.conn.Conn.Close()
		}
		c := &actorConn{a: a, closed: make(chan struct{})}
		var err error
		if c.Conn, err = a.edge.Broker().Connect(broker.ConnInfo{ClientID: fmt.Sprint("actor", a.number), Steal: true}, c); a.failed(err) {
			continue
		}
		a.conn, a.line, a.tx = c, c.Session(), nil
		if a.failed(a.role.open()) {
			c.awaitClosed()
		}
	}
}

// failed reports whether err is not nil. The only valid cause is the end of the connection.
func (a *actor) failed(err error) bool {
	if err != nil && !endsConnection(err) {
		a.w.t.Errorf("actor %d: %v", a.number, err)
	}
	return err != nil
}

func (a *actor) report(err error) { a.failed(err) }

func endsConnection(err error) bool {
	return errors.Is(err, broker.ErrUnknown) || errors.Is(err, broker.ErrNotMaster)
}

func (c *actorConn) Deliver(d *broker.Delivery) {
	c.a.role.(*consumer).received(d)
	c.hold(d)
}

func (c *actorConn) hold(all ...*broker.Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = append(c.held, all...)
}

// take removes and returns the held deliveries that satisfy f.
func (c *actorConn) take(f func(*broker.Delivery) bool) (taken []*broker.Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = slices.DeleteFunc(c.held, func(d *broker.Delivery) bool {
		match := f(d)
		if match {
			taken = append(taken, d)
		}
		return match
	})
	return taken
}

func (c *actorConn) list() []*broker.Delivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.held)
}

func (c *actorConn) Close(err error) {
	c.a.w.checkClosed(c.a, err)
	close(c.closed)
}

func (c *actorConn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func (c *actorConn) awaitClosed() {
	select {
	case <-c.closed:
	case <-time.After(patience):
		c.a.w.t.Errorf("a request of actor %d has failed, but its connection is open", c.a.number)
	}
}

// A producer sends to random destinations without waiting for the confirmations.
type producer struct {
	*actor
	count int
	inTx  []*sentMessage
}

func (p *producer) open() error {
	p.w.setOutcome(p.inTx, broker.ErrClosed) // the transaction has ended with the previous connection
	p.inTx = nil
	return nil
}

func (p *producer) step() {
	switch n := p.rnd.IntN(10); {
	case p.tx == nil && n < 2:
		p.tx, _ = p.line.Begin() // after an error, the following sends fail too
	case p.tx != nil && n < 3:
		p.finish()
	case p.tx != nil && n < 4:
		p.w.setOutcome(p.inTx, broker.ErrClosed)
		p.tx.Rollback(p.report)
		p.tx, p.inTx = nil, nil
	default:
		for range 1 + p.rnd.IntN(4) {
			p.send()
		}
	}
}

func (p *producer) finish() {
	if sent := p.inTx; p.tx != nil {
		p.tx.Commit(p.confirmation(sent))
		p.tx, p.inTx = nil, nil
	}
}

func (p *producer) confirmation(sent []*sentMessage) func(error) {
	return func(err error) {
		p.checkRefusal(err)
		p.w.setOutcome(sent, err)
	}
}

// checkRefusal accepts the errors of a send to a temporary queue whose owner was closed.
func (p *producer) checkRefusal(err error) {
	if kind := broker.KindOf(err); p.w.planned || kind != broker.KindInvalidDestination && kind != broker.KindTxRolledBack {
		p.report(err)
	}
}

func (p *producer) send() {
	p.count++
	kind := []string{"x", "y"}[p.rnd.IntN(2)]
	m := &message.Message{ID: fmt.Sprint(p.number, "-", p.count), Persistent: p.rnd.IntN(3) > 0, Properties: []message.Property{{Name: "kind", Value: kind}}}
	if p.rnd.IntN(20) == 0 {
		m.Body = make([]byte, 70<<10)
	}
	w := p.w
	w.mu.Lock()
	sent := &sentMessage{producer: p.number, number: p.count, persistent: m.Persistent, losses: w.losses}
	switch p.rnd.IntN(7) {
	case 0:
		m.Destination, sent.copies = queue("single"), map[string]*messageCopy{"single": {}}
	case 1, 2:
		m.Destination, m.GroupID, sent.copies = queue("shared"), []string{"", "g", "h"}[p.rnd.IntN(3)], map[string]*messageCopy{"shared": {}}
	case 3:
		m.Destination, sent.copies = queue("selected"), map[string]*messageCopy{"selected " + kind: {}}
	case 4:
		m.Destination, sent.copies = queue("wildcard."+kind), map[string]*messageCopy{"wildcard": {}}
	case 5:
		m.Destination, sent.copies = topic("news"), map[string]*messageCopy{"durable": {}, "live": {}}
	default:
		m.Destination, sent.copies, p.mayBeRefused = w.temp, map[string]*messageCopy{"temporary": {}}, true
	}
	w.sent[m.ID] = sent
	w.mu.Unlock()
	done := p.confirmation([]*sentMessage{sent})
	if p.tx != nil {
		done = p.checkRefusal
	}
	if err := p.line.Send(m, p.tx, done); err != nil {
		p.confirmation([]*sentMessage{sent})(err)
	} else if p.tx != nil {
		p.inTx = append(p.inTx, sent)
	}
}

func (w *world) setOutcome(sent []*sentMessage, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range sent {
		m.confirmed, m.failed = err == nil, err != nil && !endsConnection(err)
	}
}

// A consumer settles its deliveries in random ways.
type consumer struct {
	*actor
	mailbox    string
	spec       broker.Spec
	transacted bool

	sub    *broker.Subscription
	acked  []*broker.Delivery // in the open transaction
	latest map[string]int     // highest message number, by destination and producer; guarded by world.mu
}

func (c *consumer) open() (err error) {
	c.acked = nil
	if c.mailbox == "temporary" {
		if c.spec.Destination, err = c.conn.TempDestination(message.TempQueue, ""); err != nil {
			return err
		}
		c.w.mu.Lock()
		c.w.temp = c.spec.Destination
		c.w.mu.Unlock()
	}
	c.sub, err = c.line.Subscribe(c.spec)
	return err
}

// received checks a delivery.
func (c *consumer) received(d *broker.Delivery) {
	w, id := c.w, d.Message.ID
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.sent[id]
	history, key := m.copies[c.mailbox], fmt.Sprint(d.Destination, m.producer)
	switch {
	case history.consumed > 0:
		w.t.Errorf("%s (%+v) is delivered from %s after its acknowledgement was confirmed", id, *m, c.mailbox)
	case history.seen || c.mailbox == "shared":
	case m.number < c.latest[key]:
		w.t.Errorf("%s (%+v) is delivered from %s after message %d of its producer", id, *m, c.mailbox, c.latest[key])
	case c.latest == nil:
		c.latest = map[string]int{key: m.number}
	default:
		c.latest[key] = m.number
	}
	history.seen = true
}

// settlement returns the callback of a request that removes messages. A rejected message leaves
// its queue after the confirmation, so it can return after a crash.
func (c *consumer) settlement(all []*broker.Delivery, rejected bool) func(error) {
	return func(err error) {
		c.report(err)
		c.w.mu.Lock()
		defer c.w.mu.Unlock()
		for _, d := range all {
			if history := c.w.sent[d.Message.ID].copies[c.mailbox]; err != nil || rejected && !c.w.planned {
				history.unknown++
			} else if history.consumed++; history.consumed > 1 {
				c.w.t.Errorf("%s is consumed twice from %s", d.Message.ID, c.mailbox)
			}
		}
	}
}

// deliveries returns the unsettled deliveries of the current subscription.
func (c *consumer) deliveries() []*broker.Delivery {
	for _, d := range c.conn.take(func(d *broker.Delivery) bool { return d.Sub != c.sub }) {
		d.Written()
	}
	return slices.DeleteFunc(c.conn.list(), func(d *broker.Delivery) bool { return d.Sub != c.sub })
}

func (c *consumer) step() {
	held := c.deliveries()
	switch n := c.rnd.IntN(40); {
	case c.sub == nil:
	case n < 2 && c.mailbox != "live":
		c.reopen()
	case n < 4 && !c.spec.Pull:
		c.sub.SetPrefetch(1 + c.rnd.IntN(12))
	case n < 14 && c.spec.Pull:
		c.flow(c.rnd.IntN(8))
	case n < 22 && c.tx != nil:
		c.endTransaction(c.rnd.IntN(3) > 0)
	case len(held) > 0:
		c.settle(held[c.rnd.IntN(len(held))], c.rnd.IntN(12))
	}
}

func (c *consumer) flow(n int) {
	if err := c.sub.Flow(n, -1, nil); !errors.Is(err, broker.ErrClosed) {
		c.report(err)
	}
}

func (c *consumer) reopen() {
	if c.rnd.IntN(4) > 0 {
		c.endTransaction(true)
	}
	c.sub.Close(c.report)
	var err error
	c.sub, err = c.line.Subscribe(c.spec)
	c.report(err)
}

func (c *consumer) settle(d *broker.Delivery, how int) {
	switch how {
	case 0:
		d.Suspend()
		return
	case 1:
		c.sub.Settle(d.ID, d.ID, broker.Outcome{Result: []broker.Result{broker.Received, broker.Retrying}[c.rnd.IntN(2)]}, nil, c.report)
		return
	}
	cumulative := how > 7 && !c.spec.Redelivers // a failed commit may return deliveries at any time
	all := c.conn.take(func(o *broker.Delivery) bool { return o == d || cumulative && o.Sub == d.Sub && o.ID < d.ID })
	for _, d := range all {
		d.Written()
	}
	switch {
	case how == 2:
		c.sub.Nack(d, false, nil, c.report)
	case how == 3:
		c.sub.Reject(d, c.settlement(all, true))
	case !c.transacted:
		c.sub.Ack(d, cumulative, nil, c.settlement(all, false))
	default:
		var err error
		if c.tx == nil {
			c.tx, err = c.line.Begin()
		}
		if !c.failed(err) {
			c.acked = append(c.acked, all...)
			c.sub.Ack(d, cumulative, c.tx, c.report)
		}
	}
}

func (c *consumer) endTransaction(commit bool) {
	tx, acked, conn := c.tx, c.acked, c.conn
	c.tx, c.acked = nil, nil
	rolledBack := func() {
		if c.spec.Redelivers {
			conn.hold(acked...)
		}
	}
	mayFail := !c.w.planned || slices.ContainsFunc(acked, func(d *broker.Delivery) bool { return d.Sub != c.sub })
	switch {
	case tx == nil:
	case !commit:
		tx.Rollback(c.report)
		rolledBack()
	default:
		tx.Commit(func(err error) {
			if broker.KindOf(err) == broker.KindTxRolledBack && mayFail {
				rolledBack()
			} else {
				c.settlement(acked, false)(err)
			}
		})
	}
}

func (c *consumer) finish() {
	if c.sub == nil {
		return
	}
	for _, d := range c.deliveries() {
		c.settle(d, 4)
	}
	if c.endTransaction(true); c.spec.Pull {
		c.flow(20)
	}
}
