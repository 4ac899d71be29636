package logging

import (
	"context"
	"fmt"
	"log/slog"
	"net"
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
	rates *Limiter[uintptr] // by program counter, because the message may contain client-supplied text
	out   slog.Handler      // receives the summaries, which have no attributes of a logger
}

func newLimitHandler(next slog.Handler) slog.Handler {
	rates := &Limiter[uintptr]{Burst: limits.LogBurst, Every: limits.LogLineEvery, Delay: limits.LogSummaryTime}
	return &limitHandler{next, rates, next}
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
	if r.Level >= slog.LevelInfo && ctx.Value(completeKey{}) == nil && !h.allow(short.PC, short.Level, short.Message) {
		return nil
	}
	r.Attrs(func(a slog.Attr) bool {
		short.AddAttrs(truncateAttr(a))
		return true
	})
	return h.next.Handle(ctx, short)
}

// allow reports whether the statement at pc may write a line. Otherwise it counts the line for a summary.
func (h *limitHandler) allow(pc uintptr, level slog.Level, message string) bool {
	return h.rates.Allow(pc, 1, func(_ uintptr, lines uint64) {
		r := slog.NewRecord(time.Now(), level, "Similar log lines were suppressed", 0)
		r.AddAttrs(slog.Uint64("lines", lines), slog.String("first", truncate(message, limits.LogValue)))
		_ = h.out.Handle(context.Background(), r) // there is nowhere to report a failed log write
	})
}

func (h *limitHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &limitHandler{h.next.WithAttrs(truncateAttrs(attrs)), h.rates, h.out}
}

func (h *limitHandler) WithGroup(name string) slog.Handler {
	return &limitHandler{h.next.WithGroup(name), h.rates, h.out}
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
