package edge

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// save returns the state that a new master needs to restore the connection. It is the state before
// the unanswered requests, which the edge repeats afterwards. Edge.mu is held.
func (ec *connection) save(requests []*request) relaywire.SavedConn {
	saved := relaywire.SavedConn{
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
		case !es.spec.Browser:
			saved.Subs = append(saved.Subs, es.save(&p))
		}
	}
	saved.Unwritten, ec.unreported = ec.unwritten, 0
	return saved
}

// settlements describes how the unanswered requests of a connection affect its deliveries.
type settlements struct {
	taken      map[*subscription][]*delivery // deliveries that have left the lists, and whose settlement is repeated
	returned   map[*delivery]bool            // deliveries that the previous master may have requeued
	subsClosed map[*subscription]bool        // subscriptions that the previous master may have closed
	connClosed bool                          // the previous master may have closed the connection
}

func pendingSettlements(requests []*request) (p settlements) {
	markReturned := func(held []*delivery) {
		for _, d := range held {
			put(&p.returned, d, true)
		}
	}
	for _, q := range requests {
		switch {
		case q.outcome != nil:
		case q.Kind == relaywire.RequestSettle && q.inTx == nil && !broker.Result(q.Args[0]).Open():
			put(&p.taken, q.onSub, append(p.taken[q.onSub], q.held...))
			if q.sent && broker.Result(q.Args[0]) != broker.Consumed {
				markReturned(q.held)
			}
		case !q.sent:
		case q.Kind == relaywire.RequestCommit:
			for _, ack := range q.inTx.acks {
				if broker.Result(ack.Args[0]) != broker.Consumed || !ack.onSub.spec.Redelivers { // otherwise even a failed commit returns nothing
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

func (es *subscription) save(p *settlements) relaywire.SavedSub {
	saved := relaywire.SavedSub{Number: es.number, Line: es.line.number, Rank: es.rank, Spec: relaywire.SavedSpec{Spec: es.spec}, Weak: p.subsClosed[es], NoLocal: es.noLocal}
	saved.Spec.Value, saved.Spec.ID, saved.Spec.Prefetch, saved.Spec.Pull = nil, es.masterID, es.prefetch, es.prefetch == 0
	saved.Suspended = es.suspended
	for _, a := range es.assignments {
		saved.Assignments = append(saved.Assignments, *a)
	}
	if es.ended { // it must not take messages from a consumer that has replaced it
		saved.Spec.Prefetch, saved.Spec.Pull = 0, true
	} else if initial := es.spec.Prefetch; initial != es.prefetch {
		saved.Spec.InitialPrefetch = &initial
	}
	claim := func(d *delivery, returned bool) {
		if !d.origin.Lost {
			saved.Claims = d.appendClaim(saved.Claims, returned || p.returned[d])
		}
	}
	for _, d := range p.taken[es] {
		claim(d, false)
	}
	closed := saved.Weak || p.connClosed && es.ended // the previous master may have requeued its deliveries
	for _, d := range es.outstanding() {
		if d.Tx() != nil || !closed {
			claim(d, closed)
		}
	}
	return saved
}

// isSettling reports whether a repeated request or an open transaction settles one of the deliveries.
func (es *subscription) isSettling(p *settlements) bool {
	return len(p.taken[es]) > 0 || slices.ContainsFunc(es.outstanding(), func(d *delivery) bool { return d.Tx() != nil })
}
