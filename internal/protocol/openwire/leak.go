package openwire

import (
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

const (
	leakRound  = 5 * time.Second // the shortest time between two checks for leaked consumers
	leakRounds = 5               // the rounds for which a leaked consumer must have left a message unread
)

// leaks finds the queue consumers that a Java application no longer reads. A connection pool loses track of a consumer
// if one thread creates it while another closes the pooled connection, as Spring's listeners do after a failover.
// Nobody closes that consumer, so its prefetched messages would be stuck.
//
// A slow consumer is just as silent, but a transacted session sends a Begin as soon as the application receives a message.
// A consumer of a reconnected client is therefore leaked if all of these hold:
//
//  1. It has never answered a delivery on this connection, and has held the same message for leakRounds.
//  2. Every transaction that began before the end of those rounds has ended.
//  3. A consumer of this connection with the same queue and selector has acknowledged a later delivery in a transaction.
//     The application thus reads that queue in transactions, and has not stopped the connection.
//
// The client's commands trigger the checks, so a pause of the client or its network counts as one round. Only the
// reading goroutine uses the fields.
type leaks struct {
	round     int
	checked   time.Time
	open      map[int64]int        // the round in which each open local transaction began
	acked     map[selection]uint64 // the newest delivery that a transaction has acknowledged
	uncertain uint64               // deliveries up to this one may await a redelivery that the client has not reported
}

// A selection identifies the consumers that compete for the same messages.
type selection struct {
	from     message.Destination
	selector string
}

// A leakState is the part of leaks that belongs to one consumer.
type leakState struct {
	read     bool   // the application has received a message
	rejected uint64 // the newest delivery that the library has rejected as a duplicate
	held     uint64 // the oldest later delivery at the last check, or 0
	since    int    // the round in which held was set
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
	switch d := d.(type) {
	case *wire.TransactionInfo:
		c.noteLocalStep(d)
	case *wire.MessageAck:
		if k := c.consumer(d.ConsumerID); k != nil && k.mayLeak() && d.LastMessageID != nil {
			k.noteAnswer(d)
		}
	}
	if s := &c.leaks; len(s.acked) > 0 && time.Since(s.checked) >= leakRound {
		s.round, s.checked = s.round+1, time.Now()
		c.closeLeaked()
	}
}

func (c *connection) noteLocalStep(info *wire.TransactionInfo) {
	s := &c.leaks
	id, local := info.TransactionID.(*wire.LocalTransactionID)
	if !local {
		return
	}
	if info.Step == wire.Rollback && !c.branchEnds.clientReports {
		s.uncertain = c.newest.Load()
	}
	switch info.Step {
	case wire.Begin: // checkLimits bounds the open transactions
		if s.open == nil {
			s.open = map[int64]int{}
		}
		s.open[id.Value] = s.round
	case wire.CommitOnePhase, wire.Rollback:
		delete(s.open, id.Value)
	}
}

// noteAnswer records an acknowledgement. The library answers duplicates and expired messages without the application.
func (k *consumer) noteAnswer(a *wire.MessageAck) {
	s, delivery := &k.c.leaks, k.c.delivery(a.LastMessageID.BrokerSequenceID)
	switch {
	case rejectsDuplicate(a):
		k.leak.rejected = max(k.leak.rejected, delivery)
	case a.AckType != wire.AckExpired:
		k.leak.read = true
		if _, local := a.TransactionID.(*wire.LocalTransactionID); local {
			if s.acked == nil || len(s.acked) >= maxTracked {
				s.acked = map[selection]uint64{}
			}
			s.acked[k.selection()] = max(s.acked[k.selection()], delivery)
		}
	}
}

// closeLeaked asks the client to close the leaked consumers. Their messages return with the client's RemoveInfo, which
// says that the application has seen none of them.
func (c *connection) closeLeaked() {
	s := &c.leaks
	oldestOpen := s.round
	for _, began := range s.open {
		oldestOpen = min(oldestOpen, began)
	}
	for _, k := range c.consumersOf(nil) {
		l := &k.leak
		if !k.mayLeak() || l.read {
			continue
		}
		if held := k.oldestHeld(); held != l.held {
			l.held, l.since = held, s.round
		}
		unread := l.held > s.uncertain && oldestOpen >= l.since+leakRounds
		if unread && s.acked[k.selection()] > l.held {
			l.since = s.round
			c.opt.Logger.Warn("Closing a consumer that its application does not read: a connection pool has probably leaked it in a reconnect",
				"consumer", k.id.String(), "destination", k.from, "remote", c.remote)
			c.send(&wire.ConsumerControl{ConsumerID: &k.id, Close: true})
		}
	}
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
