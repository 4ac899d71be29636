package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file declares each call: its name on the wire, its rule, and its handler at the master.

// The life cycle of a connection.
var (
	callConnect         = declare("Connect", repeatable, func(q *relayRequest, l relaywire.Login, done func(string, error)) { done(q.rc.connect(l)) })
	callClose           = declare("Close", repeatable, (*relayRequest).close)
	callLeave           = declare("Leave", repeatable, setter(func(c *localConn, end connEnd) { c.prepareEnd(end); c.Leave() }))
	callTakenOver       = declare("Followed", repeatable, getter((*localConn).TakenOver))
	callExpectReconnect = declare("ExpectReconnect", repeatable, setter(func(c *localConn, _ none) { c.ExpectReconnect() }))
	callStopDeliveries  = declare("StopDeliveries", repeatable, withResult(func(c *localConn, _ none) (int64, error) {
		err := c.stopDeliveries()
		return c.countDiscarded(), err
	}))
	callEdgeBacklog = declare("EdgeBacklog", atMostOnce, func(q *relayRequest, wait time.Duration, done func(int64, error)) {
		defer q.rc.forget() // it exists only for this call
		done(q.rc.rl.backlog(wait))
	})
	callDrained = declare("Drained", repeatable, func(q *relayRequest, ended bool, done func(none, error)) {
		q.rc.reportDrained(ended)
		done(none{}, nil)
	})
)

// Producers.
var (
	callMaySend        = declare("MaySend", repeatable, withError((*localConn).MaySend))
	callMayProduce     = declare("MayProduce", repeatable, withError((*localConn).MayProduce))
	callAddProducer    = declare("AddProducer", repeatable, setter(func(c *localConn, a pair[string, message.Destination]) { c.AddProducer(a.A, a.B) }))
	callRemoveProducer = declare("RemoveProducer", repeatable, setter((*localConn).RemoveProducer))
	callCountRefused   = declare("CountRefused", repeatable, withError(func(c *localConn, w *relaywire.Message) error {
		m, err := w.Decode()
		if err == nil {
			c.CountRefused(m)
		}
		return err
	}))
)

// Consumers.
var (
	callDurables           = declare("Durables", repeatable, getter((*localConn).Durables))
	callOwnDurables        = declare("OwnDurables", repeatable, getter((*localConn).OwnDurables))
	callRetainedTopics     = declare("RetainedTopics", repeatable, withResult((*localConn).retainedTopics))
	callRetainedPage       = declare("RetainedPage", repeatable, withResult((*localConn).retainedPage))
	callMayRead            = declare("MayRead", repeatable, withError(func(c *localConn, a pair[message.Destination, bool]) error { return c.MayRead(a.A, a.B) }))
	callPolicyPrefetch     = declare("PolicyPrefetch", repeatable, withResult(func(c *localConn, spec Spec) (int, error) { return c.PolicyPrefetch(&spec), nil }))
	callRemoveDurable      = declare("RemoveDurable", atMostOnce, withCallback(func(c *localConn, a [2]string, done func(error)) { c.RemoveDurable(a[0], a[1], done) }))
	callBacklogs           = declare("Backlogs", repeatable, getter(func(c *localConn) pair[map[[2]string]uint64, bool] { return pairOf(c.Backlogs()) }))
	callTopicDemand        = declare("TopicDemand", repeatable, getter(func(c *localConn) pair[[]store.Subscription, []Spec] { return pairOf(c.TopicDemand()) }))
	callVirtualTopicDemand = declare("VirtualTopicDemand", repeatable, getter((*localConn).VirtualTopicDemand))
	callSubscribe          = declare("Subscribe", whileOwner, func(q *relayRequest, spec Spec, done func(subscribed, error)) {
		done(q.rc.subscribe(q.onLine, q.Sub, spec))
	})
	callSetNoLocal = declare("SetNoLocal", repeatable, onSubscription(func(s *Subscription, on bool, done func(none, error)) {
		s.SetNoLocal(on)
		done(none{}, nil)
	}))
	callPrefetched = declare("Prefetched", repeatable, onSubscription(func(s *Subscription, _ none, done func([3]uint64, error)) {
		id, first, last, err := s.Prefetched()
		done([3]uint64{id, first, last}, err)
	}))
	callPin = declare("Pin", repeatable, onSubscription(func(s *Subscription, id uint64, done func(none, error)) {
		if d := s.delivery(id); d != nil && d.source != nil {
			d.Pin(func(err error) { done(none{}, err) })
		} else {
			done(none{}, nil) // the message has left its queue
		}
	}))
)

