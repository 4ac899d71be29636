package amqp

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// An unsettled is a delivery that the client has not settled yet.
type unsettled struct {
	consumer *consumer
	id       uint32     // AMQP delivery id within the session
	delivery uint64     // the broker's delivery number
	separate bool       // must not be settled as part of a range; see consumer.finishReturn
	flagged  messageRef // set if the message is flagged as redelivered only because of a failover
	refused  bool       // the client refused the delivery because of a redelivered flag from a failover; the next delivery omits the flag

	tx          *transaction // the open transaction that holds the outcome, or nil
	txID        string       // the last transaction that held the outcome
	outcome     wire.State   // the outcome in tx
	settledInTx bool         // the client settled the delivery while tx was open
}

func (u *unsettled) Compare(o *unsettled) int { return cmp.Compare(u.id, o.id) }

// handleDisposition applies a client's disposition to the deliveries that it covers [AMQP 2.6.12].
func (s *session) handleDisposition(d *wire.Disposition) {
	if state, ok := d.State.(*wire.TransactionalState); ok {
		s.handleTxDisposition(d, state)
		return
	}
	if !isFinal(d) {
		return
	}
	c := s.c
	c.mu.Lock()
	if d.Settled {
		s.returned.trim(d)
	}
	all, refused := slices.DeleteFunc(s.unsettledRange(d.First, d.Last.Or(d.First)), func(u *unsettled) bool { return u.updateStaged(d) }), refusesRedelivery(d.State)
	for _, u := range all {
		u.separate = u.consumer.returning > 0 || refused
		s.forget(u)
		if u.refused = refused && u.flagged != (messageRef{}); u.refused {
			u.consumer.clearFlag(u.flagged)
		}
	}
	c.resumeConsumers()
	c.mu.Unlock()
	for _, run := range groupByConsumer(all) {
		s.settleRun(d, run)
	}
}

// isFinal reports whether a disposition settles its deliveries or gives them a terminal outcome.
func isFinal(d *wire.Disposition) bool {
	state := d.State
	if within, ok := state.(*wire.TransactionalState); ok {
		state = within.Outcome
	}
	_, received := state.(*wire.Received)
	return d.Settled || state != nil && !received
}

// unsettledRange returns the unsettled deliveries with ids from first to last, in order. mu is
// held.
func (s *session) unsettledRange(first, last uint32) []*unsettled {
	if int32(last-first) < 0 {
		return nil // a reversed range is empty
	}
	var all []*unsettled
	if n := last - first; int(n) < len(s.unsettled) {
		for id := first; id != last+1; id++ {
			if u := s.unsettled[id]; u != nil {
				all = append(all, u)
			}
		}
		return all
	}
	for _, u := range slices.SortedFunc(maps.Values(s.unsettled), func(a, b *unsettled) int { return cmp.Compare(int32(a.id-first), int32(b.id-first)) }) {
		if u.id-first <= last-first {
			all = append(all, u)
		}
	}
	return all
}

// groupByConsumer splits deliveries into runs, one per consumer, so that the broker can settle each
// run as a range. A delivery marked as separate starts a new run.
func groupByConsumer(all []*unsettled) [][]*unsettled {
	var split [][]*unsettled
	first := map[*consumer]int{} // the index of each consumer's first run
	for _, u := range all {
		i, known := first[u.consumer]
		if !known || u.separate {
			i = len(split)
			split = append(split, nil)
		}
		if !known {
			first[u.consumer] = i
		}
		split[i] = append(split[i], u)
	}
	return split
}

// settleRun passes the outcome for a run of one consumer's deliveries to the broker.
func (s *session) settleRun(d *wire.Disposition, run []*unsettled) {
	state := essential(d.State, maxErrorText)
	if state == nil {
		state = run[0].consumer.defaultOutcome
	}
	var done func(error)
	if !d.Settled { // the client waits for the broker to settle [AMQP 2.6.12]
		done = func(err error) {
			if err != nil && mustNotReply(err) {
				return
			}
			c := s.c
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, u := range run {
				s.sendOutcome(wire.RoleSender, u.id, state)
			}
		}
	}
	result := brokerOutcome(state)
	if run[0].refused {
		result = broker.Outcome{Result: broker.Unread}
	}
	run[0].consumer.settle(run[0].delivery, run[len(run)-1].delivery, result, nil, done)
}

// brokerOutcome maps an AMQP delivery state to a broker outcome, as ActiveMQ does.
func brokerOutcome(state wire.State) broker.Outcome {
	switch state := state.(type) {
	case *wire.Accepted:
		return broker.Outcome{Result: broker.Consumed}
	case *wire.Rejected:
		return broker.Outcome{Result: broker.Rejected, Cause: dlqCause(state.Error)}
	case *wire.Modified:
		switch {
		case state.UndeliverableHere:
			return broker.Outcome{Result: broker.Rejected, Cause: "a consumer refused the message (undeliverable-here)"}
		case state.DeliveryFailed:
			return broker.Outcome{Result: broker.Tried}
		}
	}
	return broker.Outcome{Result: broker.Unread}
}

// essential returns a state with the same brokerOutcome and at most n bytes in each text. No limit counts the rest of
// a state, so a link, a transaction or a reply must not keep it.
func essential(state wire.State, n int) wire.State {
	switch state := state.(type) {
	case nil, *wire.Accepted, *wire.Received:
		return state
	case *wire.Modified:
		return &wire.Modified{DeliveryFailed: state.DeliveryFailed, UndeliverableHere: state.UndeliverableHere}
	case *wire.Rejected:
		if e := state.Error; e != nil {
			return &wire.Rejected{Error: &wire.Error{Condition: wire.Symbol(truncate(string(e.Condition), maxKeptText)), Description: truncate(e.Description, n)}}
		}
		return state
	}
	return &wire.Released{}
}

// dlqCause returns the failure cause to record in a dead-lettered message.
func dlqCause(e *wire.Error) string {
	if e == nil {
		return ""
	}
	return truncate(e.Error(), maxErrorText)
}

// settle passes the outcome of the deliveries from first to last to the broker. It returns false if
// the subscription has ended, in which case the deliveries return to their queue.
func (k *consumer) settle(first, last uint64, result broker.Outcome, tx broker.Tx, done func(error)) bool {
	k.subMu.Lock()
	defer k.subMu.Unlock()
	if k.subClosed {
		return false
	}
	if result.Result != broker.Unread {
		k.lastSettled = max(k.lastSettled, int64(last)) // deliveries may be settled in any order
	}
	k.sub.Settle(first, last, result, tx, done)
	return true
}

// stopPresettling makes the writer withdraw any presettled delivery that it is encoding, because
// the message returns to its queue when the subscription ends. Code that ends the subscription
// without calling consumer.end must call stopPresettling first.
func (k *consumer) stopPresettling() {
	k.subMu.Lock()
	defer k.subMu.Unlock()
	k.subClosed = k.subClosed || k.presettled
}
