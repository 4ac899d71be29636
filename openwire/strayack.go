package openwire

import (
	"slices"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// strayAcks guards against a race in the Java client with individual acknowledgements. After a reconnect,
// the client rolls back the transaction that has the old copy of a message. Meanwhile its dispatch thread
// confirms the resent copy. That acknowledgement lands in the next transaction, and the client may drop both
// copies. The commit would consume a message that the application has not handled.
//
// Such an acknowledgement looks like any other, but it is the first one of a restored consumer and names a
// redelivered message. If that transaction acknowledges more messages, its commit fails. The client then
// redelivers the messages that it really has, in order. Those that it skips go back to their queue.
type strayAcks struct {
	possible bool // the consumer is restored and has not acknowledged a delivery of this connection

	tx       *broker.Tx
	suspects []suspect // the acknowledgements of tx, in order
}

type suspect struct {
	delivery uint64
	key      messageKey
}

// checkStray follows an individual acknowledgement of a delivery in a transaction. calls is held.
func (k *consumer) checkStray(id *wire.MessageID, delivery uint64, tx *broker.Tx) {
	s := &k.book.stray
	switch {
	case delivery == 0 || id.ProducerID == nil:
	case s.possible:
		if s.possible = false; !k.sub.Fresh(delivery) {
			s.tx, s.suspects = tx, []suspect{{delivery, keyOf(id)}}
		}
	case tx != s.tx:
		k.clearSuspect(delivery)
	case len(s.suspects) < maxNamed && !slices.Contains(s.suspects, suspect{delivery, keyOf(id)}):
		s.suspects = append(s.suspects, suspect{delivery, keyOf(id)})
		tx.Fail(invalid("consumer %v has reconnected, and may have acknowledged a message that the application has not received", &k.id))
	}
}

// clearSuspect records that the client has named a delivery again. The suspects before it go back to their
// queue. They need an alias, or the client would confirm them again.
func (k *consumer) clearSuspect(delivery uint64) {
	s := &k.book.stray
	i := slices.IndexFunc(s.suspects, func(x suspect) bool { return x.delivery == delivery })
	if i < 0 {
		return
	}
	for _, x := range s.suspects[:i] {
		if k.c.agreed.Version >= textViewVersion {
			k.c.aliases.add(x.key)
		}
		k.sub.Settle(x.delivery, x.delivery, broker.Outcome{Result: broker.Returned}, nil, nil)
	}
	s.suspects = s.suspects[i+1:]
}
