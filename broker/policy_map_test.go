package broker

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/message"
)

// TestMatchingEntry compares the choice of policy and redelivery entries with ActiveMQ's recorded
// choices.
func TestMatchingEntry(t *testing.T) {
	text, err := os.ReadFile("testdata/policies.txt")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		n++
		fields := strings.Split(line, " | ")
		var ps Policies
		for _, pattern := range strings.Fields(fields[0]) {
			ps.Entries = append(ps.Entries, Entry{Kind: message.Queue, Pattern: pattern})
			ps.Redelivery = append(ps.Redelivery, Redelivery{Kind: message.Queue, Pattern: pattern})
		}
		for range 2 { // the order of the entries does not matter
			if got := ps.entry(queueNamed(fields[1])).Pattern; got != fields[2] {
				t.Errorf("%s: got %s", line, got)
			}
			if got := ps.redelivery(queueNamed(fields[1])).Pattern; got != fields[2] {
				t.Errorf("%s: the redelivery is %s", line, got)
			}
			slices.Reverse(ps.Entries)
			slices.Reverse(ps.Redelivery)
		}
	}
	if n == 0 {
		t.Error("testdata/policies.txt has no cases")
	}
}

// TestEntriesThatAreEqual covers the patterns between which ActiveMQ's choice of a policy entry is
// not deterministic.
func TestEntriesThatAreEqual(t *testing.T) {
	for _, c := range []struct{ patterns, name, holds string }{
		{"a.* a.>", "a.b", "a.*"}, {"a.> a.*", "a.b", "a.*"}, {"*.* a.>", "a.b", "a.>"}, {"*.> a.>", "a.b", "a.>"},
	} {
		var ps Policies
		for _, pattern := range strings.Fields(c.patterns) {
			ps.Entries = append(ps.Entries, Entry{Kind: message.Queue, Pattern: pattern})
		}
		if got := ps.entry(queueNamed(c.name)).Pattern; got != c.holds {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// The redelivery and discarding plug-ins apply even without a policyEntry.
func TestPluginsWithoutEntries(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies = Policies{
			Redelivery: []Redelivery{{Kind: message.Queue, Pattern: "again.>", Max: 1, Delay: time.Millisecond, BackOff: 1}},
			Drop:       Drop{Only: []*regexp.Regexp{regexp.MustCompile("^dropped$")}},
		}
	})
	a := r.connect("a")
	for _, name := range []string{"again.q", "dropped", "other"} {
		d := queueNamed(name)
		a.send(persistent(d, name), nil)
		s := a.subscribe(Spec{Destination: d})
		s.Reject(a.expect(name)[0], nil)
		if name == "again.q" {
			if got := a.expect(name)[0]; got.Count != 1 {
				t.Errorf("%s was redelivered with count %d", name, got.Count)
			}
		}
	}
	a.subscribe(Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	a.expect("other")
	a.nothing(r)
}
