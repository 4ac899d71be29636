package logging

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/limits"
)

// stackKey is the attribute that holds the stack trace of a panic. It contains no client-supplied
// text and is not truncated.
const stackKey = "stack"

// A limitHandler limits the log output that clients can cause. It truncates long text and limits
// the rate of each log statement. The limits apply to all statements, so that new statements are
// covered automatically.
type limitHandler struct {
	next  slog.Handler
	rates *rates
}

func newLimitHandler(next slog.Handler) slog.Handler {
	return &limitHandler{next, &rates{out: next, byPC: map[uintptr]*rate{}}}
}

type completeKey struct{}

// Complete returns a context that exempts log lines from rate limiting. It is for logging calls
// that limit their own rate.
func Complete(ctx context.Context) context.Context {
	return context.WithValue(ctx, completeKey{}, true)
}

func (h *limitHandler) Enabled(ctx context.Context, l slog.Level) bool { return h.next.Enabled(ctx, l) }

func (h *limitHandler) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, truncate(r.Message, limits.LogMessage), r.PC)
	if r.Level >= slog.LevelInfo && ctx.Value(completeKey{}) == nil && !h.rates.allow(&short) {
		return nil
	}
	r.Attrs(func(a slog.Attr) bool {
		short.AddAttrs(truncateAttr(a))
		return true
	})
	return h.next.Handle(ctx, short)
}

func (h *limitHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &limitHandler{h.next.WithAttrs(truncateAttrs(attrs)), h.rates}
}

func (h *limitHandler) WithGroup(name string) slog.Handler {
	return &limitHandler{h.next.WithGroup(name), h.rates}
}

func truncateAttrs(attrs []slog.Attr) []slog.Attr {
	short := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		short[i] = truncateAttr(a)
	}
	return short
}

func truncateAttr(a slog.Attr) slog.Attr {
	switch a.Value = a.Value.Resolve(); a.Value.Kind() {
	case slog.KindGroup:
		a.Value = slog.GroupValue(truncateAttrs(a.Value.Group())...)
	case slog.KindString, slog.KindAny:
		_, address := a.Value.Any().(net.Addr) // JSON would print its fields
		if text := a.Value.String(); address || len(text) > limits.LogValue && a.Key != stackKey {
			a.Value = slog.StringValue(truncate(text, limits.LogValue))
		}
	}
	return a
}

// truncate shortens s to about n bytes by removing the middle. It keeps the end because the text of
// an error ends with its cause.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	head, tail := n/2, len(s)-n/2
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(s[head]); i++ {
		head--
	}
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(s[tail]); i++ {
		tail++
	}
	return fmt.Sprintf("%s[%d bytes omitted]%s", s[:head], tail-head, s[tail:])
}

// rates holds a token bucket for each log statement. The key is the program counter, because the
// message may contain client-supplied text.
type rates struct {
	out slog.Handler

	mu   sync.Mutex
	byPC map[uintptr]*rate
}

type rate struct {
	full       time.Time // when the bucket is full again
	suppressed int
	level      slog.Level // level of the first suppressed line
	message    string     // message of the first suppressed line
}

// allow reports whether a line may be written. Otherwise it counts the line for a summary.
func (rs *rates) allow(r *slog.Record) bool {
	now := time.Now()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	b := rs.byPC[r.PC]
	if b == nil {
		b = &rate{}
		rs.byPC[r.PC] = b
	}
	if b.full.Before(now) {
		b.full = now
	}
	if next := b.full.Add(limits.LogLineEvery); next.Sub(now) <= limits.LogBurst*limits.LogLineEvery {
		b.full = next
		return true
	}
	if b.suppressed++; b.suppressed == 1 {
		b.level, b.message = r.Level, strings.Clone(truncate(r.Message, limits.LogValue))
		time.AfterFunc(limits.LogSummaryTime, func() { rs.summarize(b) })
	}
	return false
}

func (rs *rates) summarize(b *rate) {
	rs.mu.Lock()
	r := slog.NewRecord(time.Now(), b.level, "Similar log lines were suppressed", 0)
	r.AddAttrs(slog.Int("lines", b.suppressed), slog.String("first", b.message))
	b.suppressed = 0
	rs.mu.Unlock()
	_ = rs.out.Handle(context.Background(), r) // there is nowhere to report a failed log write
}
