package master

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// init gives each call of package relaywire its handler.
func init() {
	// The life cycle of a connection.
	handle(relaywire.CallConnect, func(q *relayRequest, l relaywire.Login, done func(string, error)) { done(q.rc.connect(l)) })
	handle(relaywire.CallClose, (*relayRequest).close)
	handle(relaywire.CallLeave, setter(func(c *localConn, end relaywire.ConnEnd) { c.prepareEnd(end); c.Leave() }))
	handle(relaywire.CallTakenOver, getter((*localConn).TakenOver))
	handle(relaywire.CallExpectReconnect, setter(func(c *localConn, _ relaywire.None) { c.ExpectReconnect() }))
	handle(relaywire.CallStopDeliveries, withResult(func(c *localConn, _ relaywire.None) (int64, error) {
		err := c.stopDeliveries()
		return c.countDiscarded(), err
	}))
	handle(relaywire.CallEdgeBacklog, func(q *relayRequest, wait time.Duration, done func(int64, error)) {
		defer q.rc.forget() // it exists only for this call
		done(q.rc.rl.backlog(wait))
	})
	handle(relaywire.CallDrained, func(q *relayRequest, ended bool, done func(relaywire.None, error)) {
		q.rc.reportDrained(ended)
		done(relaywire.None{}, nil)
	})

	// Producers.
	handle(relaywire.CallMaySend, withError((*localConn).MaySend))
	handle(relaywire.CallMayProduce, withError((*localConn).MayProduce))
	handle(relaywire.CallAddProducer, setter(func(c *localConn, a relaywire.Pair[string, message.Destination]) { c.AddProducer(a.A, a.B) }))
	handle(relaywire.CallRemoveProducer, setter((*localConn).RemoveProducer))
	handle(relaywire.CallCountRefused, withError(func(c *localConn, w *relaywire.Message) error {
		m, err := w.Decode()
		if err == nil {
			c.CountRefused(m)
		}
		return err
	}))

	// Consumers.
	handle(relaywire.CallDurables, getter((*localConn).Durables))
	handle(relaywire.CallOwnDurables, getter((*localConn).OwnDurables))
	handle(relaywire.CallRetainedTopics, withResult((*localConn).retainedTopics))
	handle(relaywire.CallRetainedPage, withResult((*localConn).retainedPage))
	handle(relaywire.CallMayRead, withError(func(c *localConn, a relaywire.Pair[message.Destination, bool]) error { return c.MayRead(a.A, a.B) }))
	handle(relaywire.CallPolicyPrefetch, withResult(func(c *localConn, spec broker.Spec) (int, error) { return c.PolicyPrefetch(&spec), nil }))
	handle(relaywire.CallRemoveDurable, withCallback(func(c *localConn, a [2]string, done func(error)) { c.RemoveDurable(a[0], a[1], done) }))
	handle(relaywire.CallBacklogs, getter(func(c *localConn) relaywire.Pair[map[[2]string]uint64, bool] { return relaywire.PairOf(c.Backlogs()) }))
	handle(relaywire.CallTopicDemand, getter(func(c *localConn) relaywire.Pair[[]store.Subscription, []broker.Spec] {
		return relaywire.PairOf(c.TopicDemand())
	}))
	handle(relaywire.CallVirtualTopicDemand, getter((*localConn).VirtualTopicDemand))
	handle(relaywire.CallSubscribe, func(q *relayRequest, spec broker.Spec, done func(relaywire.Subscribed, error)) {
		done(q.rc.subscribe(q.onLine, q.Sub, spec))
	})
	handle(relaywire.CallSetNoLocal, onSubscription(func(s *subscription, on bool, done func(relaywire.None, error)) {
		s.SetNoLocal(on)
		done(relaywire.None{}, nil)
	}))
	handle(relaywire.CallPrefetched, onSubscription(func(s *subscription, _ relaywire.None, done func([3]uint64, error)) {
		id, first, last, err := s.Prefetched()
		done([3]uint64{id, first, last}, err)
	}))
	handle(relaywire.CallPin, onSubscription(func(s *subscription, id uint64, done func(relaywire.None, error)) {
		if d := s.delivery(id); d != nil && d.source != nil {
			d.Pin(func(err error) { done(relaywire.None{}, err) })
		} else {
			done(relaywire.None{}, nil) // the message has left its queue
		}
	}))

	// Destinations.
	handle(relaywire.CallCreate, withError((*localConn).Create))
	handle(relaywire.CallCreateForProducer, withError((*localConn).CreateForProducer))
	handle(relaywire.CallDelete, withCallback((*localConn).Delete))
	handle(relaywire.CallDeleteUnused, withCallback((*localConn).DeleteUnused))
	handle(relaywire.CallQueuesWith, withResult(func(c *localConn, prefix string) ([]string, error) { return c.QueuesWith(prefix), nil }))
	handle(relaywire.CallCheckTemp, withError((*localConn).CheckTemp))
	handle(relaywire.CallDeleteTemp, withError((*localConn).DeleteTemp))
	handle(relaywire.CallForceDeleteTemp, withError((*localConn).ForceDeleteTemp))
	handle(relaywire.CallTempDestination, func(q *relayRequest, want relaywire.TempRequest, done func(message.Destination, error)) {
		done(q.rc.createTemp(want))
	})

	// XA transactions.
	handle(relaywire.CallBranch, (*relayRequest).branch)
	handle(relaywire.CallBranches, getter((*localConn).Branches))
	handle(relaywire.CallRepeatBranch, withError((*localConn).RepeatBranch))
	handle(relaywire.CallPrepare, func(q *relayRequest, x store.Xid, done func(bool, error)) { q.onLine.conn.Prepare(x, done) })
	handle(relaywire.CallRollbackBranch, withCallback((*localConn).RollbackBranch))
	handle(relaywire.CallForgetBranch, withCallback((*localConn).ForgetBranch))
	handle(relaywire.CallCommitBranch, withCallback(func(c *localConn, a relaywire.Pair[store.Xid, bool], done func(error)) {
		c.CommitBranch(a.A, a.B, done)
	}))

	// Stored sessions.
	handle(relaywire.CallChangeSession, relayChangeSession)
	handle(relaywire.CallMayStoreSession, withError(func(c *localConn, _ relaywire.None) error { return c.MayStoreSession() }))
	handle(relaywire.CallMayStoreSubscription, withError(func(c *localConn, _ relaywire.None) error { return c.MayStoreSubscription() }))
	handle(relaywire.CallRefuseSession, withError(func(c *localConn, cause relaywire.Error) error { return c.RefuseSession(relaywire.FromError(&cause)) }))
	handle(relaywire.CallNotes, withResult((*localConn).Notes))
	handle(relaywire.CallNoteUnlessTakenOver, withRefusal((*localConn).NoteUnlessTakenOver))
	handle(relaywire.CallNote, withRefusal(func(c *localConn, a [2]string, done func(error)) error {
		return c.Note(a[0], a[1], done)
	}))
	handle(relaywire.CallSortNotes, withResult(func(c *localConn, a relaywire.Pair[string, []string]) ([]string, error) {
		c.SortNotes(a.A, a.B)
		return a.B, nil
	}))
	handle(relaywire.CallForget, withRefusal(func(c *localConn, a relaywire.Pair[string, []string], done func(error)) error {
		select {
		case <-c.master.retained.loaded: // a resumed connection has not called Notes at this master
			c.Forget(a.A, a.B, done)
			return nil
		case <-c.Ctx.Done():
			return broker.ErrConnectionClosed
		}
	}))
	handle(relaywire.CallReserveSubscriptions, func(q *relayRequest, n int, done func(relaywire.None, error)) {
		done(relaywire.None{}, q.rc.reserve(q.onLine.conn, n))
	})
	handle(relaywire.CallReleaseSubscriptions, func(q *relayRequest, _ relaywire.None, done func(relaywire.None, error)) {
		q.rc.endReservation()
		done(relaywire.None{}, nil)
	})

	// Wills.
	handle(relaywire.CallRevokeWill, setter(func(c *localConn, _ relaywire.None) { c.RevokeWill() }))
	handle(relaywire.CallLimitWillDelay, setter((*localConn).LimitWillDelay))
	handle(relaywire.CallDelayedWill, withResult(func(c *localConn, _ relaywire.None) (message.Destination, error) { return c.DelayedWill() }))
	handle(relaywire.CallSetWill, withError(func(c *localConn, a relaywire.Pair[*relaywire.Will, bool]) error {
		w, err := relaywire.FromWill(a.A)
		if err != nil {
			return err
		}
		return c.SetWill(w, a.B)
	}))
}

