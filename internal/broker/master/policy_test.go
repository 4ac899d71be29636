package master

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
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

func changedPolicy(change func(p *Policy)) Policy {
	p := DefaultPolicy()
	change(&p)
	return p
}

// Exactly one policy entry applies to a destination. Policies.Redelivery and Policies.Drop then
// override parts of that entry.
func TestPoliciesFor(t *testing.T) {
	prefetch := func(n int) Policy { return changedPolicy(func(p *Policy) { p.QueuePrefetch = n }) }
	ps := Policies{
		Default: &Entry{Policy: prefetch(1)},
		Entries: []Entry{
			{Kind: message.Queue, Pattern: ">", Policy: changedPolicy(func(p *Policy) { p.QueuePrefetch, p.MaxRedeliveries = 2, 9 })},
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

// Explain reports the origin of each value, including values that a Redelivery overrides.
func TestExplainPolicy(t *testing.T) {
	ps := Policies{
		Entries: []Entry{
			{Kind: message.Queue, Pattern: ">", Policy: DefaultPolicy(), At: "f:1"},
			{Kind: message.Queue, Pattern: "q", At: "f:2", Policy: changedPolicy(func(p *Policy) { p.QueuePrefetch, p.MaxRedeliveries = 5, 2 }),
				Said: map[string]string{"queuePrefetch": "f:3", "maximumRedeliveries": "f:4"}},
		},
		Redelivery:   []Redelivery{{Kind: message.Queue, Pattern: "q", Max: 7, MaxDelay: 90 * time.Minute, BackOff: 1, At: "f:5", Said: map[string]string{"maximumRedeliveryDelay": "f:6"}}},
		Drop:         Drop{All: true, Said: "f:7"},
		DropExceeded: "f:8", DropUnmatched: "f:9",
	}
	x := ps.Explain(queueNamed("q"))
	if x.Entry != (Held{"q", "f:2"}) || x.Redelivery != (Held{"q", "f:5"}) || !slices.Equal(x.Others, []Held{{">", "f:1"}}) {
		t.Errorf("got %+v", x)
	}
	want := map[string]string{
		"queuePrefetch":          "5 (1000) f:3",
		"maximumRedeliveries":    "7 (6) ",
		"maximumRedeliveryDelay": "1h30m (0) f:6",
		"deadLetterStrategy":     "discarding (shared) f:7",
		"processFailed":          "false (true) f:8",
		"expireMessagesPeriod":   "30s (30s) ",
	}
	for _, s := range x.Settings {
		if w, ok := want[s.Name]; ok && w != s.Value+" ("+s.Default+") "+s.From {
			t.Errorf("%s: got %+v, want %s", s.Name, s, w)
		}
		delete(want, s.Name)
	}
	if len(want) > 0 {
		t.Errorf("missing settings: %v", want)
	}
	for _, s := range ps.Explain(message.Destination{Kind: message.Topic, Name: "t"}).Settings {
		if s.Name == "processFailed" && s.From != "f:9" {
			t.Errorf("without a redelivery: %+v", s)
		}
	}
}

// TestExplainRoutes compares the explained routes with the configuration.
func TestExplainRoutes(t *testing.T) {
	topic := func(name string) message.Destination { return message.Destination{Kind: message.Topic, Name: name} }
	v := Virtual{
		Topics: []VirtualTopic{
			{Name: "VirtualTopic.>", Prefix: "Consumer.*."},
			{Name: "aware.*", Prefix: "C.*.", Postfix: ".q", SelectorAware: true, Said: "f:1"},
		},
		Composites: []Composite{
			{Destination: queueNamed("in.>"), ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("out"), Selector: "a = 1"}, {Destination: topic("seen")}}, Said: "f:2"},
			{Destination: topic("t"), ForwardOnly: true, Unmatched: true, Forward: []Forward{{Destination: queueNamed("out")}}, Said: "f:3"},
		},
		Mirror: &Mirror{Prefix: "M.", Said: "f:4"},
	}
	for d, want := range map[message.Destination][]string{
		topic("other"):                       nil,
		{Kind: message.TempQueue, Name: "t"}: nil,
		topic("VirtualTopic.a"):              {"copied to queue://Consumer.*.VirtualTopic.a"},
		topic("aware.x"):                     {"copied to queue://C.*.aware.x.q if a consumer of the queue selects it f:1"},
		queueNamed("Consumer.A.VirtualTopic.a"): {
			"copied to topic://M.Consumer.A.VirtualTopic.a f:4", "gets copies from topic://VirtualTopic.a"},
		queueNamed("C.A.aware.x.q"): {
			"copied to topic://M.C.A.aware.x.q f:4", "gets copies from topic://aware.x if a consumer of the queue selects it f:1"},
		queueNamed("C.A.aware.x.y"): {"copied to topic://M.C.A.aware.x.y f:4"},
		queueNamed("in.1"): {
			"forwarded to queue://out if a = 1 f:2", "forwarded to topic://seen f:2", "copied to topic://M.in.1 f:4", "keeps nothing f:2"},
		queueNamed("out"): {
			"copied to topic://M.out f:4", "gets what is sent to queue://in.> if a = 1 f:2", "gets what is sent to topic://t f:3"},
		topic("t"):    {"forwarded to queue://out f:3", "keeps what no filter takes f:3"},
		topic("M.in"): {"gets copies from queue://in f:4"},
	} {
		var got []string
		for _, w := range v.Explain(d) {
			text := w.Verb + " " + w.Other
			if w.When != "" {
				text += " if " + w.When
			}
			got = append(got, strings.TrimSpace(text+" "+w.From))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v\ngot  %q\nwant %q", d, got, want)
		}
	}
}

func TestListHasOnlyTheStampsOfAllParts(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Entries = []Entry{{Pattern: "a.>", Policy: DefaultPolicy(), Interceptor: Interceptor{Stamps: []Stamp{{On: true, ZeroTTL: time.Hour}}}}}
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
