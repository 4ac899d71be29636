package broker

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// handedOver handles the end of a planned transfer. The master has answered every send and
// settlement that it has executed, so the edge repeats the others in full at the next master. The
// master had started the requests in canceled, so a deletion among them may have taken effect.
func (e *Edge) handedOver(canceled []uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.out, e.inTransfer = nil, true
	for _, q := range e.requests {
		q.sent = q.repeated || q.once && slices.Contains(canceled, q.Number)
	}
}

// InTransfer reports whether the last master has handed over, and no other master has admitted the edge yet.
func (e *Edge) InTransfer() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.inTransfer
}

// resume sends the state of the edge to a new master, followed by the open transactions and the
// unanswered requests. The node's log has that master's term record.
func (e *Edge) resume(masterID uint64, stream net.Conn, out *relaywire.StreamWriter) {
	e.mu.Lock()
	var finish []func()
	if reason := e.whyNotResumable(masterID); reason != "" {
		e.reset()
		finish = append(finish, e.removeConns(e.salvage(reason), reason))
	}
	for reason, conns := range e.resolveRequests() {
		finish = append(finish, e.removeConns(conns, reason))
	}
	requests := e.unanswered()
	byConn := map[*edgeConn][]*edgeRequest{}
	for _, q := range requests {
		byConn[q.ec] = append(byConn[q.ec], q)
	}
	conns := slices.DeleteFunc(slices.Collect(maps.Values(e.conns)), func(ec *edgeConn) bool { return !ec.established || ec.salvage != nil })
	out.Add(relaywire.FrameJoin, nil, relaywire.Join{Session: e.session, Conns: len(conns)}.Encode())
	for _, ec := range conns {
		out.Add(relaywire.FrameResume, nil, relaywire.Encode(ec.save(byConn[ec])))
	}
	e.stream, e.lastMaster = stream, masterID
	e.out = out // no other frame may precede the saved connections
	e.ping(out)
	for _, ec := range conns {
		ec.repeatState()
	}
	for _, ec := range e.conns {
		if ec.salvage != nil {
			ec.logInAgain()
		}
	}
	for _, q := range requests {
		q.repeat(out)
	}
	e.mu.Unlock()
	for _, fn := range finish {
		fn()
	}
}

// whyNotResumable returns the reason why the session must end, or "" if it can continue at master.
func (e *Edge) whyNotResumable(master uint64) string {
	switch {
	case e.lastMaster == 0: // no master has seen the session
		return ""
	case e.lastMaster == master, e.log.dropped:
		return "the connection between this node and the master was interrupted"
	case !e.log.resumable || e.log.master != master:
		return "a master has served without them, or this node has missed a part of the log"
	}
	return ""
}

// resolveRequests determines which unanswered requests have taken effect, and dismisses the
// connections that can be resumed only in part. It returns those that cannot be resumed, by reason.
func (e *Edge) resolveRequests() map[string][]*edgeConn {
	reasons := map[*edgeConn]string{}
	for _, ec := range e.conns {
		if reason := ec.whyNotResumable(); reason != "" {
			reasons[ec] = reason
		} else {
			ec.dismissIfIncomplete()
		}
	}
	requests, laterLogged, mayHaveLeft := e.unanswered(), map[*edgeLine]bool{}, map[*edgeConn]bool{}
	for _, q := range requests {
		mayHaveLeft[q.ec] = mayHaveLeft[q.ec] || q.ec.closing || q.ec.released || q.sent && q.releasesClientID()
	}
	for _, q := range slices.Backward(requests) { // a commit is resolved before the requests of its transaction
		line := q.from
		switch known := q.resolve(laterLogged[line], mayHaveLeft[q.ec]); {
		case q.ec.gone: // the master has closed the connection, and had not completed this request
			reasons[q.ec] = "it is closed"
		case q.hidden && q.sent && !q.logged: // it may not have taken effect, so no later request may
			reasons[q.ec] = whyInDoubt
		case known:
		case !q.ec.established:
			reasons[q.ec] = whyInDoubt
		default: // the error closes the connection without a response
			if q.outcome = (&answer{err: disconnectError(whyInDoubt)}); q.inTx != nil {
				q.inTx.releaseAcks(true) // without a claim, the messages are delivered again if they still exist
			}
			q.ec.dismiss(whyInDoubt)
		}
		laterLogged[line] = laterLogged[line] || q.logged && q.Has(relaywire.FlagOrdered)
	}
	byReason := map[string][]*edgeConn{}
	for ec, reason := range reasons {
		byReason[reason] = append(byReason[reason], ec)
	}
	return byReason
}

