package selector

import (
	"fmt"
	"strings"
	"testing"
)

func correlationID(i int) string { return fmt.Sprintf("Camel-0123456789ABCDE-%016X", i) }

// replySelector returns Camel's selector for n open requests.
func replySelector(n int) string {
	terms := make([]string, n)
	for i := range terms {
		terms[i] = "JMSCorrelationID='" + correlationID(i) + "'"
	}
	return strings.Join(terms, " OR ")
}

func TestReplySelectorReadsTheMessageOnce(t *testing.T) {
	const open = 15_000
	text := replySelector(open)
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if s.Size() > len(text)*3/2 {
		t.Errorf("%d bytes of text take %d bytes", len(text), s.Size())
	}
	for i, want := range map[int]bool{0: true, open - 1: true, open: false} {
		reads := 0
		if got := s.Match(func(string) any { reads++; return correlationID(i) }); got != want || reads != 1 {
			t.Errorf("reply %d: got %v after %d reads", i, got, reads)
		}
	}
}

// A term FALSE between two alternatives keeps them apart, and changes no result.
func TestJoinedAlternativesKeepTheirMeaning(t *testing.T) {
	const terms = "(a = 'x' OR a = '5' OR (a = 'true' OR a = '1.5') OR a = 'c' OR b = 'y' OR a = 7)"
	for _, prefix := range []string{"", "NOT ", convertPrefix, convertPrefix + "NOT "} {
		for _, a := range []any{nil, "x", "c", "y", "5", "7", int32(5), int64(6), 1.5, true, false, []byte("x")} {
			message := map[string]any{"a": a, "b": "z"}
			joined, apart := prefix+terms, prefix+strings.ReplaceAll(terms, " OR ", " OR FALSE OR ")
			if got, want := matches(t, joined, message), matches(t, apart, message); got != want {
				t.Errorf("%s for %#v: got %v, want %v", joined, a, got, want)
			}
		}
	}
}

func BenchmarkParseReplySelector(b *testing.B) {
	text := replySelector(5000)
	for b.Loop() {
		if _, err := Parse(text); err != nil {
			b.Fatal(err)
		}
	}
}