// Destinations.
var (
	callCreate            = declare("Create", repeatable, withError((*localConn).Create))
	callCreateForProducer = declare("CreateForProducer", repeatable, withError((*localConn).CreateForProducer))
	callDelete            = declare("Delete", atMostOnce, withCallback((*localConn).Delete))
	callDeleteUnused      = declare("DeleteUnused", atMostOnce, withCallback((*localConn).DeleteUnused))
	callQueuesWith        = declare("QueuesWith", repeatable, withResult(func(c *localConn, prefix string) ([]string, error) { return c.QueuesWith(prefix), nil }))
	callCheckTemp         = declare("CheckTemp", repeatable, withError((*localConn).CheckTemp))
	callDeleteTemp        = declare("DeleteTemp", repeatable, withError((*localConn).DeleteTemp))
	callForceDeleteTemp   = declare("ForceDeleteTemp", repeatable, withError((*localConn).ForceDeleteTemp))
	callTempDestination   = declare("TempDestination", repeatable, func(q *relayRequest, want tempRequest, done func(message.Destination, error)) {
		done(q.rc.createTemp(want))
	})
)

// XA transactions.
var (
	callBranch         = declare("Branch", repeatable, (*relayRequest).branch)
	callBranches       = declare("Branches", repeatable, getter((*localConn).Branches))
	callRepeatBranch   = declare("RepeatBranch", repeatable, withError((*localConn).RepeatBranch))
	callPrepare        = declare("Prepare", atMostOnceOrdered, func(q *relayRequest, x store.Xid, done func(bool, error)) { q.onLine.conn.Prepare(x, done) })
	callRollbackBranch = declare("RollbackBranch", atMostOnceOrdered, withCallback((*localConn).RollbackBranch))
	callForgetBranch   = declare("ForgetBranch", atMostOnceOrdered, withCallback((*localConn).ForgetBranch))
	callCommitBranch   = declare("CommitBranch", atMostOnceOrdered, withCallback(func(c *localConn, a pair[store.Xid, bool], done func(error)) {
		c.CommitBranch(a.A, a.B, done)
	}))
)

// Stored sessions.
var (
	callChangeSession        = declare("ChangeSession", whileOwner, relayChangeSession)
	callMayStoreSession      = declare("MayStoreSession", repeatable, withError(func(c *localConn, _ none) error { return c.MayStoreSession() }))
	callMayStoreSubscription = declare("MayStoreSubscription", repeatable, withError(func(c *localConn, _ none) error { return c.MayStoreSubscription() }))
	callRefuseSession        = declare("RefuseSession", repeatable, withError(func(c *localConn, cause relaywire.Error) error { return c.RefuseSession(fromWireError(&cause)) }))
	callNotes                = declare("Notes", repeatable, withResult((*localConn).Notes))
	callNoteUnlessTakenOver  = declare("NoteUnlessFollowed", whileOwnerBarrier, withRefusal((*localConn).NoteUnlessTakenOver))
	callNote                 = declare("Note", whileOwnerBarrier, withRefusal(func(c *localConn, a [2]string, done func(error)) error {
		return c.Note(a[0], a[1], done)
	}))
	callSortNotes = declare("SortNotes", repeatable, withResult(func(c *localConn, a pair[string, []string]) ([]string, error) {
		c.SortNotes(a.A, a.B)
		return a.B, nil
	}))
	callForget = declare("Forget", whileOwnerBarrier, withRefusal(func(c *localConn, a pair[string, []string], done func(error)) error {
		select {
		case <-c.r.retained.loaded: // a resumed connection has not called Notes at this master
			c.Forget(a.A, a.B, done)
			return nil
		case <-c.ctx.Done():
			return errConnectionClosed
		}
	}))
	callReserveSubscriptions = declare("ReserveSubscriptions", repeatable, func(q *relayRequest, n int, done func(none, error)) {
		done(none{}, q.rc.reserve(q.onLine.conn, n))
	})
	callReleaseSubscriptions = declare("ReleaseSubscriptions", repeatable, func(q *relayRequest, _ none, done func(none, error)) {
		q.rc.endReservation()
		done(none{}, nil)
	})
)

