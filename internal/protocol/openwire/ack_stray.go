package openwire

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// strayAcks guards against a race in a Java client that uses individual acknowledgements. After a
// reconnect, the client rolls back the transaction that holds the old copy of a message. Meanwhile
// its dispatch thread confirms the resent copy. That stray acknowledgement lands in the next
// transaction, and the client may drop both copies. The commit would then consume a message that
// the application has not processed.
//
// The broker cannot identify a stray acknowledgement with certainty. It suspects the first
// acknowledgement from a consumer that was restored after a reconnect, if that acknowledgement
// names a redelivered message. The broker makes the commit fail if the suspect acknowledgement
// follows a rollback, or if its transaction acknowledges further messages. Until the client shows
// that it holds a rolled-back suspect, the redelivered messages of later transactions are suspects too.
//
// After the failed commit, the client redelivers, in order, the messages that it really holds.
// Messages that it skips go back to their queue. A message also goes back if the client neither
// reports it as rolled back nor acknowledges it within strayWait, because the client may have
// dropped all the messages.
//
// The race can also permanently remove the client's commit and rollback actions. That client confirms every later copy of a
// message that it has ever received, in whichever transaction is open. A Java consumer therefore gets all
// redeliveries under an alias once it has acknowledged a new copy individually. An alias is never confirmed.
type strayAcks struct {
	possible   bool        // the consumer is restored and has not acknowledged a delivery of this connection
	aliasesAll atomic.Bool // see needsAlias
	dropped    atomic.Bool // a suspect has gone back to its queue

	tx       broker.Tx
	suspects []suspect // in order; tx has acknowledged the last
	cleared  bool      // the client has acknowledged a suspect again

	timer *time.Timer // runs sweepSuspects
	idle  bool        // the previous sweep found tx ended, and the client has named no suspect since
}

// needsAlias reports whether the client might confirm m. An alias changes a JMSMessageID without "ID:", so such a
// message gets one only if the client has dropped a suspect. The writer calls needsAlias.
func (s *strayAcks) needsAlias(m *wire.Message) bool {
	return m.RedeliveryCounter > 0 && s.aliasesAll.Load() && (s.dropped.Load() || strings.HasPrefix(m.MessageID.String(), "ID:"))
}

// strayWait is how long the client has to acknowledge a suspect delivery again after its
// transaction has ended. It is longer than the client's default redelivery delay, because ActiveMQ
// 5.15 clients do not report a first rollback.
const strayWait = 3 * time.Second

type suspect struct {
	delivery uint64
	key      messageKey // may be zero with aliasesAll
}

func (s *strayAcks) index(delivery uint64) int {
	return slices.IndexFunc(s.suspects, func(x suspect) bool { return x.delivery == delivery })
}

// checkStray checks whether an individual acknowledgement in a transaction may be stray. The caller
// holds k.calls.
func (k *consumer) checkStray(id *wire.MessageID, delivery uint64, tx broker.Tx) {
	s := &k.acks.stray
	switch {
	case delivery == 0 || id.ProducerID == nil || k.c.out.outgoing.quorateClient: // that client confirms nothing by itself
	case s.possible && k.isOldCopy(id): // not stray, because the confirmation of a resent message names the new copy
	case s.possible:
		s.aliasesAll.Store(k.c.out.outgoing.java && k.c.agreed.Version >= textViewVersion)
		if s.possible = false; !k.sub.Fresh(delivery) {
			s.tx, s.suspects = tx, []suspect{{delivery, keyOf(id)}}
			s.timer = time.AfterFunc(strayWait, k.sweepSuspects)
			if k.c.rolledBack.Load() { // the application may commit without having received anything
				k.failStray(tx)
			}
		}
	case tx != s.tx && !k.followsStray(id, delivery):
		k.clearSuspect(delivery)
	case len(s.suspects) < maxTracked && s.index(delivery) < 0:
		if tx != s.tx && s.aliasesAll.Load() { // the client may also drop the earlier messages of the failed transaction
			for _, d := range k.acks.inTx {
				if d != delivery && s.index(d) < 0 {
					s.suspects = append(s.suspects, suspect{delivery: d})
				}
			}
		}
		s.tx, s.suspects, s.idle = tx, append(s.suspects, suspect{delivery, keyOf(id)}), false
		k.failStray(tx)
	}
}

// followsStray reports whether an acknowledgement may be a further confirmation by a client that has dropped the suspects.
func (k *consumer) followsStray(id *wire.MessageID, delivery uint64) bool {
	s := &k.acks.stray
	if hasAlias(id) || s.cleared || len(s.suspects) == 0 || k.isOldCopy(id) || k.sub.Fresh(delivery) || s.index(delivery) >= 0 {
		return false
	}
	for _, x := range slices.Backward(s.suspects) { // the last ones may have landed in a transaction that never ends
		if held := k.unacked(x.delivery, x.delivery, nil); len(held) > 0 {
			return !held[0].Retrying
		}
	}
	return false
}

func (k *consumer) failStray(tx broker.Tx) {
	tx.Fail(invalid("consumer %v has reconnected, and may have acknowledged a message that the application has not received", &k.id))
}

// clearSuspect records that the client has acknowledged a delivery again. The client has skipped
// the earlier suspects, so they go back to their queue.
func (k *consumer) clearSuspect(delivery uint64) {
	s := &k.acks.stray
	if i := s.index(delivery); i >= 0 {
		k.returnSuspects(s.suspects[:i])
		s.suspects, s.idle, s.cleared = s.suspects[i+1:], false, true
	}
}

// sweepSuspects sends the remaining suspects back to their queue once their transaction has been
// over for strayWait.
func (k *consumer) sweepSuspects() {
	k.calls.Lock()
	defer k.calls.Unlock()
	s := &k.acks.stray
	s.suspects = slices.DeleteFunc(s.suspects, func(x suspect) bool { return !k.sub.Holds(x.delivery) })
	if k.closed.Load() || len(s.suspects) == 0 {
		return
	}
	if s.idle {
		k.returnSuspects(s.suspects)
		s.suspects = nil
		return
	}
	latest := s.suspects[len(s.suspects)-1].delivery
	s.idle = len(k.unacked(latest, latest, nil)) > 0
	s.timer.Reset(strayWait)
}

// returnSuspects sends suspects back to their queue, except those that the client has reported as
// rolled back and therefore still holds. The returned messages are redelivered under an alias, a
// new identity. Otherwise the client would treat them as resent copies and only confirm them again.
func (k *consumer) returnSuspects(list []suspect) {
	for _, x := range list {
		if held := k.unacked(x.delivery, x.delivery, nil); len(held) == 0 || held[0].Retrying {
			continue
		}
		if k.acks.stray.dropped.Store(true); k.c.agreed.Version >= textViewVersion {
			k.c.aliases.add(x.key)
		}
		k.sub.Settle(x.delivery, x.delivery, broker.Outcome{Result: broker.Returned}, nil, nil)
	}
}

// mayConfirm reports whether an individual acknowledgement may be the confirmation of a resent
// message. In that case a consumer without prefetch is still waiting for a message. The caller
// holds k.calls.
func (k *consumer) mayConfirm(id *wire.MessageID, delivery uint64, tx broker.Tx) bool {
	return tx == k.acks.stray.tx && !k.isOldCopy(id) && !k.sub.Fresh(delivery)
}
