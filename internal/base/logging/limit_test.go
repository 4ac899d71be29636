package logging

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/limits"
)

func TestLongTextIsTruncated(t *testing.T) {
	long := "start" + strings.Repeat("€", 20_000) + "cause"
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		log := slog.New(New(&out, format, slog.LevelDebug)).With("client", long)
		log.Debug(long, "topic", long, "error", errors.New(long), slog.Group("will", "topic", long), "number", 7)
		line := out.String()
		if most := limits.LogMessage + 4*limits.LogValue + 400; len(line) > most {
			t.Errorf("%s: the line has %d bytes, want at most %d", format, len(line), most)
		}
		for _, part := range []string{"start€", "€cause", "bytes omitted]€"} {
			if n := strings.Count(line, part); n != 5 {
				t.Errorf("%s: %q occurs %d times, want 5", format, part, n)
			}
		}
		if !utf8.ValidString(line) || strings.Contains(line, `\x`) || strings.Contains(line, `\ufffd`) {
			t.Errorf("%s: a character was split", format)
		}
	}
}

func TestRateOfEachStatementIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(New(&out, "text", slog.LevelDebug))
		flood := func(n int) {
			for i := range n {
				log.With("connection", i).Warn(fmt.Sprintf("refused %d", i))
			}
		}
		expect := func(text string, want int) {
			t.Helper()
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%q occurs %d times, want %d", text, got, want)
			}
		}
		for range 2 { // the token bucket refills between the rounds
			out.Reset()
			flood(limits.LogBurst + 5000)
			log.Warn("another statement")
			for range 1000 {
				Promoted.Log(log)
				log.Debug("detail")
			}
			<-time.After((limits.LogBurst + 1) * limits.LogLineEvery) // the summary takes a token too
			synctest.Wait()
			expect("| refused ", limits.LogBurst)
			expect("another statement", 1)
			expect("Promoted to master", 1000)
			expect("detail", 1000)
			expect(`WARN  | Similar log lines were suppressed lines=5000 first="refused 200"`, 1)
		}
	})
}
