package master

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func (c *localConn) SetWill(w *broker.Will, continues bool) error {
	if err := cmp.Or(c.usable("set a will"), c.CheckWill(w)); err != nil {
		return err
	}
	return c.master.wills.set(c, w, continues)
}

func (c *localConn) RevokeWill() {
	c.master.wills.revoke(c)
}

func (c *localConn) LimitWillDelay(d time.Duration) {
	c.master.wills.limitDelay(c, d)
}

func (c *localConn) DelayedWill() (message.Destination, error) {
	return c.master.wills.delayedDestination(c.auth()), nil
}

const (
	// willTimeout is how long a new connection waits for wills that flow control has blocked.
	willTimeout = 5 * time.Second
	// willGrace is how long the master waits for the clients of a lost edge to return.
	willGrace = 10 * time.Second
	// elapsedDelay is the Delay of a delayed will that was due before a transfer. No client can cancel it anymore.
	elapsedDelay = time.Nanosecond
	// maxWills limits the wills that wait for their delay. It separately limits the wills that are
	// being published.
	maxWills = 10_000
)

// A willState is a step in the life of a will. A will may skip steps. It goes back only if a planned
// transfer interrupts a blocked publication.
type willState uint8

const (
	willHeld       willState = iota // the connection is open
	willInGrace                     // the connection's edge is lost, so the client may be looking for another node
	willDelayed                     // the client has disconnected
	willPublishing                  // the message is not yet confirmed
	willEnded                       // published or discarded
)

// A will is the master's record of a Will. wills.mu guards its fields.
type will struct {
	broker.Will
	client string
	from   *localConn // nil for a will that the previous master has handed over
	record string     // the user; set when the connection closes
	topics []string   // see wills.keep
	size   int
	state  willState

	due      time.Time // the end of the delay
	graceEnd time.Time
	timer    *time.Timer             // runs in the states willInGrace and willDelayed
	cancel   context.CancelCauseFunc // abandons the publication
}

// connWill is the part of a connection's state that wills.mu guards.
type connWill struct {
	revoked, closed bool
}

// wills holds the wills of all clients of a master. A client has at most one.
type wills struct {
	master *master

	mu         sync.Mutex
	byClient   map[string]*will
	delayed    willCount
	publishing willCount
	progress   chan struct{} // closed when a publication ends; nil if no goroutine waits
	stopped    bool          // no further will is published

	keptMu sync.Mutex     // no other lock is taken while it is held
	kept   map[string]int // for each topic, the wills that keep it from eviction
}

// A willCount counts the wills in one state.
type willCount struct {
	n      int
	memory *sharedAccount
}

func (c *willCount) hasRoom(size int) bool { return c.n < maxWills && c.memory.fits(size) }

func (ws *wills) init(ms *master) {
	ws.master, ws.byClient = ms, map[string]*will{}
	ws.delayed.memory, ws.publishing.memory = ms.memory.open(budget.Objects, optionalPart), ms.memory.open(budget.Requests, optionalPart)
}

// add registers a will, and discards an earlier will of the client. mu is held.
func (ws *wills) add(client string, from *localConn, user *broker.Principal, value broker.Will) *will {
	if old := ws.byClient[client]; old != nil && old.state != willPublishing {
		ws.enter(old, willEnded)
	}
	w := &will{Will: value, client: client, from: from, size: value.Message.Size()}
	ws.byClient[client] = w
	ws.count(w, 1)
	ws.keep(w, ws.topicsNeededBy(user, value.Message.Destination))
	return w
}

// topicsNeededBy returns the topics on the route to d that a user could not create again.
func (ws *wills) topicsNeededBy(p *broker.Principal, d message.Destination) (names []string) {
	if p == nil || p.Guard.Permissions == nil {
		return nil
	}
	rt, err := ws.master.router.plannedRoute(ws.master.dotted(d))
	if err != nil {
		return nil // the publication reports the error
	}
	for _, l := range rt.toTopics {
		if p.Guard.Check(p.User, access.Create, access.Destination{Kind: access.Topic, Name: l.to.Name}) != nil {
			names = append(names, l.to.Name)
		}
	}
	return names
}