// The following code has the calls that create or end the objects of a relayed connection.

// closeTimeout is how long blocked sends may continue after their client has disconnected.
const closeTimeout = 5 * time.Minute

// connect opens the connection and returns its ID.
func (rc *relayConn) connect(l relaywire.Login) (id string, err error) {
	if rc.conn.Load() != nil {
		return "", relaywire.ErrBadFrame
	}
	if err = rc.open(l, true); err != nil {
		if rc.forget(); l.FormerID != "" && !broker.EndsConnection(err) { // nothing waits for the answer to the login of a salvage
			rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeNotResumed, Conn: rc.number, Err: relaywire.ToError(err)})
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
	ms := rc.rl.master
	p, err := ms.relayedPrincipal(l, rc.rl.node)
	if err != nil {
		return err
	}
	info := broker.ConnInfo{
		ID: l.ID, Protocol: l.Protocol, ClientID: l.ClientID, Steal: l.Steal && isNew, User: l.User, Remote: l.Remote, Via: l.Via,
		MaxConsumers: l.MaxConsumers, MaxProducers: l.MaxProducers, Node: rc.rl.node, Resumes: l.Resumes, StopsAtLimit: l.StopsAtLimit, DuplexName: l.DuplexName, DuplexURL: l.DuplexURL,
		Cluster: l.Cluster, Relays: l.Relays, MessageTTL: l.MessageTTL,
	}
	if rc.login = l; isNew {
		info.Gone = rc.rl.ctx.Done()
	}
	c, err := ms.conns.connect(info, p, rc)
	if err != nil {
		return err
	}
	if c.precede(l.FormerID, l.FormerClientID); l.FormerID != "" && c.hasSuccessor() { // admit handles a later successor
		c.Close()
		return broker.Errorf(broker.KindInUse, "connect", "the client has continued on another connection, which its held sends must not follow")
	}
	rc.conn.Store(c)
	c.refreshPrincipal() // a concurrent AccessChanged may have missed the new connection
	ms.observe(Event{Kind: ConnectionStarted, Conn: c})
	return nil
}

