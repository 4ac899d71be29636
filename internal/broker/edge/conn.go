package edge

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
)

// A connection is the state of a connection on an edge. Edge.mu guards it.
type connection struct {
	e      *Edge
	main   *line
	number uint64
	login  relaywire.Login
	will   savedWill

	account *budget.Account // of the sends that exceed the window

	established bool // the master has accepted the login
	ended       bool // the master has ended the connection
	gone        bool // the master no longer knows the connection
	closing     bool // Close was called
	released    bool // the master has released the client id
	expected    bool // expectReconnect was called
	departing   bool // the client is being disconnected; see PrepareDisconnect
	dismissed   bool // see dismiss
	replaced    bool // see relaywire.ReplacedConn
	targeted    bool // SendTo was called
	outOfSpace  bool // a limit has refused a forwarded message
	exposed     bool // a temporary queue or non-durable subscription may have got a persistent message

	salvage      *salvageState          // nil unless the connection has outlasted its session
	leaving      bool                   // Leave was called
	hadWill      bool                   // see canSalvage
	tornBranches broker.RollbackOnlySet // only the master that has marked them knows them, so each resume repeats them

	lastLine, lastSub, lastTx uint64
	lastMasterSub             uint64 // highest number that a master has given to a subscription
	lastDelivery              uint64
	unwritten                 int64 // bytes of deliveries that are neither written nor suspended
	unreported                int64 // bytes that were written, but that the master still counts
	discarded                 int64 // see recordDiscarded

	subs      map[uint64]*subscription
	txs       map[uint64]*transaction
	temps     map[message.Destination]struct{}
	producers map[string]message.Destination
	accepting map[uint64]struct{} // hashes of the destinations to which the last send was accepted
}

// A line is a request queue of a connection on an edge. broker.FullConn documents its exported methods.
type line struct {
	*broker.Client
	ec     *connection
	number uint64

	// Guarded by Edge.mu.
	sendBytes int           // size of the unanswered sends
	space     chan struct{} // closed when a send is answered; nil if no sender waits
}

// isOpen reports whether a client is using the connection.
func (ec *connection) isOpen() bool { return ec.established && !ec.closing && !ec.ended }

// newConn registers a connection. mu is held.
func (e *Edge) newConn(info broker.ConnInfo, p *broker.Principal, out broker.Outlet) *line {
	e.lastConn++
	ec := &connection{e: e, number: e.lastConn, account: e.host.Budget.Account(budget.Requests)}
	c := &line{Client: new(broker.Client), ec: ec}
	c.Init(e.host, info, out)
	c.Principal.Store(p)
	c.Ctx, c.Cancel = context.WithCancel(context.Background())
	ec.main = c
	ec.login = relaywire.Login{
		ID: info.ID, Protocol: info.Protocol, ClientID: info.ClientID, User: info.User, Remote: info.Remote, Via: info.Via, Record: c.UserRecord(),
		DuplexName: info.DuplexName, DuplexURL: info.DuplexURL, Cluster: info.Cluster, Relays: info.Relays, MessageTTL: info.MessageTTL,
		Steal: info.Steal, StopsAtLimit: info.StopsAtLimit, Resumes: info.Resumes, MaxConsumers: info.MaxConsumers, MaxProducers: info.MaxProducers,
	}
	_, ec.login.Drainer = out.(broker.Drainer)
	_, ec.login.Aborter = out.(broker.Aborter)
	e.conns[ec.number] = ec
	return c
}

// LogIn implements broker.Broker.
func (e *Edge) LogIn(info broker.ConnInfo) (*broker.Login, error) {
	return e.host.LogIn(context.Background(), info)
}

// Connect implements broker.Broker. Only the master accepts a connection without a login.
func (e *Edge) Connect(info broker.ConnInfo, out broker.Outlet) (broker.FullConn, error) {
	if info.Trusted || info.AsOwner {
		return nil, broker.NotServing()
	}
	return e.host.Connect(context.Background(), info, out, e.connect)
}

// AccessChanged closes the connections whose users Host.Access no longer admits. The master checks their permissions.
func (e *Edge) AccessChanged() {
	for _, c := range e.connections() {
		c.ReplacePrincipal()
	}
}

// connect opens the connection of an authenticated client at the master.
func (e *Edge) connect(info broker.ConnInfo, p *broker.Principal, out broker.Outlet) (_ broker.FullConn, err error) {
	info.Node = e.node
	e.mu.Lock()
	c := e.newConn(info, p, out)
	c.Ended.Store(true) // the Outlet is not closed before Connect has returned
	ec, outcome := c.ec, make(chan error, 1)
	q := c.request(relaywire.CallConnect, ec.login)
	q.done = func(err error) { outcome <- err }
	q.update = ec.loginAnswered
	e.submit(q)
	select {
	case err = <-outcome:
	case <-info.Gone:
		ec.cancelLogin(q)
		err = &broker.Error{Kind: broker.KindNotMaster, Op: "connect", Detail: "the client has disconnected"}
	}
	if err != nil {
		c.Cancel()
		return nil, err
	}
	e.mu.Lock()
	ended := ec.ended
	e.mu.Unlock()
	if ended { // another connection has replaced this one during the login
		c.Fail(broker.ErrConnectionClosed)
	}
	c.ReplacePrincipal() // a concurrent AccessChanged may have missed the new connection
	c.EndWithToken()
	return c, nil
}