// keep replaces the topics that a will keeps from eviction. All wills together keep no more than the limit on unused topics.
func (ws *wills) keep(w *will, topics []string) {
	ws.keptMu.Lock()
	defer ws.keptMu.Unlock()
	for _, name := range w.topics {
		if ws.kept[name]--; ws.kept[name] == 0 {
			delete(ws.kept, name)
		}
	}
	w.topics = nil
	for _, name := range topics {
		if ws.kept[name] > 0 || len(ws.kept) < ws.master.registry.resources.quotas.UnusedTopics {
			put(&ws.kept, name, ws.kept[name]+1)
			w.topics = append(w.topics, name)
		}
	}
}

func (ws *wills) keeps(topic string) bool {
	ws.keptMu.Lock()
	defer ws.keptMu.Unlock()
	return ws.kept[topic] > 0
}

// enter changes the state of a will. mu is held.
func (ws *wills) enter(w *will, state willState) {
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	ws.count(w, -1)
	w.state = state
	ws.count(w, 1)
	if state != willEnded {
		return
	}
	if ws.keep(w, nil); ws.byClient[w.client] == w {
		delete(ws.byClient, w.client)
	}
}

// count adds (n is 1) or subtracts (n is -1) a will in its present state.
func (ws *wills) count(w *will, n int) {
	memory := ws.master.registry.resources.connections
	switch w.state {
	case willDelayed:
		ws.delayed.n, memory = ws.delayed.n+n, ws.delayed.memory
	case willPublishing:
		ws.publishing.n, memory = ws.publishing.n+n, ws.publishing.memory
	case willEnded:
		return
	}
	memory.add(int64(n * w.size))
}

// set implements SetWill.
func (ws *wills) set(c *localConn, value *broker.Will, continues bool) error {
	const op = "set a will"
	ctx, cancel := context.WithTimeout(c.Ctx, willTimeout)
	defer cancel()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for {
		if c.will.closed || c.Ctx.Err() != nil || ws.stopped {
			return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "the connection is closed"}
		}
		old := ws.byClient[c.Info().ClientID]
		switch {
		case old == nil && (value == nil || c.will.revoked):
			return nil
		case old == nil && ws.publishing.hasRoom(0):
			ws.add(c.Info().ClientID, c, c.Principal.Load(), *value)
			return nil
		case old == nil && ctx.Err() != nil:
			return broker.Errorf(broker.KindResourceLimit, op, "flow control has blocked %d wills with %d bytes, and the limit is %d wills or %d bytes",
				ws.publishing.n, ws.publishing.memory.bytes.Load(), maxWills, ws.publishing.memory.limit())
		case old == nil, old.state == willPublishing && ctx.Err() == nil:
			ws.awaitProgress(ctx)
		case old.state == willPublishing:
			old.cancel(nil) // a blocked will must not follow the messages of this connection
			ws.awaitProgress(c.Ctx)
		case old.Delay > elapsedDelay && continues, old.state == willInGrace && c.auth().isUser(old.record):
			ws.enter(old, willEnded)
		default:
			ws.publish(old)
		}
	}
}

// awaitProgress waits until a publication or ctx ends. mu is held, and is released in the meantime.
func (ws *wills) awaitProgress(ctx context.Context) {
	if ws.progress == nil {
		ws.progress = make(chan struct{})
	}
	progress := ws.progress
	ws.mu.Unlock()
	defer ws.mu.Lock()
	select {
	case <-progress:
	case <-ctx.Done():
	}
}

// heldBy returns the will of an open connection, or nil. mu is held.
func (ws *wills) heldBy(c *localConn) *will {
	if w := ws.byClient[c.Info().ClientID]; w != nil && w.state == willHeld && c.is(w.from) {
		return w
	}
	return nil
}

func (ws *wills) revoke(c *localConn) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	c.will.revoked = true
	w := ws.byClient[c.Info().ClientID]
	handedOver := w != nil && w.state == willInGrace && c.auth().isUser(w.record) // see handOver
	if ws.heldBy(c) != nil || handedOver {
		ws.enter(w, willEnded)
	}
}

