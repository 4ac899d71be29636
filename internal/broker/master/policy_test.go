package master

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// The redelivery and discarding plug-ins apply even without a policyEntry.
func TestPluginsWithoutEntries(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies = policy.Set{
			Redelivery: []policy.Redelivery{{Kind: message.Queue, Pattern: "again.>", Max: 1, Delay: time.Millisecond, BackOff: 1}},
			Drop:       policy.Drop{Only: []*regexp.Regexp{regexp.MustCompile("^dropped$")}},
		}
	})
	a := r.connect("a")
	for _, name := range []string{"again.q", "dropped", "other"} {
		d := queueNamed(name)
		a.send(persistent(d, name), nil)
		a.subscribe(broker.Spec{Destination: d})
		reject(a.expect(name)[0], nil)
		if name == "again.q" {
			if got := a.expect(name)[0]; got.Count != 1 {
				t.Errorf("%s was redelivered with count %d", name, got.Count)
			}
		}
	}
	a.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	a.expect("other")
	a.nothing(r)
}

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

func TestListHasOnlyTheStampsOfAllParts(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Entries = []policy.Entry{{Pattern: "a.>", Policy: policy.Default(), Interceptor: policy.Interceptor{Stamps: []policy.Stamp{{On: true, ZeroTTL: time.Hour}}}}}
	})
	for list, expires := range map[string]bool{"a.1,a.2": true, "a.1,b": false} {
		m := persistent(queueNamed(list), "1")
		m.Timestamp = 1
		r.connect("").send(m, nil)
		if got := r.take(queueNamed("a.1")); got.Expiration != 0 != expires {
			t.Errorf("a message to %s has the expiration %d", list, got.Expiration)
		}
	}
}