// relayedPrincipal returns this master's permissions for a user whom an edge has authenticated.
func (ms *master) relayedPrincipal(l relaywire.Login, node string) (*broker.Principal, error) {
	if ms.cfg.Access == nil {
		return nil, nil
	}
	guard := ms.cfg.Access()
	if l.Record == "" { // the edge has checked no login, so its client must try another node
		return nil, &broker.Error{Kind: broker.KindInternal, Op: "connect", Err: relaywire.ErrNeedsLogins}
	}
	if id := guard.Resume(l.Record); id != nil {
		return &broker.Principal{Guard: guard, User: id, Record: l.Record}, nil
	}
	if ms.host.ShouldLog("relayed login") {
		ms.cfg.Logger.Warn("Login refused: another node has accepted a user who cannot log in at the master; give all nodes the same users",
			"node", node, "user", broker.Clip(l.User), "remote", l.Remote)
	}
	return nil, broker.ActiveMQError(broker.KindSecurity, "User name [%s] or password is invalid.", cmp.Or(broker.Clip(l.User), "null"))
}

// prepareEnd precedes the end of the consumers of a relayed connection.
func (c *localConn) prepareEnd(end relaywire.ConnEnd) {
	if end.Dropped {
		c.Dropped.Store(true)
	}
	c.awaitLastSends()
	if n := c.countDiscarded(); n > c.discarded.Swap(n) {
		c.master.cfg.Logger.Warn("A planned disconnect discards the messages of a client's temporary queues and non-durable subscriptions", "client", broker.Clip(c.name()), "node", c.Info().Node, "discarded", n)
	}
}