// Wills.
var (
	callRevokeWill     = declare("RevokeWill", repeatable, setter(func(c *localConn, _ none) { c.RevokeWill() }))
	callLimitWillDelay = declare("LimitWillDelay", repeatable, setter((*localConn).LimitWillDelay))
	callDelayedWill    = declare("DelayedWill", repeatable, withResult(func(c *localConn, _ none) (message.Destination, error) { return c.DelayedWill() }))
	callSetWill        = declare("SetWill", whileOwner, withError(func(c *localConn, a pair[*relaywire.Will, bool]) error {
		w, err := fromWireWill(a.A)
		if err != nil {
			return err
		}
		return c.public().SetWill(w, a.B)
	}))
)

// The following code has the calls that create or end the objects of a relayed connection.

// closeTimeout is how long blocked sends may continue after their client has disconnected.
const closeTimeout = 5 * time.Minute

// connect opens the connection and returns its ID.
func (rc *relayConn) connect(l relaywire.Login) (id string, err error) {
	if rc.conn.Load() != nil {
		return "", relaywire.ErrBadFrame
	}
	if err = rc.open(l, true); err != nil {
		if rc.forget(); l.FormerID != "" && !endsConnection(err) { // nothing waits for the answer to the login of a salvage
			rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeNotResumed, Conn: rc.number, Err: toWireError(err)})
		}
		return "", err
	}
	c := rc.conn.Load()
	if rc.isStopped() && !rc.rl.frozen.Load() { // the stream has ended during the login
		c.Close()
	}
	return c.ID(), nil
}

// open creates the master's connection. isNew is false for a connection that is resumed.
func (rc *relayConn) open(l relaywire.Login, isNew bool) error {
	r := rc.rl.r
	p, err := r.relayedPrincipal(l, rc.rl.node)
	if err != nil {
		return err
	}
	info := ConnInfo{
		ID: l.ID, Protocol: l.Protocol, ClientID: l.ClientID, Steal: l.Steal && isNew, User: l.User, Remote: l.Remote, Via: l.Via,
		MaxConsumers: l.MaxConsumers, MaxProducers: l.MaxProducers, Node: rc.rl.node, Resumes: l.Resumes, StopsAtLimit: l.StopsAtLimit, DuplexName: l.DuplexName, DuplexURL: l.DuplexURL,
		Cluster: l.Cluster, Relays: l.Relays, MessageTTL: l.MessageTTL,
	}
	if rc.login = l; isNew {
		info.Gone = rc.rl.ctx.Done()
	}
	c, err := r.connect(info, p, rc)
	if err != nil {
		return err
	}
	if c.precede(l.FormerID, l.FormerClientID); l.FormerID != "" && c.hasSuccessor() { // admit handles a later successor
		c.Close()
		return errorf(KindInUse, "connect", "the client has continued on another connection, which its held sends must not follow")
	}
	rc.conn.Store(c)
	c.refreshPrincipal() // a concurrent AccessChanged may have missed the new connection
	r.observe(Event{Kind: ConnectionStarted, Conn: c.public()})
	return nil
}

