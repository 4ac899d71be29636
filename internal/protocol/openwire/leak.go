package openwire

import (
	"slices"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

const (
	leakRound  = 5 * time.Second // the shortest time between two checks for leaked consumers
	leakRounds = 5               // the rounds for which a leaked consumer must have left a message unread
)

// leaks finds the queue consumers that a Java application no longer reads. After a failover, one of Spring's listeners closes
// the pooled connection that the others are still using. The pool or the client can then lose track of a consumer. Nobody
// closes it, so its prefetched messages would be stuck.
//
// A slow consumer is just as silent, but a transacted session sends a Begin as soon as the application receives a message.
// A consumer of a reconnected client is therefore leaked if all of these hold:
//
//  1. It has held the same message for leakRounds. A round in which its session works on another queue does not count.
//  2. It has answered nothing on this connection, or its session has since gained a consumer and ended a transaction.
//     A consumer that only pauses, for example in a redelivery delay, does not lose its session to another.
//  3. No transaction that its session may have begun in those rounds is open. A Begin names no session, and the same race
//     can leave a Begin without an end, which the client then replays forever.
//  4. A consumer of this connection with the same queue and selector has acknowledged a later delivery in a transaction.
//     The application thus reads that queue in transactions, and has not stopped the connection.
//
// The client's commands trigger the checks, so a pause of the client or its network counts as one round. Only the
// reading goroutine uses the fields.
type leaks struct {
	now        moment
	checked    time.Time
	open       map[int64]openLocal  // by transaction number
	sessions   map[int64]sessionUse // by session number
	acked      map[selection]uint64 // the newest delivery that a transaction has acknowledged
	unreported moment               // of the last rollback, if the client does not say which consumers it concerns
}

// A moment counts the commands of a connection.
type moment int64

type openLocal struct {
	began   moment
	session int64 // 0 until the transaction has an acknowledgement
}

type sessionUse struct {
	joined moment // of its newest consumer
	ended  moment // of the end of its last transaction
}

// A selection identifies the consumers that compete for the same messages.
type selection struct {
	from     message.Destination
	selector string
}

// A leakState is the part of leaks that belongs to one consumer.
type leakState struct {
	answered moment // of the last acknowledgement that the application has caused, or 0
	rejected uint64 // the newest delivery that the library has rejected as a duplicate
	held     uint64 // the oldest later delivery at the last check, or 0
	rounds   int    // since held was set
	due      moment // of the end of leakRounds
}

func (k *consumer) selection() selection { return selection{k.from, k.selector} }

// mayLeak reports whether the consumer belongs to the application of a reconnected Java client, and competes for a queue.
func (k *consumer) mayLeak() bool {
	return k.c.mayLeak() && k.from.Kind == message.Queue && !k.browser && !k.pooled()
}

func (c *connection) mayLeak() bool { return c.reconnected && c.out.outgoing.java && c.bridge == "" }

// watchLeaks inspects a command, and checks the consumers if a round has passed.
func (c *connection) watchLeaks(d wire.Data) {
	if !c.mayLeak() {
		return
	}
	s := &c.leaks
	if s.now++; s.open == nil || len(s.sessions)+len(s.acked) > maxTracked { // checkLimits bounds the open transactions
		s.forget()
	}
	switch d := d.(type) {
	case *wire.ConsumerInfo:
		if id := d.ConsumerID; id != nil {
			s.sessions[id.SessionID] = sessionUse{joined: s.now, ended: s.sessions[id.SessionID].ended}
		}
	case *wire.TransactionInfo:
		if id, local := d.TransactionID.(*wire.LocalTransactionID); local {
			s.noteStep(id.Value, d.Step)
		}
		if d.Step == wire.Rollback && !c.branchEnds.clientReports {
			s.unreported = s.now
		}
	case *wire.MessageAck:
		if k := c.consumer(d.ConsumerID); k != nil && d.LastMessageID != nil {
			k.noteAnswer(d)
		}
	}
	if len(s.acked) > 0 && time.Since(s.checked) >= leakRound {
		s.checked = time.Now()
		c.closeLeaked()
	}
}

// forget discards the evidence for leaks. The open transactions are evidence against them.
func (s *leaks) forget() {
	if s.sessions, s.acked = map[int64]sessionUse{}, map[selection]uint64{}; s.open == nil {
		s.open = map[int64]openLocal{}
	}
}

func (s *leaks) noteStep(number int64, step wire.TransactionStep) {
	switch step {
	case wire.Begin:
		s.open[number] = openLocal{began: s.now}
	case wire.CommitOnePhase, wire.Rollback:
		session := s.open[number].session
		s.sessions[session] = sessionUse{joined: s.sessions[session].joined, ended: s.now}
		delete(s.open, number)
	}
}

// noteAnswer records an acknowledgement. The library answers duplicates and expired messages without the application.
func (k *consumer) noteAnswer(a *wire.MessageAck) {
	s, delivery := &k.c.leaks, k.c.delivery(a.LastMessageID.BrokerSequenceID)
	switch {
	case rejectsDuplicate(a):
		k.leak.rejected = max(k.leak.rejected, delivery)
	case a.AckType != wire.AckExpired:
		k.leak.answered = s.now
	}
	if id, local := a.TransactionID.(*wire.LocalTransactionID); local {
		s.acked[k.selection()] = max(s.acked[k.selection()], delivery)
		if tx, open := s.open[id.Value]; open {
			s.open[id.Value] = openLocal{began: tx.began, session: k.id.SessionID}
		}
	}
}

// closeLeaked asks the client to close the leaked consumers. Their messages return with the client's RemoveInfo.
func (c *connection) closeLeaked() {
	s := &c.leaks
	for _, k := range c.consumersOf(nil) {
		l, session := &k.leak, s.sessions[k.id.SessionID]
		answered := max(l.answered, s.unreported)
		replaced := answered < session.joined && session.joined < session.ended
		var held uint64
		if k.mayLeak() && (answered == 0 || replaced) {
			held = k.oldestHeld()
		}
		if held != l.held || held == 0 {
			l.held, l.rounds = held, 0
		} else if !k.waitsForItsSession() {
			if l.rounds++; l.rounds == leakRounds {
				l.due = s.now
			}
		}
		if l.rounds >= leakRounds && s.acked[k.selection()] > held && !s.hasOpen(session.ended, l.due) {
			l.rounds = 0
			c.opt.Logger.Warn("Closing a consumer that its application does not read: a connection pool has probably leaked it in a reconnect",
				"consumer", k.id.String(), "destination", k.from.String(), "remote", c.remote)
			c.askToClose(&k.id, toDestination(k.from))
		}
	}
}

// waitsForItsSession reports whether a consumer of another selection in the same session has messages. The session's only
// thread may take those first.
func (k *consumer) waitsForItsSession() bool {
	session := wire.SessionID{ConnectionID: k.id.ConnectionID, Value: k.id.SessionID}
	return slices.ContainsFunc(k.c.consumersOf(&session), func(o *consumer) bool { return o.selection() != k.selection() && o.oldestHeld() != 0 })
}

// hasOpen reports whether a transaction that began between two moments is open.
func (s *leaks) hasOpen(from, to moment) bool {
	for _, tx := range s.open {
		if from < tx.began && tx.began <= to {
			return true
		}
	}
	return false
}

// oldestHeld returns the oldest delivery that waits for the application, or 0. It does not wait for a blocked command.
func (k *consumer) oldestHeld() uint64 {
	if !k.calls.TryLock() {
		return 0
	}
	defer k.calls.Unlock()
	if k.sub == nil {
		return 0
	}
	if all := k.sub.AppendUnacked(nil, k.leak.rejected+1, k.c.newest.Load(), nil); len(all) > 0 {
		return all[0].ID
	}
	return 0
}
