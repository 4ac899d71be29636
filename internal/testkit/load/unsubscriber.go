package load

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// An unsubscriber is a durable subscriber that deletes its subscription when it disconnects.
// Messages sent while it has no subscription must never be delivered to it.
type unsubscriber struct {
	history      *checker.History
	subscription string

	mu    sync.Mutex
	since time.Time // when the unsubscribe was confirmed; zero if the subscription may exist
}

// subscribing records that a SUBSCRIBE is about to be sent.
func (l *unsubscriber) subscribing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Time{}
}

// unsubscribed records that the broker confirmed the UNSUBSCRIBE.
func (l *unsubscriber) unsubscribed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Now()
}

// recordMissed is called when the broker confirms the messages in keys, which were sent at the time
// sent. If the subscription did not exist at any point between the send and the confirmation,
// recordMissed records that the messages must not be delivered.
func (l *unsubscriber) recordMissed(sent time.Time, keys []checker.Key) {
	l.mu.Lock()
	away := !l.since.IsZero() && l.since.Before(sent)
	l.mu.Unlock()
	if !away {
		return
	}
	for _, k := range keys {
		l.history.Never(k, "sent while the subscription did not exist")
	}
}

// unsubscribe asks the broker to delete the subscription.
func (l *unsubscriber) unsubscribe(c *wire.Conn) {
	if c.Write("UNSUBSCRIBE", nil, "id", "1", "activemq.subscriptionName", l.subscription, "receipt", "gone") != nil {
		c.Close()
	}
}