// relayedPrincipal returns this master's permissions for a user whom an edge has authenticated.
func (r *master) relayedPrincipal(l relaywire.Login, node string) (*principal, error) {
	if r.cfg.Access == nil {
		return nil, nil
	}
	guard := r.cfg.Access()
	if l.Record == "" { // the edge has checked no login, so its client must try another node
		return nil, &Error{Kind: KindInternal, Op: "connect", Err: ErrNeedsLogins}
	}
	if id := guard.Resume(l.Record); id != nil {
		return &principal{guard: guard, user: id, record: l.Record}, nil
	}
	if r.usage.shouldLog("relayed login") {
		r.cfg.Logger.Warn("Login refused: another node has accepted a user who cannot log in at the master; give all nodes the same users",
			"node", node, "user", clip(l.User), "remote", l.Remote)
	}
	return nil, activeMQError(KindSecurity, "User name [%s] or password is invalid.", cmp.Or(clip(l.User), "null"))
}

// A connEnd is the argument of the calls Leave and Close.
type connEnd struct {
	Dropped bool `cbor:",omitempty"` // see connBase.dropped
}

// prepareEnd precedes the end of the consumers of a relayed connection.
func (c *localConn) prepareEnd(end connEnd) {
	if end.Dropped {
		c.dropped.Store(true)
	}
	c.awaitLastSends()
	if n := c.countDiscarded(); n > c.discarded.Swap(n) {
		c.r.cfg.Logger.Warn("A planned disconnect discards the messages of a client's temporary queues and non-durable subscriptions", "client", clip(c.name()), "node", c.info.Node, "discarded", n)
	}
}

// close ends the connection. If sends are blocked, it first only releases the consumers and the
// client id, because a program that does not wait for responses may exit after its last send.
//
// A connection with noted sends releases nothing, so that the client's next login cancels them. They
// could otherwise be stored again after that client has resent them and deleted their notes.
func (q *relayRequest) close(end connEnd, done func(int64, error)) {
	rc, c := q.rc, q.onLine.conn
	c.prepareEnd(end)
	rc.endReservation()
	rc.mu.Lock()
	blocked, noted := rc.busy > 0, rc.noted
	if blocked {
		rc.closing = q
	}
	rc.mu.Unlock()
	if !blocked {
		c.Close()
		<-c.done // another goroutine may be closing it
		rc.forget()
		done(c.discarded.Load(), nil)
		return
	}
	if noted {
		rc.reportDrained(true) // the edge waits for the answer to Close before it reports that
	} else {
		c.Leave()
		q.accept()
	}
	rc.rl.active.Add(-1) // the request is started again when the sends have ended
	rc.rl.r.relays.served.Go(func() {
		timeout := time.NewTimer(closeTimeout)
		defer timeout.Stop()
		select {
		case <-timeout.C:
			c.cancel()
		case <-c.ctx.Done():
		}
	})
}

func (rc *relayConn) reportDrained(ended bool) {
	select {
	case rc.drained <- ended:
	default:
	}
}

// subscribed is the result of the call Subscribe.
type subscribed struct {
	Spec   Spec
	ID     string
	Rank   uint64
	Number uint64 // the master's number, which is part of a generated ID
}

func (rc *relayConn) subscribe(line *relayLine, number uint64, spec Spec) (subscribed, error) {
	rs := &relaySub{number: number, line: line}
	spec.Value = rs
	s, err := line.conn.Subscribe(spec)
	if err != nil {
		return subscribed{}, err
	}
	inherits := s.inherited && !s.readsAdvisories() && rc.rl.r.edgeGate.open.Load() // in a resume, the edge knows the exposure
	if rs.sub = s; inherits || s.replayed.Load() {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeExposed, Conn: rc.number})
	}
	rc.mu.Lock()
	rc.subs[number] = rs
	rc.mu.Unlock()
	result := subscribed{Spec: s.Spec(), ID: s.ID(), Number: s.number, Rank: rc.rl.r.relays.rank.Add(1)}
	result.Spec.Value = nil
	return result, nil
}

