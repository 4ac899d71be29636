package openwire

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const (
	abandonWait = time.Second     // time for a transaction manager to continue with a branch that it has ended
	muteWait    = 3 * time.Second // time for a consumer to acknowledge after a branch has failed because of it
)

// abandonedBranches finds a Java consumer that has stopped acknowledging. The client fails the first end after a reconnect
// unless the consumer has received all its earlier messages again. From 6.3, those include the prefetched ones, so no
// broker can prevent that failure. If the transaction manager sends no rollback then, as Narayana does not, the consumer
// is mute for good: the application receives messages and commits, but the client acknowledges nothing.
//
// The client sends the End even so. A consumer is therefore taken for mute at the End of a branch if all of these hold:
//
//   - It is restored, holds deliveries, and has neither acknowledged nor rolled back a message on this connection.
//   - An earlier branch had ended before this one began, and has had no prepare, commit or rollback for abandonWait.
//   - Both branches may include the consumer's session.
//
// The branch then fails. Nothing but its close ends that state, so the broker asks the client to close a consumer that
// is still silent after muteWait. Its messages return, and a listener container creates a new consumer.
type abandonedBranches struct {
	started  bool        // the client has begun a branch; only the reading goroutine uses it
	watching atomic.Bool // silent is not empty

	mu       sync.Mutex
	silent   map[receiver]bool // true once the timer for the close is running
	branches map[wire.XATransactionID]*watchedBranch
	steps    int           // orders the Begin and End commands
	resolved chan struct{} // if not nil, closed when a branch is continued or a consumer answers
}

// A watchedBranch is a branch that has had no prepare, commit or rollback on this connection.
type watchedBranch struct {
	begins, ends int
	sessions     []int64 // the sessions that have sent or acknowledged in it
	began, ended int     // abandonedBranches.steps at the latest Begin and End
	endTime      time.Time
}

// mayInclude reports whether a session may have worked in the branch. Each session sends a Begin, which does not name it.
func (b *watchedBranch) mayInclude(session int64) bool {
	return len(b.sessions) < b.begins || slices.Contains(b.sessions, session)
}

func (b *watchedBranch) hasEnded() bool { return b.ends >= b.begins }

// reset discards the state of the previous login. Only the reading goroutine calls it.
func (s *abandonedBranches) reset() {
	s.started = false
	s.watch(nil)
}

// watch begins to watch the given consumers.
func (s *abandonedBranches) watch(silent map[receiver]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent, s.branches = silent, map[wire.XATransactionID]*watchedBranch{}
	s.watching.Store(len(silent) > 0)
}

// watchBranches inspects a command. The reading goroutine calls it, because a waiting End must see the later commands.
func (c *connection) watchBranches(d wire.Data) {
	s := &c.abandoned
	if !s.started && c.reconnected && c.out.outgoing.java && isBranchStep(d) { // the replay has restored all consumers
		s.started = true
		s.watch(c.xaReplay.sessionReceivers())
	}
	if !s.watching.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch d := d.(type) {
	case *wire.TransactionInfo:
		if id, ok := d.TransactionID.(*wire.XATransactionID); ok {
			s.noteStep(*id, d.Step)
		}
	case *wire.Message:
		if d.ProducerID != nil {
			s.noteWork(d.TransactionID, d.ProducerID.SessionID)
		}
	case *wire.MessageAck:
		if d.ConsumerID != nil {
			s.noteAck(d)
		}
	case *wire.RemoveInfo:
		switch id := d.ObjectID.(type) {
		case *wire.ConsumerID:
			s.forget(receiverOf(id))
		case *wire.SessionID:
			maps.DeleteFunc(s.silent, func(r receiver, _ bool) bool { return r.session == id.Value })
		}
	}
	if len(s.silent) == 0 {
		s.watching.Store(false)
		clear(s.branches)
	}
}

func isBranchStep(d wire.Data) bool {
	info, ok := d.(*wire.TransactionInfo)
	if ok {
		_, ok = info.TransactionID.(*wire.XATransactionID)
	}
	return ok
}

// noteStep, noteWork, noteAck, forget and signal are called with mu held.
func (s *abandonedBranches) noteStep(id wire.XATransactionID, step wire.TransactionStep) {
	b := s.branches[id]
	if b == nil && step == wire.Begin && len(s.branches) < maxTracked {
		b = new(watchedBranch)
		s.branches[id] = b
	}
	if b == nil {
		return
	}
	switch s.steps++; step {
	case wire.Begin:
		b.begins, b.began = b.begins+1, s.steps
	case wire.End:
		b.ends, b.ended, b.endTime = b.ends+1, s.steps, time.Now()
	default:
		delete(s.branches, id)
		s.signal()
	}
}

