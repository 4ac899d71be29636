package ledger

import (
	"context"
	"log/slog"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	// LogPeriod is the shortest time between two lines of a Log about one Subject.
	LogPeriod = 30 * time.Second

	// maxSubjects is how many subjects get lines of their own in one period. The other destinations
	// share one line for each reason.
	maxSubjects = 100
)

// A Log writes rate-limited log lines about messages that left their destination, or were not
// enqueued, although no user asked for that. The first message of each Subject is logged at once.
// Further messages are counted, and a line at the end of the period has their number.
type Log struct {
	logger    *slog.Logger
	limiter   logging.Limiter[Subject]
	summarize func(Subject, uint64)
}

// A Subject is what one line of a Log describes.
type Subject struct {
	Destination message.Destination // zero: all destinations beyond maxSubjects
	Durable     *store.Subscription
	Reason      Reason
	InBin       bool
}

// NewLog returns a log that writes to logger. The caller must close it.
func NewLog(logger *slog.Logger) *Log {
	others := func(s Subject) Subject { return Subject{Reason: s.Reason, InBin: s.InBin} }
	l := &Log{logger: logger, limiter: logging.Limiter[Subject]{Burst: 1, Every: LogPeriod, MaxKinds: maxSubjects, Other: others}}
	l.summarize = func(s Subject, n uint64) { l.write(s, n, nil) }
	return l
}

// Note logs n messages, or adds them to the next line. example is one of them, or nil. Note ignores the
// reasons that are normal operation.
func (l *Log) Note(s Subject, n uint64, example *message.Message) {
	if reasons[s.Reason].level != notLogged && l.limiter.Allow(s, n, l.summarize) {
		l.write(s, n, example)
	}
}

// Close logs the messages that have only been counted so far.
func (l *Log) Close() { l.limiter.Close() }

func (l *Log) write(s Subject, n uint64, example *message.Message) {
	text, destination := "Messages left a destination without being consumed", s.Destination.String()
	if !s.Reason.IsExit() {
		text = "Messages were confirmed but not enqueued"
	}
	if s.Destination.IsZero() {
		destination = "(others)"
	}
	args := []any{"destination", destination, "reason", s.Reason.String(), "messages", n}
	if d := s.Durable; d != nil {
		args = append(args, "client", d.Client, "subscription", d.Name)
	}
	if s.InBin {
		args = append(args, "keptIn", "bin")
	}
	if example != nil {
		args = append(args, "id", example.JMSMessageID())
	}
	l.logger.Log(logging.Complete(context.Background()), reasons[s.Reason].level, text, args...)
}