func (ws *wills) limitDelay(c *localConn, d time.Duration) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.heldBy(c); w != nil {
		w.Delay = min(w.Delay, d)
	}
}

func (ws *wills) delayedDestination(user *authorizer) (d message.Destination) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byClient[user.Info().ClientID]
	delayed := w != nil && w.Delay > elapsedDelay && w.state != willPublishing
	if delayed && !user.isUser(w.record) {
		return w.Message.Destination
	}
	return d
}

// connClosed publishes the will of a connection that is closing, or starts the wait for its client.
func (ws *wills) connClosed(c *localConn) {
	if c.Info().ClientID == "" {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	c.will.closed = true
	w := ws.heldBy(c)
	if w == nil {
		return
	}
	now := time.Now()
	if w.record, w.due = c.recordOrClaim(), now.Add(w.Delay); c.edgeLost() {
		w.graceEnd = now.Add(willGrace)
	}
	ws.schedule(w)
}

// schedule moves the will of a closed connection to the state that its deadlines require. The limits
// do not apply during the grace period: those wills were in memory already, and most of their
// clients return. mu is held.
func (ws *wills) schedule(w *will) {
	switch grace, delay := time.Until(w.graceEnd), time.Until(w.due); {
	case ws.stopped:
	case w.state == willInGrace && !ws.master.edgeGate.open.Load(): // the connection may be waiting to resume
		w.graceEnd = time.Now().Add(willGrace)
		ws.wait(w, willInGrace, relaywire.GateTimeout, ws.schedule)
	case grace > 0:
		ws.wait(w, willInGrace, grace, ws.schedule)
	case delay > 0 && ws.delayed.hasRoom(w.size):
		ws.wait(w, willDelayed, delay, ws.publish)
	default:
		ws.publish(w)
	}
}

// wait keeps a will in a state for the duration d, and then calls next with mu held.
func (ws *wills) wait(w *will, state willState, d time.Duration, next func(*will)) {
	ws.enter(w, state)
	w.timer = time.AfterFunc(d, func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if w.state == state && !ws.stopped {
			next(w)
		}
	})
}

// publish starts to publish a will. mu is held, and stopped is false.
func (ws *wills) publish(w *will) {
	if w.state == willHeld && w.from != nil { // the previous connection may be handling its last requests; see Leave
		w.record = w.from.recordOrClaim()
	}
	ws.enter(w, willPublishing)
	var ctx context.Context
	ctx, w.cancel = context.WithCancelCause(ws.master.ctx)
	ws.master.wg.Go(func() {
		defer w.cancel(nil)
		next := ws.send(ctx, w)
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if next == willDelayed {
			w.Delay, w.due = min(w.Delay, elapsedDelay), time.Now().Add(willTimeout) // not due again before the handover ends
		}
		if ws.enter(w, next); ws.progress != nil {
			close(ws.progress)
			ws.progress = nil
		}
	})
}

// errWillHandedOver interrupts a blocked publication at a planned transfer.
var errWillHandedOver = errors.New("the next master publishes the will")

// send sends the message of a will after the messages of its connection, and returns the will's next state.
func (ws *wills) send(ctx context.Context, w *will) willState {
	ms, m := ws.master, w.Message
	ms.edgeGate.await(ctx)
	if c := w.from; c != nil {
		_ = c.await(ctx, func(done func(error)) error { c.After(done); return nil }) // the will does not depend on the outcome of these messages
	}
	record := ws.awaitRecord(ctx, w)
	now := ms.now()
	if m.Expiration != 0 {
		m.Expiration += now - m.Timestamp
	}
	m.Timestamp = now
	err, mayBeSent := ctx.Err(), false
	if err == nil {
		if w.from == nil {
			ms.sessions.restoreNoLocal(ctx, w.client)
		}
		err = ms.deferred.send(ctx, record, w.client, m)
		mayBeSent = broker.KindOf(err) == broker.KindUnknown
	}
	switch handedOver := errors.Is(context.Cause(ctx), errWillHandedOver); {
	case err == nil, ms.ctx.Err() != nil, handedOver && mayBeSent:
		return willEnded
	case handedOver:
		return willDelayed
	case ctx.Err() != nil:
		err = broker.Errorf(broker.KindResourceLimit, "send", "the will was still blocked %s after its client had reconnected", willTimeout)
	case broker.EndsConnection(err):
		return willEnded
	}
	ms.accounts.notEnqueued(ledger.Refused, m.Destination, ms.registry.ledgerOf(m.Destination), m, w.from)
	ms.cfg.Logger.Warn("Cannot publish a will", "client", broker.Clip(w.client), "destination", broker.Clip(m.Destination.String()), "error", err)
	return willEnded
}

