package broker

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/store"
)

// A pattern is indexed under a prefix of every name that it matches.
func TestPatternPrefix(t *testing.T) {
	for pattern, want := range map[string]string{">": "", "*": "", "*.b": "", "a.>": "a", "a.*.c": "a", "a.b.>": "a.b", "a..*": "a.", "a>.*": "a>"} {
		if got := wildcard.Prefix(pattern); got != want {
			t.Errorf("%q begins with %q, want %q", pattern, got, want)
		}
	}
	r := newRig(t, nil)
	for _, topic := range []string{">", "*.b", "a.*", "a.>", "a.b.>", "b.>", "a.b", "x,a.b", "ab.>"} {
		if err := r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topic, Topic: topic}); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, b := range r.b.current().registry.durablesOf("a.b") {
		got = append(got, b.durable.Topic)
	}
	slices.Sort(got)
	if want := []string{"*.b", ">", "a.*", "a.>", "a.b", "a.b,x", "a.b.>"}; !slices.Equal(got, want) {
		t.Errorf("%q match, want %q", got, want)
	}
}