// branchNumbers is the result of the call Branch.
type branchNumbers struct {
	Number uint64   // identifies the branch's transaction in later requests
	Ended  []uint64 // numbers of earlier branches that have ended
}

func (q *relayRequest) branch(a pair[store.Xid, bool], done func(branchNumbers, error)) {
	tx, err := q.onLine.conn.Branch(a.A, a.B)
	if err != nil {
		done(branchNumbers{}, err)
		return
	}
	numbers, isNew := q.rc.numberBranch(q.onLine, tx)
	done(numbers, nil)
	if rl, n := q.rc.rl, (relaywire.Notice{Kind: relaywire.NoticeBranchEnded, Conn: q.Conn, Tx: numbers.Number}); isNew {
		tx.afterEnd(func() { rl.notify(n) }) // the notice must follow the answer
	}
}

// numberBranch registers an XA branch, unless the connection has already used it.
func (rc *relayConn) numberBranch(line *relayLine, tx *Tx) (r branchNumbers, isNew bool) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	for number, t := range rc.txs {
		switch {
		case t.tx == tx:
			r.Number = number
		case t.tx.xid != nil && t.tx.hasEnded():
			delete(rc.txs, number)
			r.Ended = append(r.Ended, number)
		}
	}
	if isNew = r.Number == 0; isNew {
		rc.lastBranch++
		r.Number = 2*rc.lastBranch - 1
		rc.txs[r.Number] = &relayTx{tx: tx, line: line}
	}
	return r, isNew
}

// afterEnd calls fn when the transaction is prepared, committed or rolled back. fn must not block. It
// is not called for an abandoned branch, because only this master knows that it is rollback-only.
func (t *Tx) afterEnd(fn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.abandoned:
	case t.ended:
		fn()
	default:
		t.onEnd = append(t.onEnd, fn)
	}
}

func (t *Tx) hasEnded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ended
}

func (rc *relayConn) reserve(c *localConn, n int) error {
	rc.endReservation()
	release, err := c.ReserveSubscriptions(func() int { return n })
	if err != nil {
		return err
	}
	cancel := context.AfterFunc(c.ctx, release) // an edge that is lost does not end the reservation
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.unreserve = func() {
		if cancel() {
			release()
		}
	}
	return nil
}

func (rc *relayConn) endReservation() {
	rc.mu.Lock()
	release := rc.unreserve
	rc.unreserve = nil
	rc.mu.Unlock()
	if release != nil {
		release()
	}
}

// retainedTopics is the result of the call RetainedTopics.
type retainedTopics struct {
	Names []string
	Last  store.Pos // the highest position in the index when the topics were listed
}

// retainedRequest is the argument of the call RetainedPage.
type retainedRequest struct {
	Names   []string
	Last    store.Pos // see retainedTopics
	MaxBody int       `cbor:",omitempty"` // the page ends before a larger body, and may then cover no name
}

// retainedPage is the result of the call RetainedPage.
type retainedPage struct {
	Read     int // number of names that the page covers
	Messages []pair[*relaywire.Message, bool]
}

// retainedPageBytes is the size from which a retainedPage takes no further message.
const retainedPageBytes = 256 << 10

func (c *localConn) retainedPage(t retainedRequest) (p retainedPage, err error) {
	for bytes := 0; p.Read < len(t.Names) && bytes < retainedPageBytes; p.Read++ {
		m, err := c.readRetained(t.Names[p.Read], t.Last, t.MaxBody)
		if errors.Is(err, errLargeBody) {
			break
		}
		if err != nil {
			return p, err
		}
		if m.Message != nil {
			p.Messages, bytes = append(p.Messages, pair[*relaywire.Message, bool]{relaywire.NewMessage(m.Message), m.Recent}), bytes+m.Size()
		}
	}
	return p, nil
}