// awaitRecord returns the user of a will when its permissions are known, or ctx has ended. A will without a
// delay keeps the LDAP groups of its connection.
func (ws *wills) awaitRecord(ctx context.Context, w *will) string {
	for ms := ws.master; ms.cfg.Access != nil && (w.Delay > 0 || ms.cfg.Access().Pending()); {
		if record, err := ms.deferred.currentRecord(ctx, w.record); err == nil {
			return record
		} else if timing.Sleep(ctx, loadRetry) != nil {
			break
		}
	}
	return w.record
}

// stop ends all waits, so that this master publishes no further will.
func (ws *wills) stop() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.stopped = true
	for _, w := range ws.byClient {
		if w.timer != nil {
			w.timer.Stop()
		}
	}
}

// awaitPublications waits briefly for the wills that are being published. mu is held.
func (ws *wills) awaitPublications(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handoverQuiet)
	defer cancel()
	for ws.publishing.n > 0 && ctx.Err() == nil {
		ws.awaitProgress(ctx)
	}
}

// handOver stops the publication of wills, and returns those that wait for their clients or are blocked.
// It waits for the other publications, because a sealed master would refuse them.
func (ws *wills) handOver(ctx context.Context) (all []*handover.Will) {
	ws.stop()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.awaitPublications(ctx)
	for _, w := range ws.byClient {
		if w.state == willPublishing {
			w.cancel(errWillHandedOver)
		}
	}
	ws.awaitPublications(ctx)
	now := ws.master.now()
	wallTime := func(t time.Time) int64 { return now + max(time.Until(t), 0).Milliseconds() }
	for _, w := range ws.byClient {
		left := w.state == willHeld && w.from.left.Load() // its edge still repeats the sends that precede the will
		if left {
			w.record, w.due = w.from.recordOrClaim(), time.Now().Add(max(w.Delay, willTimeout))
		} else if w.state == willHeld && w.from.edgeLost() { // if the edge resumes the connection after all, it replaces or revokes the will
			w.record, w.due, w.graceEnd = w.from.recordOrClaim(), time.Now().Add(w.Delay), time.Now().Add(willGrace)
			ws.enter(w, willInGrace)
		}
		if left || w.state == willInGrace || w.state == willDelayed {
			c := &handover.Will{Client: w.client, UserRecord: w.record, Delay: w.Delay, Due: wallTime(w.due), Message: w.Message}
			if w.state == willInGrace {
				c.GraceEnd = wallTime(w.graceEnd)
			}
			all = append(all, c)
		}
	}
	return all
}

// takeOver continues the waits of the previous master.
func (ws *wills) takeOver(all []*handover.Will) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	now, wallNow := time.Now(), ws.master.now()
	localTime := func(t int64) time.Time { return now.Add(time.Duration(max(t-wallNow, 0)) * time.Millisecond) }
	for _, c := range all {
		record := cmp.Or(c.UserRecord, byClaim) // a stored handover can lack the claim
		w := ws.add(c.Client, nil, ws.master.deferred.principalFor(record), broker.Will{Message: c.Message, Delay: c.Delay})
		w.record, w.due, w.graceEnd = record, localTime(c.Due), localTime(c.GraceEnd)
		if c.GraceEnd != 0 {
			w.graceEnd = now.Add(max(w.graceEnd.Sub(now), 2*relaywire.GateTimeout)) // the edges must have time to resume
		}
		ws.schedule(w)
	}
}
