package master

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
)

// A planned transfer has these steps:
//
//  1. [Broker.BeginHandover] stops the deliveries and waits for the acknowledgements.
//  2. The caller disconnects the clients. It calls [broker.Conn.PrepareDisconnect] for each connection.
//  3. [Broker.HandOver] writes the volatile state to the log.
//  4. The caller transfers leadership and calls [Broker.Stop].
//  5. [Broker.Start] on the next master imports the state.

const handoverOp = "hand over"

const (
	// handoverQuiet ends the wait for acknowledgements if none has arrived for this long.
	handoverQuiet = 200 * time.Millisecond
	// handoverPoll is the time between two checks for outstanding acknowledgements.
	handoverPoll = time.Millisecond
	// handoverRemovals limits awaitRemovals if the handover has no deadline.
	handoverRemovals = 2500 * time.Millisecond
)

// A HandoverReport describes the volatile state of a master in a planned transfer.
type HandoverReport struct {
	Messages      int64 // messages that were only in memory or in the spill, and were passed on
	Bytes         int64 // their size
	Temporary     int   // temporary destinations that were passed on
	Subscriptions int   // non-durable topic subscriptions that were passed on
	Discarded     int64 // messages that were not passed on; see ledger.NotHandedOver
	Missed        int64 // messages that arrived during the transfer, for a client that had kept up and cannot resume them

	// Unacknowledged names the consumers that were disconnected with unacknowledged messages, and whose
	// clients may reject those messages as duplicates.
	Unacknowledged string
}

// handoverProgress is the progress of a planned transfer.
type handoverProgress struct {
	master *master

	begun  atomic.Bool  // no new client is accepted, and most deliveries have stopped
	sealed atomic.Bool  // the state is being exported, so no request is accepted and nothing is delivered
	passed atomic.Int64 // messages that are in the log for the next master
	missed atomic.Int64 // see HandoverReport.Missed
	growth handoverGrowth

	imported atomic.Int64 // bytes of the messages from the previous master, which no limit of this one may discard

	removals atomic.Int64 // running purges, removals and moves; see beginRemoval
	fenced   atomic.Bool  // no message enters or leaves a mailbox anymore; see fence
	changing atomic.Int64 // running calls of unlessFenced

	mu             sync.Mutex
	unacknowledged []string         // see noteUnacknowledged
	atEdges        map[string]int64 // see EdgeBacklogs
	inherited      map[string]int64 // messages from the previous master, by the id of the connection that they end with, or ""
	resumed        []string         // see Inherited
}

// Inherited returns the number of messages that this master has kept from the handover of its predecessor, and the members whose
// edges have resumed connections. The EdgeBacklogs of other members are lost. The results are final when AwaitEdges has returned.
func (b *Broker) Inherited() (messages int64, edges []string) {
	if ms := b.current(); ms != nil {
		ms.handover.mu.Lock()
		defer ms.handover.mu.Unlock()
		for _, n := range ms.handover.inherited {
			messages += n
		}
		edges = slices.Clone(ms.handover.resumed)
	}
	return messages, edges
}

// noteResumed records that the edge of a member has resumed connections.
func (h *handoverProgress) noteResumed(node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.resumed = append(h.resumed, node)
}

// noteLost records that the inherited messages of a connection have ended with it.
func (h *handoverProgress) noteLost(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.inherited, id)
}

// holds reports whether the handover has stopped the deliveries from a mailbox. A mailbox that
// ends with its connection delivers until the connection closes, because its messages cannot be
// passed on.
func (h *handoverProgress) holds(box *mailbox) bool {
	if !h.begun.Load() {
		return false
	}
	if box.id != 0 || h.sealed.Load() {
		return true
	}
	return slices.ContainsFunc(box.allSources(), func(l *source) bool { return l.sub.outlivesTransfer(box) })
}

// outlivesTransfer reports whether the messages of one of the subscription's mailboxes reach the
// next master.
func (s *subscription) outlivesTransfer(box *mailbox) bool {
	switch {
	case box.id != 0:
		return true
	case box.isTopicSubscriber():
		return s.resumable()
	}
	return s.conn.resumable()
}

// HandoverOptions are the options of BeginHandover.
type HandoverOptions struct {
	// Lossless means that the caller has checked HandoverSize. The messages that have arrived since the
	// check are passed on even if they exceed the limit.
	Lossless bool
	// Size is the number of bytes below which the broker tries to keep the handover; 0: no such goal.
	Size int64
}

