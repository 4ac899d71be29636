package openwire

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
)

// An ackRange describes the messages that an application has received since the previous
// acknowledgement: the first, the last and their count. The order is the application's, which may
// differ from the delivery order:
//
//   - A client with messagePrioritySupported takes the highest priority from its prefetch buffer
//     first.
//   - A client with nonBlockingRedelivery places a rolled-back message after newer messages.
//
// Clients do not report these options. One rule holds for all clients: the first delivery of a
// message reaches the application before every later delivery of the same or a lower priority.
type ackRange struct {
	first, last broker.Unacked
	settles     bool                // the range consumes messages outside a transaction
	count       int                 // includes missing
	ambiguous   map[uint64]struct{} // deliveries that an earlier range may have covered
	missing     int                 // number of ambiguous deliveries that were acknowledged
	passed      uint64              // deliveries up to this ID may await a redelivery
}

// precedes reports whether every client passes a to the application before b.
func precedes(a, b broker.Unacked) bool { return a.ID < b.ID && a.Priority >= b.Priority }

func (r *ackRange) isAmbiguous(u broker.Unacked) bool {
	_, ok := r.ambiguous[u.ID]
	return ok
}

// mayWait reports whether the client may have set u aside for a redelivery. The position of u then
// does not show whether the range covers it.
func (r *ackRange) mayWait(u broker.Unacked) bool {
	return u.Retrying || u.ID <= r.passed || !r.settles && precedes(u, r.first)
}

func (r *ackRange) isEndpoint(u broker.Unacked) bool { return u.ID == r.first.ID || u.ID == r.last.ID }

func mixesPriorities(list []broker.Unacked) bool {
	return slices.ContainsFunc(list, func(u broker.Unacked) bool { return u.Priority != list[0].Priority })
}

// inDeliveryOrder returns the deliveries that the range covers if the client keeps the delivery
// order. ok is false if their number differs from r.count, or if the client may have received an
// earlier delivery after r.first.
func (r *ackRange) inDeliveryOrder(held []broker.Unacked) (covered []broker.Unacked, ok bool) {
	for _, u := range held {
		switch {
		case u.ID > r.last.ID:
		case r.mayWait(u) && r.isAmbiguous(u):
			return nil, false
		case u.ID >= r.first.ID || r.isAmbiguous(u):
			covered = append(covered, u)
		default:
			return nil, false
		}
	}
	return covered, r.first.ID <= r.last.ID && len(covered) == r.count
}

// classify returns the deliveries that the range covers in every possible client order, and those
// that it covers in only some orders.
func (r *ackRange) classify(held []broker.Unacked) (certain, possible []broker.Unacked) {
	for _, u := range held {
		switch {
		case r.isEndpoint(u):
			certain = append(certain, u)
		case r.mayWait(u):
			u.Retrying = true
			possible = append(possible, u)
		case precedes(u, r.first) || precedes(u, r.last):
			certain = append(certain, u)
		case r.mayWait(r.last) || !precedes(r.last, u):
			possible = append(possible, u)
		}
	}
	return certain, possible
}

// notePassed raises r.passed if the range suggests a redelivery that the client has not reported.
// ActiveMQ 5.15 clients do not report the first one. Without such a redelivery, the range would
// cover between least and most deliveries.
//
// A delivery up to r.passed is no reason to raise it again. Otherwise one message that the client
// never acknowledges would keep all later ranges ambiguous.
func (r *ackRange) notePassed(held []broker.Unacked, least, most int) {
	start, _ := slices.BinarySearchFunc(held, r.first, byID)
	end, _ := slices.BinarySearchFunc(held, r.last, byID)
	fitsSpan := end-start+1 == r.count-r.missing // ActiveMQ accepts only such a range, and consumes the span
	skips := slices.ContainsFunc(held, func(u broker.Unacked) bool {
		return u.ID > r.passed && precedes(u, r.first) && (!r.isAmbiguous(u) || r.isEndpoint(u))
	})
	leavesEarlier := fitsSpan && start > r.missing && held[0].ID > r.passed
	endsWithRedelivery := end < start && most < r.count
	switch {
	case !fitsSpan && (least > r.count || skips):
		r.passed = max(r.passed, r.first.ID-1, r.last.ID-1)
	case least > r.count || skips || leavesEarlier || endsWithRedelivery || !mixesPriorities(held):
		r.passed = max(r.passed, r.first.ID-1)
	}
}

// burstGap is the time in milliseconds between two deliveries from which they do not count as
// having reached the client together.
const burstGap = 10

// fitsPriorityOrder reports whether r.count also matches a client that sorts by priority. Such a
// client has passed to the application every buffered message whose priority is higher than that of
// r.last. Its buffer may have lacked the later bursts of deliveries at that time.
func (r *ackRange) fitsPriorityOrder(certain, possible []broker.Unacked) bool {
	n, buffered := len(certain), r.last.At
	for _, u := range possible {
		if u.Priority <= r.last.Priority || u.Retrying {
			continue
		}
		if n == r.count {
			return u.At-buffered >= burstGap
		}
		n, buffered = n+1, max(buffered, u.At)
	}
	return n == r.count
}

// A resolution is the result of mapping an ackRange to deliveries.
type resolution struct {
	covered   []broker.Unacked // sorted by ID
	ambiguous []broker.Unacked // the range covers `missing` of these, but it is unknown which
	missing   int
	reordered bool // the range proves that the client sorts by priority
}

// resolve finds the deliveries in held that the range covers. held lists the outstanding
// deliveries, sorted by ID. byPriority is true if the client is known to sort by priority.
func (r *ackRange) resolve(held []broker.Unacked, byPriority bool) resolution {
	certain, possible := r.classify(held)
	inOrder, fits := r.inDeliveryOrder(held)
	if fits && !byPriority && !r.fitsPriorityOrder(certain, possible) {
		return resolution{covered: inOrder}
	}
	regular := len(certain) <= r.count && !slices.ContainsFunc(held, func(u broker.Unacked) bool { return u.Retrying })
	if r.settles {
		r.notePassed(held, len(certain), len(certain)+len(possible))
		certain, possible = r.classify(held)
	} else if len(certain) > r.count { // some of them await a redelivery
		r.passed = held[len(held)-1].ID
		certain, possible = r.classify(certain)
	}
	res := resolution{covered: certain}
	res.choose(possible, r.count-len(certain))
	res.reordered = regular && !fits && len(r.ambiguous) == 0 && len(res.covered)+res.missing == r.count && mixesPriorities(held)
	return res
}

// choose handles a range that covers n of the candidates. It adds to res.covered the candidates
// that are part of every possible selection of n, and adds the others to res.ambiguous. A selection
// is possible only if it respects precedes: if it omits a delivery, it also omits every delivery
// that must come later, unless the client is redelivering one of the two.
func (res *resolution) choose(candidates []broker.Unacked, n int) {
	if n <= 0 {
		return
	}
	n = min(n, len(candidates))
	res.missing = n
	var later [maxPriority + 1]int // number of later candidates, by priority
	for _, u := range slices.Backward(candidates) {
		excluded := 1
		if p := min(u.Priority, maxPriority); !u.Retrying {
			for _, k := range later[:p+1] {
				excluded += k
			}
			later[p]++
		}
		if len(candidates)-excluded < n {
			res.covered = append(res.covered, u)
			res.missing--
		} else {
			res.ambiguous = append(res.ambiguous, u)
		}
	}
	if res.missing == 0 {
		res.ambiguous = nil
	}
	slices.SortFunc(res.covered, byID)
	slices.Reverse(res.ambiguous)
}
