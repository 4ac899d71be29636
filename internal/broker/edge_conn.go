package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
)

// releaseTimeout limits how long Close and Leave wait until the master has released the client id.
const releaseTimeout = 2 * time.Second

// An edgeConn is the state of a connection on an edge. Edge.mu guards it.
type edgeConn struct {
	e      *Edge
	main   *edgeLine
	number uint64
	login  relaywire.Login
	will   edgeWill

	established bool // the master has accepted the login
	ended       bool // the master has ended the connection
	gone        bool // the master no longer knows the connection
	closing     bool // Close was called
	released    bool // the master has released the client id
	expected    bool // ExpectReconnect was called
	departing   bool // the client is being disconnected; see PrepareDisconnect
	dismissed   bool // see dismiss
	replaced    bool // see replacedConn
	targeted    bool // SendTo was called
	outOfSpace  bool // a limit has refused a forwarded message
	worker      bool // see relaywire.FlagWorker
	exposed     bool // a temporary queue or non-durable subscription may have got a persistent message

	salvage      *edgeSalvage    // nil unless the connection has outlasted its session
	leaving      bool            // Leave was called
	hadWill      bool            // see canSalvage
	tornBranches rollbackOnlySet // only the master that has marked them knows them, so each resume repeats them

	lastLine, lastSub, lastTx uint64
	lastMasterSub             uint64 // highest number that a master has given to a subscription
	lastDelivery              uint64
	unwritten                 int64 // bytes of deliveries that are neither written nor suspended
	unreported                int64 // bytes that were written, but that the master still counts
	discarded                 int64 // see recordDiscarded

	subs      map[uint64]*edgeSub
	txs       map[uint64]*edgeTx
	temps     map[message.Destination]struct{}
	producers map[string]message.Destination
	accepting map[uint64]struct{} // hashes of the destinations to which the last send was accepted
}

// An edgeLine is a request queue of a connection on an edge. Conn documents its exported methods.
type edgeLine struct {
	*connBase
	api    Conn
	ec     *edgeConn
	number uint64

	// Guarded by Edge.mu.
	sendBytes int           // size of the unanswered sends
	space     chan struct{} // closed when a send is answered; nil if no sender waits
}

// isOpen reports whether a client is using the connection.
func (ec *edgeConn) isOpen() bool { return ec.established && !ec.closing && !ec.ended }

// newConn registers a connection. mu is held.
func (e *Edge) newConn(info ConnInfo, p *principal, out Outlet) *edgeLine {
	e.lastConn++
	ec := &edgeConn{e: e, number: e.lastConn}
	c := ec.newLine(&connBase{r: e.local, info: info, out: out}, 0)
	c.principal.Store(p)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	ec.main = c
	ec.login = relaywire.Login{
		ID: info.ID, Protocol: info.Protocol, ClientID: info.ClientID, User: info.User, Remote: info.Remote, Via: info.Via, Record: c.userRecord(),
		DuplexName: info.DuplexName, DuplexURL: info.DuplexURL, Cluster: info.Cluster, Relays: info.Relays, MessageTTL: info.MessageTTL,
		Steal: info.Steal, StopsAtLimit: info.StopsAtLimit, Resumes: info.Resumes, MaxConsumers: info.MaxConsumers, MaxProducers: info.MaxProducers,
	}
	_, ec.login.Drainer = out.(Drainer)
	_, ec.login.Aborter = out.(Aborter)
	e.conns[ec.number] = ec
	return c
}

// connect opens the connection of an authenticated client at the master.
func (e *Edge) connect(info ConnInfo, p *principal, out Outlet) (_ *Conn, err error) {
	info.Node = e.node
	e.mu.Lock()
	c := e.newConn(info, p, out)
	c.ended.Store(true) // the Outlet is not closed before Connect has returned
	ec, outcome := c.ec, make(chan error, 1)
	q := callConnect.request(c, ec.login)
	q.done = func(err error) { outcome <- err }
	q.update = func(a *answer) { ec.loginAnswered(a) }
	e.submit(q)
	select {
	case err = <-outcome:
	case <-info.Gone:
		ec.cancelLogin(q)
		err = &Error{Kind: KindNotMaster, Op: "connect", Detail: "the client has disconnected"}
	}
	if err != nil {
		c.cancel()
		return nil, err
	}
	e.mu.Lock()
	ended := ec.ended
	e.mu.Unlock()
	if ended { // another connection has replaced this one during the login
		c.fail(errConnectionClosed)
	}
	c.replacePrincipal() // a concurrent AccessChanged may have missed the new connection
	c.endWithToken()
	return &c.api, nil
}

// loginAnswered records the master's answer to the login. Edge.mu is held.
func (ec *edgeConn) loginAnswered(a *answer) {
	if a.err == nil {
		ec.login.ID, a.err = callConnect.result(a)
	}
	if a.err != nil {
		ec.gone = true
		delete(ec.e.conns, ec.number)
		return
	}
	ec.established, ec.main.info.ID = true, ec.login.ID
	ec.main.ended.Store(ec.closing)
}

// cancelLogin withdraws the login of a client that has disconnected.
func (ec *edgeConn) cancelLogin(q *edgeRequest) {
	e := ec.e
	e.mu.Lock()
	if !q.sent && !ec.established {
		ec.gone = true
		delete(e.conns, ec.number)
		e.forget(q)
	}
	e.mu.Unlock()
	ec.main.Close()
}

func (ec *edgeConn) newLine(base *connBase, number uint64) *edgeLine {
	c := &edgeLine{connBase: base, ec: ec, number: number}
	c.api = Conn{base, c}
	return c
}

