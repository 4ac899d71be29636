package policy

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/message"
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
		var ps Set
		for _, pattern := range strings.Fields(fields[0]) {
			ps.Entries = append(ps.Entries, Entry{Kind: message.Queue, Pattern: pattern})
			ps.Redelivery = append(ps.Redelivery, Redelivery{Kind: message.Queue, Pattern: pattern})
		}
		for i := range 20 { // enough for an index
			ps.Entries = append(ps.Entries, Entry{Kind: message.Queue, Pattern: fmt.Sprint("other.", i)})
			ps.Redelivery = append(ps.Redelivery, Redelivery{Kind: message.Queue, Pattern: fmt.Sprint("other.", i)})
		}
		for range 2 { // the order of the entries does not matter
			ps := ps.Indexed()
			if got := ps.EntryFor(queueNamed(fields[1])).Pattern; got != fields[2] {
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
		var ps Set
		for _, pattern := range strings.Fields(c.patterns) {
			ps.Entries = append(ps.Entries, Entry{Kind: message.Queue, Pattern: pattern})
		}
		if got := ps.EntryFor(queueNamed(c.name)).Pattern; got != c.holds {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// Exactly one policy entry applies to a destination. Set.Redelivery and Set.Drop then
// override parts of that entry.
func TestPoliciesFor(t *testing.T) {
	prefetch := func(n int) Policy { return changed(func(p *Policy) { p.QueuePrefetch = n }) }
	ps := Set{
		Default: &Entry{Policy: prefetch(1)},
		Entries: []Entry{
			{Kind: message.Queue, Pattern: ">", Policy: changed(func(p *Policy) { p.QueuePrefetch, p.MaxRedeliveries = 2, 9 })},
			{Kind: message.Queue, Pattern: "a.*", Policy: prefetch(3)},
			{Kind: message.Queue, Pattern: "a.>", Policy: prefetch(4)},
			{Kind: message.Queue, Pattern: "a.b", Policy: prefetch(5)},
			{Kind: message.Queue, Pattern: "a.b", Policy: prefetch(6)},
			{Kind: message.TempQueue, Pattern: ">", Policy: prefetch(7)},
		},
		DefaultRedelivery: &Redelivery{Max: 1, Delay: time.Second, BackOff: 2},
		Redelivery:        []Redelivery{{Kind: message.Queue, Pattern: "a.>", Max: 3, BackOff: 1}},
		Drop:              Drop{TempQueues: true, Only: []*regexp.Regexp{regexp.MustCompile("^(?:a.c)$")}},
	}
	for _, c := range []struct {
		kind     message.Kind
		name     string
		prefetch int
		max      int
		dead     DeadLetterKind
	}{
		{message.Queue, "x", 2, 1, DeadLetterShared},
		{message.Queue, "a.x", 3, 3, DeadLetterShared},
		{message.Queue, "a.x.y", 4, 3, DeadLetterShared},
		{message.Queue, "a.b", 6, 3, DeadLetterShared},
		{message.Queue, "a.c", 3, 3, DeadLetterDiscard},
		{message.TempQueue, "t", 7, 1, DeadLetterDiscard},
		{message.Topic, "a.b", 1, 1, DeadLetterShared},
		{message.TempTopic, "t", 1, 1, DeadLetterShared},
	} {
		p := ps.For(message.Destination{Kind: c.kind, Name: c.name})
		if p.QueuePrefetch != c.prefetch || p.MaxRedeliveries != c.max || p.DeadLetter.Kind != c.dead {
			t.Errorf("%v %s: prefetch %d, redeliveries %d, dead letters %s; want %+v", c.kind, c.name, p.QueuePrefetch, p.MaxRedeliveries, p.DeadLetter.Kind, c)
		}
	}
}

func queueNamed(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

func changed(change func(p *Policy)) Policy {
	p := Default()
	change(&p)
	return p
}
