package amqp

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// unsettled is a message that the client has.
type unsettled struct {
	consumer *consumer
	id       uint32 // of the delivery in its session
	delivery uint64 // the broker's number of it
	bytes    int    // see broker.Delivery.Retained
	alone    bool   // it is settled without its neighbours, see consumer.taken
	marked   place  // where it waits, if a failover is all that it is marked for
	spurned  bool   // for that mark: it comes again without it

	tx      *transaction // the open transaction that has its outcome, or nil
	txID    string       // the last transaction that had its outcome
	outcome wire.State   // in tx
	gone    bool         // the client has settled it while tx is open
}

// settled does what the client says of the messages that it has [AMQP 2.6.12].
func (s *session) settled(d *wire.Disposition) {
	if state, ok := d.State.(*wire.TransactionalState); ok {
		s.settleWithin(d, state)
		return
	}
	if !final(d) {
		return
	}
	c := s.c
	c.mu.Lock()
	all, spurned := slices.DeleteFunc(s.between(d.First, d.Last.Or(d.First)), func(u *unsettled) bool { return u.restated(d) }), spurns(d.State)
	for _, u := range all {
		u.alone = u.consumer.taking > 0 || spurned
		s.forget(u)
		if u.spurned = spurned && u.marked != (place{}); u.spurned {
			u.consumer.spare(u.marked)
		}
	}
	c.relieve()
	c.mu.Unlock()
	for _, run := range runs(all) {
		s.settleRun(d, run)
	}
}

// final reports whether the client is done with messages: it has settled them, or reached an outcome.
func final(d *wire.Disposition) bool {
	state := d.State
	if within, ok := state.(*wire.TransactionalState); ok {
		state = within.Outcome
	}
	_, received := state.(*wire.Received)
	return d.Settled || state != nil && !received
}

// between returns what the client has of a range of deliveries, in their order. mu is held.
func (s *session) between(first, last uint32) []*unsettled {
	if int32(last-first) < 0 {
		return nil // its end comes before its beginning: such a range has nothing in it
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

// runs splits deliveries by their consumers. Those of one are all that it has in the range.
func runs(all []*unsettled) [][]*unsettled {
	var split [][]*unsettled
	for _, u := range all {
		i := slices.IndexFunc(split, func(run []*unsettled) bool { return run[0].consumer == u.consumer })
		if i < 0 || u.alone {
			i = len(split)
			split = append(split, nil)
		}
		split[i] = append(split[i], u)
	}
	return split
}

// settleRun tells the broker what became of messages of one consumer.
func (s *session) settleRun(d *wire.Disposition, run []*unsettled) {
	state := d.State
	if state == nil {
		state = run[0].consumer.outcome
	}
	var done func(error)
	if !d.Settled { // the client waits to hear that it is done [AMQP 2.6.12]
		done = func(err error) {
			if err != nil && silent(err) {
				return
			}
			c := s.c
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, u := range run {
				s.outcome(wire.RoleSender, u.id, state)
			}
		}
	}
	how := outcome(state)
	if run[0].spurned {
		how = broker.Outcome{Result: broker.Unread}
	}
	run[0].consumer.settle(run[0].delivery, run[len(run)-1].delivery, how, nil, done)
}

// outcome returns what the state of a message means, as in ActiveMQ.
func outcome(state wire.State) broker.Outcome {
	switch state := state.(type) {
	case *wire.Accepted:
		return broker.Outcome{Result: broker.Consumed}
	case *wire.Rejected:
		return broker.Outcome{Result: broker.Rejected, Cause: cause(state.Error)}
	case *wire.Modified:
		switch {
		case state.UndeliverableHere:
			return broker.Outcome{Result: broker.Rejected, Cause: "a consumer cannot take it (undeliverable-here)"}
		case state.DeliveryFailed:
			return broker.Outcome{Result: broker.Tried}
		}
	}
	return broker.Outcome{Result: broker.Unread}
}

// cause returns the text that is noted in a dead letter.
func cause(e *wire.Error) string {
	if e == nil {
		return ""
	}
	return shortened(e.Error(), longestText)
}

// settle tells the broker what became of deliveries from first to last. It reports false if the
// subscription has ended, which returns the deliveries to their queue.
func (k *consumer) settle(first, last uint64, how broker.Outcome, tx *broker.Tx, done func(error)) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.over {
		return false
	}
	if how.Result != broker.Unread {
		k.last = max(k.last, int64(last)) // several may settle in any order
	}
	k.sub.Settle(first, last, how, tx, done)
	return true
}

// stopPresettling makes the writer withdraw the presettled delivery that it is encoding. It precedes an
// end of the subscription that does not go through consumer.end.
func (k *consumer) stopPresettling() {
	k.calls.Lock()
	defer k.calls.Unlock()
	k.over = k.over || k.settled
}
