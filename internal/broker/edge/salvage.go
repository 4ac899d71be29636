package edge

import "github.com/quorate/quorate/internal/broker/relaywire"

// When an edge cannot resume its session, a connection may hold sends that no master has executed.
// The edge salvages them: it logs the connection in again without any state, passes on only its
// sends, and dismisses it. The socket stays open meanwhile, so that the client's next connection
// cannot overtake those sends. Any other request closes the socket without a response.

// A salvageState is the state of such a connection. Edge.mu guards it.
type salvageState struct {
	cause error
	gap   bool // a send was left out, and later ones must not overtake the client's resend

	uncommitted map[*line]bool // likewise for the sends of a commit, whose order matters only in their request queue
}

// salvage begins the salvage of the connections with held sends, and returns all other connections.
// mu is held, and the edge is holding requests.
func (e *Edge) salvage(reason string) (others []*connection) {
	requests := e.unanswered()
	worthwhile := map[*connection]bool{} // the first send with an open outcome decides
	for _, q := range requests {
		if _, decided := worthwhile[q.ec]; !decided && q.isOpenSend() {
			worthwhile[q.ec] = q.isSalvageable()
		}
	}
	for _, ec := range e.conns {
		if !worthwhile[ec] || !ec.canSalvage() {
			others = append(others, ec)
		} else if ec.salvage == nil {
			ec.salvage = &salvageState{cause: disconnectError(reason)}
		}
	}
	for _, q := range requests {
		if s := q.ec.salvage; s != nil {
			s.filter(q)
			q.ec.dismiss(reason)
		}
	}
	return others
}

// canSalvage reports whether the held sends may still be executed. A bridge resends its messages
// itself. A client that has disconnected may have exited, but its sends must not follow those of a
// connection that continues it. An open socket must not receive further deliveries, because other
// consumers may have them by now. No send may follow a will, which any master may have published.
func (ec *connection) canSalvage() bool {
	switch {
	case !ec.established || ec.ended:
		return false
	case ec.login.Via != "" || ec.hadWill:
		return false
	case ec.closing, ec.leaving && ec.departing:
		return !ec.mayHaveContinued()
	}
	for _, es := range ec.subs {
		if es.suspended > 0 {
			return false
		}
	}
	return ec.unwritten == 0
}

// mayHaveContinued reports whether a client that has disconnected may have continued on another connection.
func (ec *connection) mayHaveContinued() bool {
	takesOverClientID := ec.login.Steal && ec.login.ClientID != ""
	return ec.departing || ec.login.Resumes || takesOverClientID
}

// isPlainSend reports whether q is a send that is neither in a transaction nor addressed to a
// temporary destination of its connection. Both have ended with the session.
func (q *request) isPlainSend() bool {
	if q.Kind != relaywire.RequestSend || q.inTx != nil {
		return false
	}
	_, own := q.ec.temps[q.Message.Destination]
	return !own
}

// isOpenSend reports whether q is a plain send that resolve would not confirm.
func (q *request) isOpenSend() bool {
	switch {
	case !q.isPlainSend():
		return false
	case q.outcome != nil:
		return q.outcome.err != nil
	}
	return q.unclear || !q.logged && !q.countsAsSent()
}

// isSalvageable reports whether an open send has reached no master, and needs no state of its connection.
func (q *request) isSalvageable() bool {
	needsState := q.Sub != 0 || q.Value != nil // of SendTo or SendOnce
	return !q.sent && q.outcome == nil && !needsState
}

// filter turns a request that must not be executed into an echo of the error.
func (s *salvageState) filter(q *request) {
	switch {
	case q.isOpenSend():
		if s.gap = s.gap || !q.isSalvageable() || s.uncommitted[q.from]; !s.gap {
			return
		}
	case q.outcome != nil, q.isPlainSend(), q.Calls(relaywire.CallStopDeliveries.Name, relaywire.CallLeave.Name, relaywire.CallClose.Name):
		return
	case q.Kind == relaywire.RequestCommit && q.inTx.hasSends && !q.logged:
		put(&s.uncommitted, q.inTx.line, true)
	}
	q.outcome = &answer{err: s.cause}
}

// logInAgain opens a salvaged connection at the master. It has neither of the client's ids, because
// the client's next connection needs them. If the login fails, the master refuses the sends.
func (ec *connection) logInAgain() {
	login := ec.login
	login.FormerID, login.FormerClientID = login.ID, login.ClientID
	login.ID, login.ClientID, login.DuplexName, login.Resumes = "", "", "", false
	ec.main.request(relaywire.CallConnect, login).AddTo(ec.e.out)
}

// refused ends a session whose resume came too late. That master has executed no request.
func (e *Edge) refused() {
	const reason = "the new master began to serve before this node had resumed its connections"
	e.mu.Lock()
	for _, q := range e.requests {
		q.sent = q.sent && q.Kind != relaywire.RequestSend // resolve has ruled out the earlier masters
	}
	e.reset()
	finish := e.removeConns(e.salvage(reason), reason)
	e.mu.Unlock()
	finish()
}