// resolve sets the outcome of a request that must not be repeated. It returns false if the outcome
// is in doubt. laterLogged means that the log has a later ordered request of the same line.
// mayHaveLeft means that a master may have released the client id.
func (q *edgeRequest) resolve(laterLogged, mayHaveLeft bool) (known bool) {
	switch {
	case q.outcome != nil:
	case q.unclear, q.once && q.sent:
		return false
	case q.inTx != nil && (q.inTx.void || q.inTx.acksOnly && q.Kind == relaywire.RequestSend):
		q.outcome = new(answer)
	case q.inTx != nil && q.inTx.tx.xid != nil: // the branch has ended, and the next master reuses its number
		q.outcome = &answer{err: errorf(KindNotFound, "request", "the transaction has already ended")}
	case q.Kind == relaywire.RequestSend && q.inTx == nil, q.Kind == relaywire.RequestCommit:
		switch {
		case q.logged, q.sent && !q.Has(relaywire.FlagTracked) && (q.inTx == nil || q.inTx.failure == nil): // a non-persistent message is sent at most once
			if !q.logged && q.inTx != nil && q.inTx.repeatOnlyAcks() {
				break
			}
			if q.outcome = new(answer); q.inTx != nil {
				q.outcome.flags = relaywire.AnswerCommitted
				q.inTx.releaseAcks(true)
			}
		case laterLogged && q.Has(relaywire.FlagOrdered): // the previous master has refused it, or needed no log entry
			return false
		}
	case q.sent && mayHaveLeft && q.owned: // it could undo a change of the client's next connection
		q.outcome = &answer{err: errConnectionClosed}
	case q.Kind == relaywire.RequestSettle && q.sent && Result(q.Args[0]) == Retrying:
		q.outcome = new(answer)
	case q.Kind == relaywire.RequestSettle && q.inTx == nil && len(q.held) > 0 && q.ec.subs[q.Sub] == nil:
		return false // the answer to Leave has overtaken it; without its subscription, it would succeed and remove nothing
	}
	return true
}

func (q *edgeRequest) releasesClientID() bool {
	return q.Calls(callClose.name, callLeave.name)
}

// whyNotResumable returns the reason why the next master must execute no request of the connection,
// or "".
func (ec *edgeConn) whyNotResumable() string {
	switch {
	case ec.ended, ec.replaced:
		return "the previous master had closed it"
	case ec.outOfSpace: // the next master would accept the messages behind that one; see Producer.Follows
		return "the previous master had refused a message of the bridge"
	case !ec.established && ec.closing: // the login could replace the client's next connection
		return "the client has disconnected during its login"
	case ec.targeted && ec.browses(): // the browser may be the target of its sends
		return whyBrowser
	}
	return ""
}

// outstanding returns the list of the subscription's deliveries, which may include taken ones. It is
// valid while Edge.mu is held, because every change of the list holds that lock too.
func (es *edgeSub) outstanding() []*Delivery {
	if es.ended {
		return es.remaining
	}
	return es.sub.pending[es.sub.head:]
}

// repeat sends an unanswered request to a new master.
func (q *edgeRequest) repeat(out *relaywire.StreamWriter) {
	if q.repeated, q.sent, q.hidden = q.sent, true, false; q.outcome == nil {
		if q.Kind == relaywire.RequestSend || q.Kind == relaywire.RequestCommit && q.inTx.sendsAgain() {
			q.Flags |= relaywire.FlagTracked // the new master may force persistence
		}
		q.AddTo(out)
		return
	}
	echo := relaywire.Request{Kind: relaywire.RequestEcho, Flags: q.Flags & relaywire.FlagOrdered, Number: q.Number, Conn: q.Conn, Line: q.Line}
	echo.AddTo(out)
}

// repeatState sends the state of the connection that the master restores through requests.
func (ec *edgeConn) repeatState() {
	e := ec.e
	ec.repeatRevocation()
	if ec.expected {
		callExpectReconnect.report(ec, 0, none{})
	}
	for x := range ec.tornBranches.all {
		callRepeatBranch.report(ec, 0, x)
	}
	for _, t := range ec.txs {
		if t.void {
			continue
		}
		if slices.ContainsFunc(t.acks, func(q *edgeRequest) bool { return ec.subs[q.Sub] == nil && q.outlivesConsumer() }) {
			t.markFailed(errorf(KindNotFound, "commit", "the master has changed after a consumer of the transaction was closed"))
		}
		if t.failure != nil {
			t.reportFailure()
		}
		for _, q := range t.journal {
			e.report(ec, q)
		}
	}
	for _, es := range ec.subs {
		if es.flow.received = 0; es.open && es.flow.left > 0 {
			es.reportFlow()
		}
	}
}