// BeginHandover starts a planned transfer. The broker refuses new connections, and stops the
// scheduler and the deliveries. BeginHandover then waits until the clients have acknowledged their
// deliveries and ended their transactions. The wait ends early if the clients make no progress, if
// producers build a backlog, or when ctx ends. The broker does not deliver again: the caller must call
// Stop eventually.
func (b *Broker) BeginHandover(ctx context.Context, o HandoverOptions) {
	ms := b.current()
	if ms == nil {
		return
	}
	if !o.Lossless {
		_ = ms.countArrivals(ctx) // after an error, the handover may only pass on more
	}
	if o.Lossless || ms.handover.volatileBytes() <= ms.handover.limit() {
		ms.handover.expectGrowth(cmp.Or(o.Size, math.MaxInt64))
	}
	ms.stopping.Store(true)
	ms.handover.begun.Store(true)
	err := ms.syncShards(ctx) // a dispatch may be in progress
	if ms.handover.settleEnding(ctx, o.Lossless); err != nil {
		return
	}
	poll := time.NewTicker(handoverPoll)
	defer poll.Stop()
	fragile := ms.handover.fragileConns()
	for last, moved := -1, time.Now(); ; {
		n := ms.handover.unsettled(fragile) + len(ms.branches.preparedVolatileAcks())
		if n != last {
			last, moved = n, time.Now()
		}
		var quiet time.Duration
		if n > 0 {
			quiet = handoverQuiet
		}
		for _, c := range fragile {
			if c.endsAtTransfer() { // its browser or transaction may be about to end
				quiet = 2 * handoverQuiet
			}
		}
		if time.Since(moved) >= quiet || ms.handover.growth.tooLarge() {
			return
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// unsettled returns the number of deliveries to direct, fragile and XA clients that the next master would repeat.
// It includes the deliveries that open transactions have acknowledged.
func (h *handoverProgress) unsettled(fragile map[*relayConn]*localConn) (n int) {
	for _, c := range h.master.conns.list() {
		rc, _ := c.Outlet.(*relayConn)
		awaited := rc != nil && (fragile[rc] != nil || rc.usesXA()) // a later prepare could hold a non-persistent message
		if c.relayed() && !awaited {
			continue
		}
		for _, s := range c.subscriptions() {
			if s.browser != nil || !slices.ContainsFunc(s.currentSources(), func(l *source) bool { return s.outlivesTransfer(l.box) }) {
				continue
			}
			n += s.unsettled()
		}
	}
	return n
}

// maxNamedConsumers limits the names in HandoverReport.Unacknowledged.
const maxNamedConsumers = 20

// noteUnacknowledged warns of a consumer that is disconnected for a planned reason with
// unacknowledged messages, if its client resumes. Such a client may reject them as duplicates.
func (s *subscription) noteUnacknowledged() {
	c, h, n := s.conn, &s.conn.master.handover, s.unsettled()
	resumes := c.expected.Load() && c.Info().Resumes && c.Info().Via == ""
	if n == 0 || !resumes || !s.spec.OutlivesDisconnect(s.conn.Info()) {
		return
	}
	name := fmt.Sprintf("%s of client %s on %s (%d)", broker.Clip(s.ID()), broker.Clip(c.name()), broker.Clip(s.spec.Destination.String()), n)
	if h.begun.Load() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.unacknowledged = append(h.unacknowledged, name)
	} else if c.master.host.ShouldLog("unacknowledged") {
		c.master.cfg.Logger.Warn("A consumer was disconnected with unacknowledged messages: those that it has seen can become dead letters, or be discarded", "consumer", name)
	}
}

func (h *handoverProgress) unacknowledgedConsumers() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	names := slices.Sorted(slices.Values(h.unacknowledged))
	if more := len(names) - maxNamedConsumers; more > 0 {
		names = append(names[:maxNamedConsumers], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// HandOver writes the volatile state to the log, from which the next master imports it. The state
// consists of the messages that are only in memory or in the spill, up to Limits.Handover, and of
// the temporary destinations and non-durable subscriptions whose clients can resume them.
//
// Call HandOver after BeginHandover, when the direct clients are disconnected. The broker then
// accepts no more requests. After an error, the report counts all messages as discarded.
func (b *Broker) HandOver(ctx context.Context) (HandoverReport, error) {
	ms := b.current()
	if ms == nil {
		return HandoverReport{}, &broker.Error{Kind: broker.KindNotMaster, Op: handoverOp, Detail: "this node is not the master"}
	}
	ms.stopping.Store(true)
	ms.handover.begun.Store(true)
	ms.relays.freeze(ctx)
	ms.handover.awaitClosing(ctx)
	ms.temps.deadLetterMirrors()
	wills := ms.wills.handOver(ctx)
	ms.handover.sealed.Store(true)
	ms.handover.awaitRemovals(ctx)
	report, err := ms.handover.export(ctx, wills)
	if err != nil {
		lost, _ := ms.handover.countVolatile()
		report = HandoverReport{Discarded: lost}
	} else {
		ms.retained.logVolatileNotes(ctx)
	}
	ms.handover.passed.Store(report.Messages)
	report.Discarded += int64(ms.accounts.totals.Balance(0).Count(ledger.NotHandedOver))
	report.Missed = ms.handover.missed.Load()
	report.Unacknowledged = ms.handover.unacknowledgedConsumers()
	return report, err
}

// awaitClosing waits until the connections that are being closed have detached their objects.
func (h *handoverProgress) awaitClosing(ctx context.Context) {
	for _, c := range h.master.conns.list() {
		c.mu.Lock()
		closing := c.mu.closed
		c.mu.Unlock()
		if closing {
			select {
			case <-c.done:
			case <-ctx.Done():
			}
		}
	}
}
