package openwire

import (
	"slices"

	"github.com/quorate/quorate/broker"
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
	count       int                 // includes the ambiguous deliveries that were acknowledged
	ambiguous   map[uint64]struct{} // deliveries that an earlier range may have covered
}

// precedes reports whether every client passes a to the application before b.
func precedes(a, b broker.Unacked) bool { return a.ID < b.ID && a.Priority >= b.Priority }

func (r *ackRange) isAmbiguous(u broker.Unacked) bool {
	_, ok := r.ambiguous[u.ID]
	return ok
}

func (r *ackRange) isEndpoint(u broker.Unacked) bool { return u.ID == r.first.ID || u.ID == r.last.ID }

// inDeliveryOrder returns the deliveries that the range covers if the client keeps the delivery
// order. ok is false if their number differs from r.count, or if the client may have received an
// earlier delivery after r.first.
func (r *ackRange) inDeliveryOrder(held []broker.Unacked) (covered []broker.Unacked, ok bool) {
	for _, u := range held {
		switch {
		case u.ID > r.last.ID:
		case u.Retrying && r.isAmbiguous(u): // it may still await its redelivery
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
	lastIsRedelivered := r.last.Retrying || precedes(r.last, r.first)
	for _, u := range held {
		switch {
		case r.isEndpoint(u):
			certain = append(certain, u)
		case u.Retrying:
			possible = append(possible, u)
		case precedes(u, r.first):
			if r.isAmbiguous(u) {
				certain = append(certain, u)
			} else { // u may be awaiting a redelivery, because ActiveMQ 5.15 clients do not report the first one
				u.Retrying = true
				possible = append(possible, u)
			}
		case precedes(u, r.last):
			certain = append(certain, u)
		case lastIsRedelivered || !precedes(r.last, u):
			possible = append(possible, u)
		}
	}
	return certain, possible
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
	// If more deliveries seem certain than the count allows, some may be waiting for a redelivery
	// that the client has not reported. This explanation is accepted only once: the next range
	// covers everything that the application has seen.
	if len(certain) > r.count && len(r.ambiguous) == 0 {
		possible = slices.DeleteFunc(slices.Clone(certain), r.isEndpoint)
		certain = slices.DeleteFunc(certain, func(u broker.Unacked) bool { return !r.isEndpoint(u) })
		for i := range possible {
			possible[i].Retrying = true
		}
	}
	res := resolution{covered: certain}
	res.choose(possible, r.count-len(certain))
	res.reordered = regular && !fits && len(r.ambiguous) == 0 && len(res.covered)+res.missing == r.count &&
		slices.ContainsFunc(held, func(u broker.Unacked) bool { return u.Priority != r.last.Priority })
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