// outlivesConsumer reports whether a message of a settlement can be delivered to another consumer.
func (q *edgeRequest) outlivesConsumer() bool {
	return slices.ContainsFunc(q.held, func(d *Delivery) bool { return d.remote.Queue != 0 || !d.Destination.Kind.IsTopic() })
}

// termRecordTimeout is how long an edge waits until its own log has the term record of a master.
const termRecordTimeout = gateTimeout + time.Second

// An edgeLog is the state that an edge derives from its node's log. test/models/resume.pml checks the rules.
type edgeLog struct {
	master   uint64 // MasterID in the latest term record; 0 if it has none or is unknown
	admitted bool   // that master has admitted the session
	heldBy   uint64 // MasterID of the last master that has admitted the edge
	started  bool   // a term record or a snapshot was applied since the node started
	// resumable means that every master that has served since the session's admission has held the
	// session's connections. No other consumer has then received their deliveries.
	resumable bool
	dropped   bool          // a master has released the session's connections, which is final
	changed   chan struct{} // closed at the next change; nil if no goroutine waits
}

func (l *edgeLog) forgetSession() {
	l.admitted, l.resumable, l.dropped = false, false, false
	l.signal()
}

func (l *edgeLog) signal() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Observe processes a batch of the node's own log. Pass it to store.Store.SetObserver.
func (e *Edge) Observe(o store.Observation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := &e.log
	if o.TermRecord || o.Snapshot {
		gated := len(o.Tags) > 0 && o.Tags[0].Owner == tagGated
		l.master, l.admitted, l.resumable, l.started = 0, false, l.resumable && gated, true
	}
	if o.Snapshot {
		e.askReadmission()
	}
	for _, t := range o.Tags {
		switch own := t.Number == e.session; {
		case t.Owner == e.session && t.Number&exposedConn != 0:
			if ec := e.conns[t.Number&^exposedConn]; ec != nil {
				ec.exposed = true
			}
		case t.Owner == e.session && t.Number&replacedConn != 0:
			if ec := e.conns[t.Number&^replacedConn]; ec != nil {
				ec.replaced = true
			}
		case t.Owner == e.session:
			if q := e.requests[t.Number]; q != nil {
				q.logged, q.unclear = true, !q.succeeded(o.Outcomes)
			}
			return
		case t.Owner == tagGated, t.Owner == tagUngated:
			l.master = t.Number
		case t.Owner == tagAdmitted && own:
			l.admitted, l.resumable, l.heldBy = true, !l.dropped, e.lastMaster
		case t.Owner == tagOpened:
			l.resumable = l.resumable && l.admitted
		case t.Owner == tagDropped && own:
			l.dropped, l.resumable = true, false
		}
	}
	l.signal()
}

// askReadmission makes the session resumable again after a snapshot, if its master is still in office.
// The edge assumes the worst about the tags that the snapshot may have hidden.
func (e *Edge) askReadmission() {
	if e.out == nil {
		return
	}
	for _, q := range e.requests {
		tagged := q.Has(relaywire.FlagTracked) && (q.inTx == nil || q.Kind == relaywire.RequestCommit)
		q.hidden = tagged && q.outcome == nil
	}
	for _, ec := range e.conns {
		ec.exposed = true
	}
	e.out.Add(relaywire.FrameReadmit, nil, nil)
}

