package broker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/relaywire"
)

// An edge dismisses a connection whose state the new master cannot restore completely. The master
// resumes the rest of the connection and executes the requests that the edge holds. The protocol then
// disconnects the client as in a drain, so that its asynchronous sends and acknowledgements arrive.

// The reasons for a dismissal.
const (
	whyInDoubt     = "the outcome of a request is unknown after the change of master"
	whyBridge      = "a network bridge must reconnect after a change of master"
	whyBranch      = "an XA transaction was in progress at the change of master"
	whyBrowser     = "a queue browser was open at the change of master"
	whyBacklog     = "the pending messages of a subscription were lost with the previous master"
	whyTempBacklog = "the pending messages of a temporary queue were lost with the previous master"
	whyDelivery    = "a transaction has acknowledged a message that its consumer no longer holds after the change of master"
)

// A BacklogWatcher is an Outlet whose protocol decides which non-durable subscriptions may lose
// messages. Any other Outlet is disconnected if such a subscription may have lost persistent messages.
type BacklogWatcher interface {
	// NeedsBacklog is called when a failover may have lost the pending messages of a non-durable
	// topic subscription. If it returns true, the connection is closed. It must not block.
	NeedsBacklog(*Subscription) bool
}

// A departer is an Outlet that supports planned disconnects. Any other Outlet is closed when the
// master has received the held requests.
type departer interface{ Depart(cause error) }

func disconnectError(reason string) error {
	return &Error{Kind: KindUnknown, Op: "connection", Detail: reason}
}

// dismiss disconnects the client after its earlier requests. Edge.mu is held.
func (ec *edgeConn) dismiss(reason string) {
	if ec.dismissed || ec.gone || !ec.isOpen() {
		return
	}
	ec.dismissed, ec.departing = true, true
	ec.will = edgeWill{revoked: true} // the client has not failed
	ec.repeatRevocation()
	ec.expected = true // now, because a request in doubt closes the socket before Depart
	callExpectReconnect.report(ec, 0, none{})
	c := ec.main
	q := callStopDeliveries.request(c, none{})
	q.done = func(error) { // after an error, the connection is closed at once
		ec.e.logDismissal(reason)
		if out, ok := c.out.(departer); ok {
			out.Depart(disconnectError(reason))
		} else {
			c.fail(disconnectError(reason))
		}
	}
	ec.e.register(q)
}

// logDismissal logs one line for the dismissals with the same reason that occur together.
func (e *Edge) logDismissal(reason string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if put(&e.dismissals, reason, e.dismissals[reason]+1); e.dismissals[reason] > 1 {
		return
	}
	e.later(func() {
		e.mu.Lock()
		n := e.dismissals[reason]
		delete(e.dismissals, reason)
		e.mu.Unlock()
		e.local.cfg.Logger.Warn("Closing client connections", "connections", n, "reason", reason)
	})
}

// dismissIfIncomplete dismisses a connection with state that no resume restores. Edge.mu is held.
func (ec *edgeConn) dismissIfIncomplete() {
	switch {
	case ec.abandonBranches():
		ec.dismiss(whyBranch)
	case ec.login.Via != "":
		ec.dismiss(whyBridge)
	case ec.browses():
		ec.dismiss(whyBrowser)
	}
}

func (ec *edgeConn) browses() bool {
	for _, es := range ec.subs {
		if es.open && !es.ended && es.sub.spec.Browser {
			return true
		}
	}
	return false
}

// abandonBranches gives up the connection's part in XA branches, and reports whether it had any. The
// next master makes the unprepared branches rollback-only. A message that a branch has acknowledged
// is not claimed: it returns to its queue, unless the branch is prepared.
func (ec *edgeConn) abandonBranches() (found bool) {
	for number, t := range ec.txs {
		if t.tx.xid != nil {
			found, t.ended, t.void, t.acks = true, true, true, nil
			ec.tornBranches.add(*t.tx.xid)
			delete(ec.txs, number)
		}
	}
	for _, es := range ec.subs {
		var held []*Delivery
		for _, d := range es.outstanding() {
			if d.tx != nil && d.tx.xid != nil {
				found, d.remote.Lost, held = true, true, append(held, d)
				d.remote.Flags &^= relaywire.DeliveryVolatile // it can survive like a stored message, so no later transaction may acknowledge it
			}
		}
		es.sub.unstage(held, !es.sub.spec.Redelivers)
	}
	return found
}

// backlogLost handles the loss of the messages that were pending for a non-durable subscription, or
// in a temporary queue if es is nil. Only a disconnect can report the loss of persistent
// messages [JMS 1.1 §6.15].
func (ec *edgeConn) backlogLost(es *edgeSub) {
	ec.e.later(func() {
		out, watches := ec.main.out.(BacklogWatcher)
		if es != nil && (es.sub.readsAdvisories() || watches && !out.NeedsBacklog(es.sub)) {
			return
		}
		ec.e.mu.Lock()
		defer ec.e.mu.Unlock()
		switch {
		case es == nil && strings.HasPrefix(ec.login.ID, migrationConnPrefix): // it would take a lost list of jobs for an empty one
			ec.dismiss(whyTempBacklog)
		case !watches && !ec.exposed:
		case es == nil:
			ec.dismiss(whyTempBacklog)
		case !es.ended:
			ec.dismiss(whyBacklog)
		}
	})
}

