package edge

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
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

func disconnectError(reason string) error {
	return &broker.Error{Kind: broker.KindUnknown, Op: "connection", Detail: reason}
}

// dismiss disconnects the client after its earlier requests. Edge.mu is held.
func (ec *connection) dismiss(reason string) {
	if ec.dismissed || ec.gone || !ec.isOpen() {
		return
	}
	ec.dismissed, ec.departing = true, true
	ec.will = savedWill{revoked: true} // the client has not failed
	ec.repeatRevocation()
	ec.expected = true // now, because a request in doubt closes the socket before Depart
	ec.report(relaywire.CallExpectReconnect, 0, relaywire.None{})
	c := ec.main
	q := c.request(relaywire.CallStopDeliveries, relaywire.None{})
	q.done = func(error) { // after an error, the connection is closed at once
		ec.e.logDismissal(reason)
		if out, ok := c.Outlet.(broker.Departer); ok {
			out.Depart(disconnectError(reason))
		} else {
			c.Fail(disconnectError(reason))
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
		e.host.Logger.Warn("Closing client connections", "connections", n, "reason", reason)
	})
}

// dismissIfIncomplete dismisses a connection with state that no resume restores. Edge.mu is held.
func (ec *connection) dismissIfIncomplete() {
	switch {
	case ec.abandonBranches():
		ec.dismiss(whyBranch)
	case ec.login.Via != "":
		ec.dismiss(whyBridge)
	case ec.browses():
		ec.dismiss(whyBrowser)
	}
}

func (ec *connection) browses() bool {
	for _, es := range ec.subs {
		if es.open && !es.ended && es.spec.Browser {
			return true
		}
	}
	return false
}

// abandonBranches gives up the connection's part in XA branches, and reports whether it had any. The
// next master makes the unprepared branches rollback-only. A message that a branch has acknowledged
// is not claimed: it returns to its queue, unless the branch is prepared.
func (ec *connection) abandonBranches() (found bool) {
	for number, t := range ec.txs {
		if t.xid != nil {
			found, t.ended, t.void, t.acks = true, true, true, nil
			ec.tornBranches.Add(*t.xid)
			delete(ec.txs, number)
		}
	}
	for _, es := range ec.subs {
		var held []*delivery
		for _, d := range es.outstanding() {
			if d.Tx() != nil && transactionOf(d.Tx()).xid != nil {
				found, d.origin.Lost, held = true, true, append(held, d)
				d.origin.Flags &^= relaywire.DeliveryVolatile // it can survive like a stored message, so no later transaction may acknowledge it
			}
		}
		es.unstage(held, !es.spec.Redelivers)
	}
	return found
}

// backlogLost handles the loss of the messages that were pending for a non-durable subscription, or
// in a temporary queue if es is nil. Only a disconnect can report the loss of persistent
// messages [JMS 1.1 §6.15].
func (ec *connection) backlogLost(es *subscription) {
	ec.e.later(func() {
		out, watches := ec.main.Outlet.(broker.BacklogWatcher)
		switch {
		case es == nil:
		case broker.IsAdvisory(es.spec.Destination), watches && !out.NeedsBacklog(es):
			return // the subscription may lose messages
		}
		ec.e.mu.Lock()
		defer ec.e.mu.Unlock()
		switch {
		case es == nil && strings.HasPrefix(ec.login.ID, broker.MigrationConnPrefix): // it would take a lost list of jobs for an empty one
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
func (q *request) failsAgain() bool {
	return q.onSub.spec.Redelivers && !q.onSub.ended &&
		slices.ContainsFunc(q.held, func(d *delivery) bool { return d.origin.Lost && !d.origin.Has(relaywire.DeliveryVolatile) })
}
