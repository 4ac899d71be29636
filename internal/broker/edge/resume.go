package edge

import (
	"maps"
	"net"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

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
	byConn := map[*connection][]*request{}
	for _, q := range requests {
		byConn[q.ec] = append(byConn[q.ec], q)
	}
	conns := slices.DeleteFunc(slices.Collect(maps.Values(e.conns)), func(ec *connection) bool { return !ec.established || ec.salvage != nil })
	out.Add(relaywire.FrameJoin, nil, relaywire.Encode(relaywire.Join{Session: e.session, Conns: len(conns)}))
	for _, ec := range conns {
		out.Add(relaywire.FrameResume, nil, relaywire.Encode(ec.save(byConn[ec])))
	}
	e.stream, e.lastMaster, e.admitted = stream, masterID, false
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
		if e.holdsLogin(q) {
			q.sent, q.repeated = false, false
		} else {
			q.repeat(out)
		}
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
func (e *Edge) resolveRequests() map[string][]*connection {
	reasons := map[*connection]string{}
	for _, ec := range e.conns {
		if reason := ec.whyNotResumable(); reason != "" {
			reasons[ec] = reason
		} else {
			ec.dismissIfIncomplete()
		}
	}
	requests, laterLogged, mayHaveLeft := e.unanswered(), map[*line]bool{}, map[*connection]bool{}
	for _, q := range requests {
		mayHaveReleased := q.sent && q.releasesClientID()
		if q.ec.closing || q.ec.released || mayHaveReleased {
			mayHaveLeft[q.ec] = true
		}
	}
	for _, q := range slices.Backward(requests) { // a commit is resolved before the requests of its transaction
		switch known := q.resolve(laterLogged[q.from], mayHaveLeft[q.ec]); {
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
		laterLogged[q.from] = laterLogged[q.from] || q.logged && q.Has(relaywire.FlagOrdered)
	}
	byReason := map[string][]*connection{}
	for ec, reason := range reasons {
		byReason[reason] = append(byReason[reason], ec)
	}
	return byReason
}

// resolve sets the outcome of a request that must not be repeated. It returns false if the outcome
// is in doubt. laterLogged means that the log has a later ordered request of the same line.
// mayHaveLeft means that a master may have released the client id.
func (q *request) resolve(laterLogged, mayHaveLeft bool) (known bool) {
	switch {
	case q.outcome != nil:
	case q.unclear, q.once && q.sent:
		return false
	case q.inTx != nil && q.inTx.omits(q):
		q.outcome = new(answer)
	case q.inTx != nil && q.inTx.xid != nil: // the branch has ended, and the next master reuses its number
		q.outcome = &answer{err: broker.Errorf(broker.KindNotFound, "request", "the transaction has already ended")}
	case q.Kind == relaywire.RequestSend && q.inTx == nil, q.Kind == relaywire.RequestCommit:
		switch {
		case q.logged, q.countsAsSent():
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
		q.outcome = &answer{err: broker.ErrConnectionClosed}
	case q.Kind == relaywire.RequestSettle && q.sent && broker.Result(q.Args[0]) == broker.Retrying:
		q.outcome = new(answer)
	case q.settlesWithoutConsumer():
		return false // the answer to Leave has overtaken it; without its subscription, it would succeed and remove nothing
	}
	return true
}

// omits reports whether a request of the transaction need not be repeated.
func (t *transaction) omits(q *request) bool {
	return t.void || t.acksOnly && q.Kind == relaywire.RequestSend
}

// countsAsSent reports whether a send or commit that leaves no tag may have taken effect. The edge confirms it, because
// a non-persistent message is sent at most once.
func (q *request) countsAsSent() bool {
	if !q.sent || q.Has(relaywire.FlagTracked) {
		return false
	}
	return q.inTx == nil || q.inTx.failure == nil
}

// settlesWithoutConsumer reports whether q is a settlement outside a transaction, whose subscription the edge has forgotten.
func (q *request) settlesWithoutConsumer() bool {
	if q.Kind != relaywire.RequestSettle || q.inTx != nil {
		return false
	}
	return len(q.held) > 0 && q.ec.subs[q.Sub] == nil
}

func (q *request) releasesClientID() bool {
	return q.Calls(relaywire.CallClose.Name, relaywire.CallLeave.Name)
}

// whyNotResumable returns the reason why the next master must execute no request of the connection,
// or "".
func (ec *connection) whyNotResumable() string {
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

// repeat sends an unanswered request to a new master.
func (q *request) repeat(out *relaywire.StreamWriter) {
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
func (ec *connection) repeatState() {
	e := ec.e
	ec.repeatRevocation()
	if ec.expected {
		ec.report(relaywire.CallExpectReconnect, 0, relaywire.None{})
	}
	for x := range ec.tornBranches.All() {
		ec.report(relaywire.CallRepeatBranch, 0, x)
	}
	for _, t := range ec.txs {
		if t.void {
			continue
		}
		if slices.ContainsFunc(t.acks, func(q *request) bool { return ec.subs[q.Sub] == nil && q.outlivesConsumer() }) {
			t.markFailed(broker.Errorf(broker.KindNotFound, "commit", "the master has changed after a consumer of the transaction was closed"))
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
func (q *request) outlivesConsumer() bool {
	return slices.ContainsFunc(q.held, func(d *delivery) bool { return d.origin.Queue != 0 || !d.Destination.Kind.IsTopic() })
}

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