func (c *edgeLine) Session() *Conn {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	c.ec.lastLine++
	return &c.ec.newLine(c.connBase, c.ec.lastLine).api
}

func (c *edgeLine) After(done func(error)) {
	c.ec.e.mu.Lock()
	c.echo(relaywire.FlagOrdered, nil, done)
}

// Close waits briefly for the master, so that the client id is free when the client reconnects.
func (c *edgeLine) Close() {
	ec, e := c.ec, c.ec.e
	c.ended.Store(true)
	c.cancel()
	e.mu.Lock()
	if ec.closing || ec.gone {
		ec.closing = true
		e.mu.Unlock()
		return
	}
	ec.closing = true
	q := callClose.request(ec.main, connEnd{c.dropped.Load()})
	q.update = func(a *answer) {
		ec.recordDiscarded(a)
		ec.gone = true
		delete(e.conns, ec.number)
	}
	ec.release(q)
}

func (c *edgeLine) Leave() {
	ec := c.ec
	ec.e.mu.Lock()
	ec.leaving = true
	q := callLeave.request(ec.main, connEnd{c.dropped.Load()})
	q.update = func(*answer) { ec.left() }
	ec.release(q)
}

// left records that the master has closed the consumers and released the client id. Edge.mu is held.
func (ec *edgeConn) left() { ec.released, ec.subs = true, nil }

// release submits a request that ends all subscriptions and releases the client id, and waits for it
// while the edge is attached. The caller holds Edge.mu, and release releases it.
func (ec *edgeConn) release(q *edgeRequest) {
	for _, es := range ec.subs {
		es.end()
	}
	started, attached := q.await(), ec.e.out != nil
	ec.e.submit(q)
	if !attached {
		return
	}
	timeout := time.NewTimer(timing.Timeout(releaseTimeout))
	defer timeout.Stop()
	select {
	case <-started:
	case <-timeout.C:
	}
}

// drain lets the protocol read the last requests of a client that has connected again, and then
// reports to the master. The goroutine ends when the bounded Drain returns.
func (ec *edgeConn) drain() {
	c := ec.main
	go func() {
		d, ok := c.out.(Drainer)
		ended := ok && d.Drain(nil)
		if ended {
			c.Close()
		}
		callDrained.start(c, ended, nil)
	}()
}

// put adds an entry to a map that may be nil.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}

func (c *edgeLine) createTemp(want tempRequest) (message.Destination, error) {
	return callTempDestination.askAndRecord(c, want, func(d message.Destination) { put(&c.ec.temps, d, struct{}{}) })
}

func (c *edgeLine) DeleteTemp(d message.Destination) error {
	_, err := callDeleteTemp.askAndRecord(c, d, func(none) { delete(c.ec.temps, d) })
	return err
}

func (c *edgeLine) ForceDeleteTemp(d message.Destination) error {
	_, err := callForceDeleteTemp.askAndRecord(c, d, func(none) { delete(c.ec.temps, d) })
	return err
}

func (c *edgeLine) AddProducer(id string, to message.Destination) {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	put(&c.ec.producers, id, to)
	callAddProducer.report(c.ec, 0, pairOf(id, to))
}

func (c *edgeLine) RemoveProducer(id string) {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	delete(c.ec.producers, id)
	callRemoveProducer.report(c.ec, 0, id)
}

func (c *edgeLine) ExpectReconnect() {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	c.ec.expected = true
	callExpectReconnect.report(c.ec, 0, none{})
}

// The master holds the will of a relayed connection. The edge keeps a copy for the next master.

// fromWireWill returns nil if w is nil.
func fromWireWill(w *relaywire.Will) (*Will, error) {
	if w == nil {
		return nil, nil
	}
	m, err := w.Message.Decode()
	return &Will{m, w.Delay}, err
}

// An edgeWill is the state of a connection's will on an edge. Edge.mu guards it.
type edgeWill struct {
	saved   *relaywire.Will // nil unless a master has accepted the will
	revoked bool
}

func (c *edgeLine) SetWill(w *Will, continues bool) error {
	var wire *relaywire.Will
	if w != nil {
		wire = &relaywire.Will{Message: relaywire.NewMessage(w.Message), Delay: w.Delay}
	}
	ec := c.ec
	_, err := callSetWill.askAndRecord(c, pairOf(wire, continues), func(none) {
		if ec.hadWill = ec.hadWill || wire != nil; !ec.will.revoked {
			ec.will.saved = wire
		}
	})
	return err
}

func (c *edgeLine) RevokeWill() {
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if !ec.closing && !ec.will.revoked {
		ec.will = edgeWill{revoked: true}
		ec.repeatRevocation()
	}
}

// repeatRevocation reports a revoked will to the master, whose SetWill may be yet to come. Edge.mu is
// held.
func (ec *edgeConn) repeatRevocation() {
	if ec.will.revoked {
		callRevokeWill.report(ec, 0, none{})
	}
}

func (c *edgeLine) LimitWillDelay(d time.Duration) {
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if w := ec.will.saved; w != nil && !ec.closing && d < w.Delay {
		w.Delay = d
		callLimitWillDelay.report(ec, 0, d)
	}
}

// willToResume returns the will that a new master must hold. There is none if the previous master
// may have published it, because the client may have sent newer messages since. Edge.mu is held.
func (ec *edgeConn) willToResume(mayBeClosed bool) *relaywire.Will {
	if mayBeClosed || ec.released {
		return nil
	}
	return ec.will.saved
}
