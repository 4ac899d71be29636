package broker

import (
	"context"
	"log/slog"
	"sync"

	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// maxExitLogKeys is how many pairs of destination and reason get log lines of their own in one
// period. The other destinations share one line for each reason.
const maxExitLogKeys = 100

// An exitLog writes rate-limited log lines about messages that left their destination, or were not
// enqueued, although no user asked for that. The first message for each destination and reason is
// logged at once. Further messages are counted, and the next flush logs their number.
type exitLog struct {
	logger *slog.Logger

	mu   sync.Mutex
	open map[exitLogKey]uint64 // messages since the last line
}

type exitLogKey struct {
	destination message.Destination // zero: all destinations beyond maxExitLogKeys
	durable     *store.Subscription
	reason      Reason
}

// note logs n messages, or adds them to the next line. example is one of them, or nil.
func (l *exitLog) note(key exitLogKey, n uint64, example *message.Message) {
	l.mu.Lock()
	if l.open == nil {
		l.open = map[exitLogKey]uint64{}
	}
	_, limited := l.open[key]
	if !limited && len(l.open) >= maxExitLogKeys {
		key, limited = exitLogKey{reason: key.reason}, true
	}
	if limited {
		l.open[key] += n
	} else {
		l.open[key] = 0
	}
	l.mu.Unlock()
	if !limited {
		l.write(key, n, example)
	}
}

// flush logs the accumulated message counts. A key stays rate-limited until a whole period between
// two flushes passes without a message.
func (l *exitLog) flush() {
	sums := map[exitLogKey]uint64{}
	l.mu.Lock()
	for key, n := range l.open {
		if n == 0 {
			delete(l.open, key)
			continue
		}
		sums[key], l.open[key] = n, 0
	}
	l.mu.Unlock()
	for key, n := range sums {
		l.write(key, n, nil)
	}
}

func (l *exitLog) write(key exitLogKey, n uint64, example *message.Message) {
	text, destination := "Messages left a destination without being consumed", key.destination.String()
	if !key.reason.IsExit() {
		text = "Messages were confirmed but not enqueued"
	}
	if key.destination.IsZero() {
		destination = "(others)"
	}
	args := []any{"destination", destination, "reason", key.reason.String(), "messages", n}
	if d := key.durable; d != nil {
		args = append(args, "client", d.Client, "subscription", d.Name)
	}
	if example != nil {
		args = append(args, "id", example.JMSMessageID())
	}
	l.logger.Log(logline.Complete(context.Background()), reasons[key.reason].level, text, args...)
}