// succeeded reports whether the master would have confirmed a request with these outcomes.
func (q *edgeRequest) succeeded(outcomes []store.Outcome) bool {
	for i := range outcomes {
		switch outcomes[i].Code {
		case store.Done, store.NoMessage:
		case store.Duplicate:
			if q.Producer.New || q.inTx != nil && q.inTx.hasNew {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// awaitTermRecordOn is like awaitTermRecord, but also ends with the stream, so that the edge reaches
// the next master in time. A master writes nothing between its first frame and the edge's.
func (e *Edge) awaitTermRecordOn(ctx context.Context, in *relaywire.StreamReader, master uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer in.Watch(cancel)()
	return e.awaitTermRecord(ctx, master)
}

// awaitTermRecord waits until the latest term record in the node's log is that of the given master.
// No earlier request can enter the log after that record, so the tags that the edge has seen by then
// are complete. An edge that has nothing to resume does not wait.
func (e *Edge) awaitTermRecord(ctx context.Context, master uint64) error {
	timeout := time.NewTimer(timing.Timeout(termRecordTimeout))
	defer timeout.Stop()
	for {
		e.mu.Lock()
		if e.log.master == master || e.lastMaster == 0 || len(e.conns) == 0 || e.log.dropped {
			e.mu.Unlock()
			return nil
		}
		if e.log.changed == nil {
			e.log.changed = make(chan struct{})
		}
		changed, unknown := e.log.changed, e.log.started && e.log.master == 0 && !e.log.resumable
		e.mu.Unlock()
		if unknown { // a snapshot may have hidden the record
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return errors.New("this node's log does not have the term record of the master yet")
		}
	}
}

// save returns the state that a new master needs to restore the connection. It is the state before
// the unanswered requests, which the edge repeats afterwards. Edge.mu is held.
func (ec *edgeConn) save(requests []*edgeRequest) savedConn {
	saved := savedConn{
		Number: ec.number, Login: ec.login, Departing: ec.departing, LastDelivery: ec.lastDelivery, LastSub: ec.lastMasterSub,
		Temps: slices.Collect(maps.Keys(ec.temps)), Producers: ec.producers, Uninformed: ec.e.informedBy != ec.e.log.heldBy,
	}
	if ec.released {
		saved.Login.ClientID, saved.Login.FormerClientID = "", ec.login.ClientID
	}
	p := pendingSettlements(requests)
	saved.Weak, saved.Will = p.connClosed, ec.willToResume(p.connClosed)
	for _, es := range ec.subs {
		switch {
		case !es.open:
			es.dropEarly()
		case p.subsClosed[es] && !es.isSettling(&p):
		case !es.sub.spec.Browser:
			saved.Subs = append(saved.Subs, es.save(&p))
		}
	}
	saved.Unwritten, ec.unreported = ec.unwritten, 0
	return saved
}

// settlements describes how the unanswered requests of a connection affect its deliveries.
type settlements struct {
	taken      map[*edgeSub][]*Delivery // deliveries that have left the lists, and whose settlement is repeated
	returned   map[*Delivery]bool       // deliveries that the previous master may have requeued
	subsClosed map[*edgeSub]bool        // subscriptions that the previous master may have closed
	connClosed bool                     // the previous master may have closed the connection
}

func pendingSettlements(requests []*edgeRequest) (p settlements) {
	markReturned := func(held []*Delivery) {
		for _, d := range held {
			put(&p.returned, d, true)
		}
	}
	for _, q := range requests {
		switch {
		case q.outcome != nil:
		case q.Kind == relaywire.RequestSettle && q.inTx == nil && !Result(q.Args[0]).open():
			put(&p.taken, q.onSub, append(p.taken[q.onSub], q.held...))
			if q.sent && Result(q.Args[0]) != Consumed {
				markReturned(q.held)
			}
		case !q.sent:
		case q.Kind == relaywire.RequestCommit:
			for _, ack := range q.inTx.acks {
				if Result(ack.Args[0]) != Consumed || !ack.onSub.sub.spec.Redelivers { // otherwise even a failed commit returns nothing
					markReturned(ack.held)
				}
			}
		case q.Kind == relaywire.RequestUnsubscribe:
			put(&p.subsClosed, q.onSub, true)
		case q.releasesClientID():
			p.connClosed = true
		}
	}
	return p
}

func (es *edgeSub) save(p *settlements) savedSub {
	s := es.sub
	saved := savedSub{Number: s.number, Line: es.line.number, Rank: es.rank, Spec: savedSpec{Spec: s.spec}, Weak: p.subsClosed[es], NoLocal: es.noLocal}
	saved.Spec.Value, saved.Spec.ID, saved.Spec.Prefetch, saved.Spec.Pull = nil, es.masterID, s.window, s.window == 0
	saved.Suspended = es.suspended
	for _, a := range es.assignments {
		saved.Assignments = append(saved.Assignments, *a)
	}
	if es.ended { // it must not take messages from a consumer that has replaced it
		saved.Spec.Prefetch, saved.Spec.Pull = 0, true
	} else if initial := s.spec.Prefetch; initial != s.window {
		saved.Spec.InitialPrefetch = &initial
	}
	claim := func(d *Delivery, returned bool) {
		if !d.remote.Lost {
			saved.Claims = appendClaim(saved.Claims, d, returned || p.returned[d])
		}
	}
	for _, d := range p.taken[es] {
		claim(d, false)
	}
	closed := saved.Weak || p.connClosed && es.ended // the previous master may have requeued its deliveries
	for _, d := range es.outstanding() {
		if !d.taken && (d.tx != nil || !closed) {
			claim(d, closed)
		}
	}
	return saved
}

// isSettling reports whether a repeated request or an open transaction settles one of the deliveries.
func (es *edgeSub) isSettling(p *settlements) bool {
	return len(p.taken[es]) > 0 || slices.ContainsFunc(es.outstanding(), func(d *Delivery) bool { return d.tx != nil })
}