func (s *abandonedBranches) noteWork(tx wire.TransactionID, session int64) {
	if id, ok := tx.(*wire.XATransactionID); ok {
		if b := s.branches[*id]; b != nil && len(b.sessions) < b.begins && !slices.Contains(b.sessions, session) {
			b.sessions = append(b.sessions, session)
		}
	}
}

// noteAck ignores the kinds of acknowledgement that a mute consumer still sends.
func (s *abandonedBranches) noteAck(a *wire.MessageAck) {
	s.noteWork(a.TransactionID, a.ConsumerID.SessionID)
	switch a.AckType {
	case wire.AckStandard, wire.AckIndividual, wire.AckRedelivered:
		s.forget(receiverOf(a.ConsumerID))
	}
}

func (s *abandonedBranches) forget(r receiver) {
	if _, ok := s.silent[r]; ok {
		delete(s.silent, r)
		s.signal()
	}
}

func (s *abandonedBranches) signal() {
	if s.resolved != nil {
		close(s.resolved)
		s.resolved = nil
	}
}

// suspects returns the silent consumers that may have worked both in branch id and in an abandoned one. That is certain
// at the time due, unless resolved is closed first.
func (s *abandonedBranches) suspects(id wire.XATransactionID) (all []receiver, due time.Time, resolved <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.branches[id]
	if b == nil || !b.hasEnded() {
		return nil, due, nil
	}
	for r := range s.silent {
		if !b.mayInclude(r.session) {
			continue
		}
		if ended, ok := s.firstEndBefore(b, r.session); ok {
			if all = append(all, r); ended.After(due) {
				due = ended
			}
		}
	}
	if s.resolved == nil && len(all) > 0 {
		s.resolved = make(chan struct{})
	}
	return all, due.Add(abandonWait), s.resolved
}

// firstEndBefore returns the earliest end of a branch that the session may have left before it began b. mu is held.
func (s *abandonedBranches) firstEndBefore(b *watchedBranch, session int64) (first time.Time, ok bool) {
	for _, earlier := range s.branches {
		precedes := earlier.hasEnded() && earlier.ended < b.began && earlier.mayInclude(session)
		if precedes && (!ok || earlier.endTime.Before(first)) {
			first, ok = earlier.endTime, true
		}
	}
	return first, ok
}

// muteConsumers returns the consumers whose acknowledgements may be missing from a branch. It blocks for at most abandonWait.
func (c *connection) muteConsumers(id wire.XATransactionID) (mute []*consumer) {
	for {
		suspects, due, resolved := c.abandoned.suspects(id)
		mute = mute[:0]
		for _, r := range suspects {
			if k := c.consumer(&wire.ConsumerID{ConnectionID: c.id.Value, SessionID: r.session, Value: r.number}); k != nil && k.holdsDeliveries() {
				mute = append(mute, k)
			}
		}
		if len(mute) == 0 || !time.Now().Before(due) {
			return mute
		}
		select {
		case <-resolved:
		case <-time.After(time.Until(due)):
		case <-c.Over:
			return mute
		}
	}
}

func (k *consumer) holdsDeliveries() bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.sub != nil && k.sub.Outstanding() > 0
}

// failIfMute makes a branch fail at its End if it may lack the acknowledgements of a mute consumer. Another connection may
// send the prepare, so the check cannot wait for that.
func (c *connection) failIfMute(l *sessionQueue, id *wire.XATransactionID) {
	if !c.abandoned.watching.Load() {
		return
	}
	var mute []*consumer
	if c.blocking(l, func() { mute = c.muteConsumers(*id) }); len(mute) == 0 {
		return
	}
	tx, err := c.branch(l, id)
	if err != nil {
		return // the branch is replayed or refused, so it takes no new work
	}
	tx.Fail(invalid("consumer %v has stopped acknowledging, because no rollback followed its failed end after a reconnect", &mute[0].id))
	s := &c.abandoned
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range mute {
		if closing, silent := s.silent[receiverOf(&k.id)]; silent && !closing {
			s.silent[receiverOf(&k.id)] = true
			time.AfterFunc(muteWait, k.closeIfSilent)
		}
	}
}

// closeIfSilent asks the client to close a consumer that still has not acknowledged anything.
func (k *consumer) closeIfSilent() {
	c := k.c
	c.abandoned.mu.Lock()
	silent := c.abandoned.silent[receiverOf(&k.id)]
	c.abandoned.mu.Unlock()
	if silent && !k.closed.Load() && !c.Turns.Closed() {
		c.opt.Logger.Warn("Closing an XA consumer that has stopped acknowledging, because its transaction manager sent no rollback after a failed end",
			"consumer", k.id.String(), "destination", k.from.String(), "remote", c.remote)
		c.askToClose(&k.id, toDestination(k.from))
	}
}
