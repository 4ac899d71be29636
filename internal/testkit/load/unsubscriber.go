package load

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A leaver is a durable subscriber that unsubscribes when it goes. What is sent
// while it is not subscribed may never come to it.
type unsubscriber struct {
	history      *history.History
	subscription string

	mu    sync.Mutex
	since time.Time // when it was gone for certain; zero: it may be subscribed
}

// comes notes that it is about to subscribe.
func (l *unsubscriber) subscribing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Time{}
}

// gone notes that the broker has confirmed its end.
func (l *unsubscriber) unsubscribed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Now()
}

// missed tells the history of messages that were sent at a time and confirmed by
// now, if it was not subscribed all the while.
func (l *unsubscriber) recordMissed(sent time.Time, keys []history.Key) {
	l.mu.Lock()
	away := !l.since.IsZero() && l.since.Before(sent)
	l.mu.Unlock()
	if !away {
		return
	}
	for _, k := range keys {
		l.history.Never(k, "sent while its subscriber was away for good")
	}
}

// unsubscribe asks for the end of the subscription.
func (l *unsubscriber) unsubscribe(c *wire.Conn) {
	if c.Write("UNSUBSCRIBE", nil, "id", "1", "activemq.subscriptionName", l.subscription, "receipt", "gone") != nil {
		c.Close()
	}
}