// loginAnswered records the master's answer to the login. Edge.mu is held.
func (ec *connection) loginAnswered(a *answer) {
	if a.err == nil {
		ec.login.ID, a.err = a.decode(relaywire.CallConnect)
	}
	if a.err != nil {
		ec.gone = true
		delete(ec.e.conns, ec.number)
		return
	}
	ec.established, ec.main.Info().ID = true, ec.login.ID
	ec.main.Ended.Store(ec.closing)
}

// holdsLogin reports whether q is a login that must wait for the admission. The master reads no request before that,
// so a login in the stream could outlive its client's patience, and replace the client's next connection. mu is held.
func (e *Edge) holdsLogin(q *request) bool {
	return !e.admitted && q.Calls(relaywire.CallConnect.Name)
}

// releaseLogins sends the held logins after the admission of the stream out. mu is held.
func (e *Edge) releaseLogins(out *relaywire.StreamWriter) {
	if e.out != out {
		return
	}
	for _, q := range e.unanswered() {
		if e.holdsLogin(q) {
			q.repeat(out)
		}
	}
	e.admitted = true
}

// cancelLogin withdraws the login of a client that has disconnected.
func (ec *connection) cancelLogin(q *request) {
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

func (c *line) Session() broker.FullConn {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	c.ec.lastLine++
	return &line{Client: c.Client, ec: c.ec, number: c.ec.lastLine}
}

func (c *line) After(done func(error)) {
	c.ec.e.mu.Lock()
	c.echo(relaywire.FlagOrdered, nil, done)
}

// releaseTimeout limits how long Close and Leave wait until the master has released the client id.
const releaseTimeout = 2 * time.Second

// Close waits briefly for the master, so that the client id is free when the client reconnects.
func (c *line) Close() {
	ec, e := c.ec, c.ec.e
	c.Ended.Store(true)
	c.Cancel()
	e.mu.Lock()
	if ec.closing || ec.gone {
		ec.closing = true
		e.mu.Unlock()
		return
	}
	ec.closing = true
	q := ec.main.request(relaywire.CallClose, c.ending())
	q.update = func(a *answer) {
		ec.recordDiscarded(a)
		ec.gone = true
		delete(e.conns, ec.number)
	}
	ec.release(q)
}

func (c *line) Leave() {
	ec := c.ec
	ec.e.mu.Lock()
	ec.leaving = true
	q := ec.main.request(relaywire.CallLeave, c.ending())
	q.update = func(*answer) { ec.left() }
	ec.release(q)
}

// ending describes the end of the connection for the master.
func (c *line) ending() relaywire.ConnEnd {
	return relaywire.ConnEnd{Dropped: c.Dropped.Load(), Lost: !c.SignedOff.Load()}
}

// left records that the master has closed the consumers and released the client id. Edge.mu is held.
func (ec *connection) left() { ec.released, ec.subs = true, nil }

// release submits a request that ends all subscriptions and releases the client id, and waits for it
// while the edge is attached. The caller holds Edge.mu, and release releases it.
func (ec *connection) release(q *request) {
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
func (ec *connection) drain() {
	c := ec.main
	go func() {
		d, ok := c.Outlet.(broker.Drainer)
		ended := ok && d.Drain(nil)
		if ended {
			c.Close()
		}
		c.start(relaywire.CallDrained, ended, nil)
	}()
}

func (c *line) TempDestination(kind message.Kind, name string) (message.Destination, error) {
	return c.createTemp(relaywire.TempRequest{Kind: kind, Name: name})
}

func (c *line) MirrorTemp(d message.Destination, via string, owner int64) error {
	_, err := c.createTemp(relaywire.TempRequest{Kind: d.Kind, Name: d.Name, Via: via, Owner: owner})
	return err
}

func (c *line) createTemp(want relaywire.TempRequest) (message.Destination, error) {
	return c.askAndRecord(relaywire.CallTempDestination, want, func(d message.Destination) { put(&c.ec.temps, d, struct{}{}) })
}

func (c *line) DeleteTemp(d message.Destination) error {
	_, err := c.askAndRecord(relaywire.CallDeleteTemp, d, func(relaywire.None) { delete(c.ec.temps, d) })
	return err
}

func (c *line) ForceDeleteTemp(d message.Destination) error {
	_, err := c.askAndRecord(relaywire.CallForceDeleteTemp, d, func(relaywire.None) { delete(c.ec.temps, d) })
	return err
}

func (c *line) AddProducer(id string, to message.Destination) {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	put(&c.ec.producers, id, to)
	c.ec.report(relaywire.CallAddProducer, 0, relaywire.PairOf(id, to))
}

func (c *line) RemoveProducer(id string) {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	delete(c.ec.producers, id)
	c.ec.report(relaywire.CallRemoveProducer, 0, id)
}

// expectReconnect is the part of PrepareDisconnect that does not wait.
func (c *line) expectReconnect() {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	c.ec.expected = true
	c.ec.report(relaywire.CallExpectReconnect, 0, relaywire.None{})
}
