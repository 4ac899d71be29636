package master

import (
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
)

// accounts holds what the master counts and logs about the messages of all destinations together.
type accounts struct {
	master *master
	totals ledger.Counters
	log    *ledger.Log
}

func (ac *accounts) init(ms *master) { ac.master, ac.log = ms, ledger.NewLog(ms.cfg.Logger) }

// Totals returns the counts by reason of the whole broker since this node became master,
// including destinations that were deleted. Enqueued, Recovered and Pending are not set.
func (b *Broker) Totals() ledger.Balance {
	if ms := b.current(); ms != nil {
		return ms.accounts.totals.Balance(0)
	}
	return ledger.Balance{}
}

// countEnqueued counts one message that has entered the mailbox.
func (b *mailbox) countEnqueued() {
	b.ledger.AddEnqueued()
	if b.topicLedger != nil {
		b.topicLedger.AddEnqueued()
	}
}

// countRecovered counts the messages that earlier masters left in the mailbox.
func (b *mailbox) countRecovered(n uint64) {
	b.ledger.AddRecovered(n)
	if b.topicLedger != nil {
		b.topicLedger.AddRecovered(n)
	}
}

// enqueued records that the store has added a message to the mailbox. It is called in log order.
func (b *mailbox) enqueued(m *message.Message, bare bool) {
	b.stats.accept(m, bare)
	b.countEnqueued()
}

// enqueueVolatile hands a non-persistent message to the mailbox. The shard counts it.
func (b *mailbox) enqueueVolatile(m *message.Message, from *localConn, admitted int64, failed failures) {
	b.stats.accept(m, false)
	b.shard.arrive(event{kind: evVolatile, box: b, msg: m, from: from, bytes: admitted, failed: failed})
}

// pending returns the number of messages in the mailbox, stored and non-persistent.
func (b *mailbox) pending() uint64 { return uint64(b.volume().messages) }

// balance returns the balance of a topic, given its durable subscriptions.
func (t *topic) balance(durables []*mailbox) ledger.Balance {
	pending := uint64(0)
	for _, box := range durables {
		if box.topicLedger == &t.ledger {
			pending += box.pending()
		}
	}
	for _, l := range t.listeners() {
		if l.box.topicLedger == &t.ledger {
			pending += l.box.pending()
		}
	}
	return t.ledger.Balance(pending)
}

// notEnqueued counts a confirmed message that did not enter a destination. l is the ledger
// of that destination, nil if the destination does not exist.
func (ac *accounts) notEnqueued(reason ledger.Reason, to message.Destination, l *ledger.Counters, m *message.Message, from *localConn) {
	if l != nil {
		l.Add(reason, 1)
	}
	ac.totals.Add(reason, 1)
	ac.master.trace.notEnqueued(reason, ac.master.trace.placeNamed(to), m, from)
	ac.log.Note(ledger.Subject{Destination: to, Reason: reason}, 1, m)
}

func (c *localConn) CountRefused(m *message.Message) {
	c.master.accounts.notEnqueued(ledger.Refused, m.Destination, c.master.registry.ledgerOf(m.Destination), m, c)
}

// ledgerOf returns the ledger of a destination, nil if the destination does not exist.
func (reg *registry) ledgerOf(d message.Destination) *ledger.Counters {
	switch q, t := reg.find(d); {
	case q != nil:
		return &q.ledger
	case t != nil:
		return &t.ledger
	}
	return nil
}

// auditPeriod is the time between two checks of all balances.
const auditPeriod = 30 * time.Second

// A balanceAudit logs an error for a queue or subscription whose balance is wrong. Messages in
// motion can cause a temporary difference, so a balance is wrong only if two consecutive checks
// find a difference and exactly the same counts.
type balanceAudit struct {
	master   *master
	suspects map[*mailbox]suspect
}

type suspect struct {
	balance ledger.Balance
	logged  bool
}

func (a *balanceAudit) check() {
	next := map[*mailbox]suspect{}
	for _, box := range a.master.registry.boxes() {
		now := suspect{balance: box.ledger.Balance(box.pending())}
		if now.balance.Unaccounted() == 0 {
			continue
		}
		if before, ok := a.suspects[box]; ok && before.balance == now.balance {
			if now.logged = true; !before.logged {
				a.master.cfg.Logger.Error("The message balance is wrong: enqueued is not pending plus exits", "destination", box.dest.String(), "name", box.name,
					"enqueued", now.balance.Enqueued, "pending", now.balance.Pending, "unaccounted", now.balance.Unaccounted())
			}
		}
		next[box] = now
	}
	a.suspects = next
}

// auditLoop periodically checks the balances, until the node stops being master.
func (ac *accounts) auditLoop() {
	ms := ac.master
	audit, strands, virtual := balanceAudit{master: ms}, strandAudit{master: ms}, virtualAudit{master: ms}
	t := time.NewTicker(auditPeriod)
	defer t.Stop()
	for {
		select {
		case <-ms.ctx.Done():
			return
		case <-t.C:
			audit.check()
			strands.check()
			virtual.check()
			ms.branches.pruneEpochs()
		}
	}
}

// logDiscardedAtStop logs the non-persistent messages that are lost because this node stops being master.
func (ac *accounts) logDiscardedAtStop() {
	ms := ac.master
	messages, destinations := ms.handover.countVolatile()
	if messages -= ms.handover.passed.Load(); messages > 0 {
		ms.cfg.Logger.Warn("Discarding messages that are only in memory: this node is no longer master", "messages", messages, "destinations", destinations)
	}
}
