package master

import (
	"cmp"
	"context"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the calls that create or end a relayed connection and its objects.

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
	p, err := rc.rl.principal(l)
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
	if ms.conns.precede(c, l.FormerID, l.FormerClientID); l.FormerID != "" && ms.conns.hasSuccessor(c) { // admit handles a later successor
		c.Close()
		return broker.Errorf(broker.KindInUse, "connect", "the client has continued on another connection, which its held sends must not follow")
	}
	rc.conn.Store(c)
	c.refreshPrincipal() // a concurrent AccessChanged may have missed the new connection
	ms.observe(Event{Kind: ConnectionStarted, Conn: c})
	return nil
}

// principal returns this master's permissions for a user whom the edge has authenticated.
func (rl *relay) principal(l relaywire.Login) (*broker.Principal, error) {
	ms := rl.master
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
			"node", rl.node, "user", broker.Clip(l.User), "remote", l.Remote)
	}
	return nil, broker.ActiveMQError(broker.KindSecurity, "User name [%s] or password is invalid.", cmp.Or(broker.Clip(l.User), "null"))
}

// prepareEnd precedes the end of the consumers of a relayed connection.
func (c *localConn) prepareEnd(end relaywire.ConnEnd) {
	if end.Dropped {
		c.Dropped.Store(true)
	}
	if !end.Lost {
		c.SignOff()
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
		defer c.Budget().Linger(c.Cancel)()
		<-c.Ctx.Done()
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