// close ends the connection. If sends are blocked, it first only releases the consumers and the
// client id, because a program that does not wait for responses may exit after its last send.
//
// A connection with noted sends releases nothing, so that the client's next login cancels them. They
// could otherwise be stored again after that client has resent them and deleted their notes.
func (q *relayRequest) close(end relaywire.ConnEnd, done func(int64, error)) {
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
	rc.rl.master.relays.served.Go(func() {
		timeout := time.NewTimer(closeTimeout)
		defer timeout.Stop()
		select {
		case <-timeout.C:
			c.Cancel()
		case <-c.Ctx.Done():
		}
	})
}

func (rc *relayConn) reportDrained(ended bool) {
	select {
	case rc.drained <- ended:
	default:
	}
}

func (rc *relayConn) subscribe(line *relayLine, number uint64, spec broker.Spec) (relaywire.Subscribed, error) {
	rs := &relaySub{number: number, line: line}
	spec.Value = rs
	s, err := line.conn.subscribe(spec)
	if err != nil {
		return relaywire.Subscribed{}, err
	}
	inherits := s.inherited && !s.readsAdvisories() && rc.rl.master.edgeGate.open.Load() // in a resume, the edge knows the exposure
	if rs.sub = s; inherits || s.replayed.Load() {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeExposed, Conn: rc.number})
	}
	rc.mu.Lock()
	rc.subs[number] = rs
	rc.mu.Unlock()
	result := relaywire.Subscribed{Spec: s.Spec(), ID: s.ID(), Number: s.number, Rank: rc.rl.master.relays.rank.Add(1)}
	result.Spec.Value = nil
	return result, nil
}

func (q *relayRequest) branch(a relaywire.Pair[store.Xid, bool], done func(relaywire.BranchNumbers, error)) {
	tx, err := q.onLine.conn.joinBranch(a.A, a.B)
	if err != nil {
		done(relaywire.BranchNumbers{}, err)
		return
	}
	numbers, isNew := q.rc.numberBranch(q.onLine, tx)
	done(numbers, nil)
	if rl, n := q.rc.rl, (relaywire.Notice{Kind: relaywire.NoticeBranchEnded, Conn: q.Conn, Tx: numbers.Number}); isNew {
		tx.afterEnd(func() { rl.notify(n) }) // the notice must follow the answer
	}
}

// numberBranch registers an XA branch, unless the connection has already used it.
func (rc *relayConn) numberBranch(line *relayLine, tx *transaction) (r relaywire.BranchNumbers, isNew bool) {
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
func (t *transaction) afterEnd(fn func()) {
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

func (t *transaction) hasEnded() bool {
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
	cancel := context.AfterFunc(c.Ctx, release) // an edge that is lost does not end the reservation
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

// retainedPageBytes is the size from which a retainedPage takes no further message.
const retainedPageBytes = 256 << 10

func (c *localConn) retainedPage(t relaywire.RetainedRequest) (p relaywire.RetainedPage, err error) {
	for bytes := 0; p.Read < len(t.Names) && bytes < retainedPageBytes; p.Read++ {
		m, err := c.readRetained(t.Names[p.Read], t.Last, t.MaxBody)
		if errors.Is(err, errLargeBody) {
			break
		}
		if err != nil {
			return p, err
		}
		if m.Message != nil {
			p.Messages, bytes = append(p.Messages, relaywire.Pair[*relaywire.Message, bool]{relaywire.NewMessage(m.Message), m.Recent}), bytes+m.Size()
		}
	}
	return p, nil
}

// relayChangeSession is the master's end of edgeLine.ChangeSession.
func relayChangeSession(q *relayRequest, change session.Change, done func([]*relaywire.Error, error)) {
	q.onLine.conn.ChangeSession(change, func(refused []error, err error) {
		all := make([]*relaywire.Error, len(refused))
		for i, err := range refused {
			if err != nil {
				all[i] = relaywire.ToError(err)
			}
		}
		done(all, err)
	})
}