// failsAgain reports whether a settlement names a lost stored message that its client will redeliver
// by itself. Every commit that acknowledges the message fails, and only a disconnect makes the client
// discard it.
func (q *edgeRequest) failsAgain() bool {
	return q.onSub.sub.spec.Redelivers && !q.onSub.ended &&
		slices.ContainsFunc(q.held, func(d *Delivery) bool { return d.remote.Lost && !d.remote.Has(relaywire.DeliveryVolatile) })
}

func (c *edgeLine) PrepareDisconnect(ctx context.Context) {
	c.ExpectReconnect()
	limit := departingTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stopped := make(chan struct{})
	q := callStopDeliveries.request(c, none{})
	q.update = c.ec.recordDiscarded
	q.done = func(error) { close(stopped) } // after an error, the connection has ended
	c.ec.e.mu.Lock()
	c.ec.departing = true
	c.ec.e.submit(q)
	select {
	case <-stopped:
		c.ec.awaitSettled(ctx)
	case <-ctx.Done():
	}
}

// awaitSettled waits until the stopped subscriptions have no outstanding deliveries.
func (ec *edgeConn) awaitSettled(ctx context.Context) {
	poll := time.NewTicker(departingPoll)
	defer poll.Stop()
	for last, moved := -1, time.Now(); ; {
		n := ec.unsettled()
		if n != last {
			last, moved = n, time.Now()
		}
		if n == 0 || time.Since(moved) >= departingQuiet {
			return
		}
		select {
		case <-poll.C:
		case <-ec.main.ctx.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// unsettled counts the outstanding deliveries of the stopped subscriptions. It includes those that
// open transactions have acknowledged.
func (ec *edgeConn) unsettled() (n int) {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	for _, es := range ec.subs {
		if s := es.sub; s.outlivesDisconnect() {
			n += s.unsettled()
		}
	}
	return n
}

// When an edge cannot resume its session, a connection may hold sends that no master has executed.
// The edge salvages them: it logs the connection in again without any state, passes on only its
// sends, and dismisses it. The socket stays open meanwhile, so that the client's next connection
// cannot overtake those sends. Any other request closes the socket without a response.

// An edgeSalvage is the state of such a connection. Edge.mu guards it.
type edgeSalvage struct {
	cause error
	gap   bool // a send was left out, and later ones must not overtake the client's resend

	uncommitted map[*edgeLine]bool // likewise for the sends of a commit, whose order matters only in their request queue
}

// salvage begins the salvage of the connections with held sends, and returns all other connections.
// mu is held, and the edge is holding requests.
func (e *Edge) salvage(reason string) (others []*edgeConn) {
	requests := e.unanswered()
	worthwhile := map[*edgeConn]bool{} // the first send with an open outcome decides
	for _, q := range requests {
		if _, decided := worthwhile[q.ec]; !decided && q.isOpenSend() {
			worthwhile[q.ec] = q.isSalvageable()
		}
	}
	for _, ec := range e.conns {
		if !worthwhile[ec] || !ec.canSalvage() {
			others = append(others, ec)
		} else if ec.salvage == nil {
			ec.salvage = &edgeSalvage{cause: disconnectError(reason)}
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
func (ec *edgeConn) canSalvage() bool {
	switch {
	case !ec.established || ec.ended || ec.login.Via != "" || ec.hadWill:
		return false
	case ec.closing, ec.leaving && ec.departing:
		return !ec.departing && !ec.login.Resumes && !(ec.login.Steal && ec.login.ClientID != "")
	}
	for _, es := range ec.subs {
		if es.suspended > 0 {
			return false
		}
	}
	return ec.unwritten == 0
}

// isPlainSend reports whether q is a send that is neither in a transaction nor addressed to a
// temporary destination of its connection. Both have ended with the session.
func (q *edgeRequest) isPlainSend() bool {
	if q.Kind != relaywire.RequestSend || q.inTx != nil {
		return false
	}
	_, own := q.ec.temps[q.Message.Destination]
	return !own
}

// isOpenSend reports whether q is a plain send that resolve would not confirm.
func (q *edgeRequest) isOpenSend() bool {
	switch {
	case !q.isPlainSend():
		return false
	case q.outcome != nil:
		return q.outcome.err != nil
	}
	return q.unclear || !q.logged && (!q.sent || q.Has(relaywire.FlagTracked))
}

// isSalvageable reports whether an open send has reached no master, and needs no state of its connection.
func (q *edgeRequest) isSalvageable() bool {
	return !q.sent && q.outcome == nil && q.Sub == 0 && q.Value == nil
}

// filter turns a request that must not be executed into an echo of the error.
func (s *edgeSalvage) filter(q *edgeRequest) {
	switch {
	case q.isOpenSend():
		if s.gap = s.gap || !q.isSalvageable() || s.uncommitted[q.from]; !s.gap {
			return
		}
	case q.outcome != nil, q.isPlainSend(), q.Calls(callStopDeliveries.name, callLeave.name, callClose.name):
		return
	case q.Kind == relaywire.RequestCommit && q.inTx.hasSends && !q.logged:
		put(&s.uncommitted, q.inTx.line, true)
	}
	q.outcome = &answer{err: s.cause}
}

// logInAgain opens a salvaged connection at the master. It has neither of the client's ids, because
// the client's next connection needs them. If the login fails, the master refuses the sends.
func (ec *edgeConn) logInAgain() {
	login := ec.login
	login.FormerID, login.FormerClientID = login.ID, login.ClientID
	login.ID, login.ClientID, login.DuplexName, login.Resumes = "", "", "", false
	callConnect.request(ec.main, login).AddTo(ec.e.out)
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
