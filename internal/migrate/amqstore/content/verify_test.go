package content

import (
	"slices"
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message/selector"
)

type emptyMessages struct{ Reader }

func (emptyMessages) Read(Ref) (*wire.Message, error) { return &wire.Message{}, nil }

// A deleted log file may have had the acknowledgement of the older message.
func TestSkippedMessageBeforeADeletedLog(t *testing.T) {
	older, newer := Ref{Position: 1}, Ref{Position: 3}
	for name, c := range map[string]struct {
		gap                Skipped
		selector           string
		doubtful, unproven bool
		want               []Ref
	}{
		"default":             {want: []Ref{newer}},
		"selector":            {selector: "JMSPriority = 0", want: []Ref{newer}, unproven: true},
		"doubtful":            {doubtful: true, want: []Ref{older, newer}},
		"messages in the gap": {gap: Skipped{Incomplete: true}, doubtful: true, want: []Ref{older, newer}, unproven: true},
	} {
		c.gap.BeforeGap, c.gap.Messages = []Ref{older}, []Ref{newer}
		b := &Backlog{Selector: c.selector, Skipped: []Skipped{c.gap}}
		s := &Store{Reader: emptyMessages{}, Backlogs: []*Backlog{b}}
		if err := s.Verify(t.Context(), true, c.doubtful); err != nil || !slices.Equal(b.Messages, c.want) || len(s.Unproven) > 0 != c.unproven {
			t.Errorf("%s: messages %v, unproven %q, error %v", name, b.Messages, s.Unproven, err)
		}
		if said := strings.Join(s.Warnings, "\n"); strings.Contains(said, "--doubtful") == c.doubtful {
			t.Errorf("%s: the warnings are %q", name, said)
		}
	}
}

func TestSelectorsSeeAllHeadersOfActiveMQ(t *testing.T) {
	user, _ := wire.AppendMap(nil, []wire.Property{{Name: "JMSXUserID", Value: "ann"}})
	v := verifier{selectors: map[string]*selector.Selector{}}
	for text, m := range map[string]*wire.Message{
		"JMSXUserID = 'ann'":                     {Properties: user},
		"JMSActiveMQBrokerPath NOT LIKE '%hub%'": {},
		"JMSActiveMQBrokerPath = '[a, b]'":       {BrokerPath: []*wire.BrokerID{{Value: "a"}, {Value: "b"}}},
		"JMSXProducerTXID = 'TX:c:1'":            {OriginalTransactionID: &wire.LocalTransactionID{ConnectionID: wire.ConnectionID{Value: "c"}, Value: 1}},
		"JMSActiveMQBrokerOutTime = 0":           {},
		"JMSXGroupFirstForConsumer = FALSE":      {},
	} {
		if !v.matches(text, m) || v.matches("NOT ("+text+")", m) {
			t.Errorf("%s has the wrong result", text)
		}
	}
}

// ActiveMQ evaluates a selector without limits, so these messages are pending there.
func TestSelectorLimitsDropNoMessage(t *testing.T) {
	v := verifier{selectors: map[string]*selector.Selector{}}
	for text, size := range map[string]int{"REGEX('^a.*', p)": 17_000, "REGEX('^[a-z]{1,200}.*', p)": 3_000, "p + p LIKE 'a%'": 9_000, "REPLACE(p, 'a', 'aaaaaaaaaa') LIKE 'a%'": 2_000} {
		matches := func(value string) bool {
			p, _ := wire.AppendMap(nil, []wire.Property{{Name: "p", Value: value}})
			return v.matches(text, &wire.Message{Properties: p})
		}
		if !matches(strings.Repeat("a", size)) || matches("0") {
			t.Errorf("%s: want only the message whose property has %d bytes", text, size)
		}
	}
}

// lists returns, for each list of a Store, a Store that has one message in that list.
func lists(selector string) map[string]*Store {
	t := Target{Selector: selector}
	return map[string]*Store{
		"in the index": {Backlogs: []*Backlog{{Target: t, Messages: []Ref{{}}}}},
		"skipped":      {Backlogs: []*Backlog{{Target: t, Skipped: []Skipped{{Messages: []Ref{{}}}}}}},
		"before a gap": {Backlogs: []*Backlog{{Target: t, Skipped: []Skipped{{BeforeGap: []Ref{{}}}}}}},
		"sent":         {Branches: []*Branch{{Sends: []Operation{{Target: t}}}}},
		"received":     {Branches: []*Branch{{Acks: []Operation{{Target: t}}}}},
	}
}

func TestEachMessageIsKeptOrReported(t *testing.T) {
	for text, want := range map[string]struct{ kept, unproven int }{
		"JMSPriority = 0":     {kept: 1},
		"tenant = 'a'":        {unproven: 1}, // ActiveMQ lists such a message if keepDurableSubsActive is false, and never delivers it
		"5 / JMSPriority > 1": {unproven: 1}, // ActiveMQ 5.15.3 and 6.1.8 deliver it, because their quotient is infinite
	} {
		for name, s := range lists(text) {
			want := want
			if name == "received" { // ActiveMQ has delivered it, and so had selected it
				want.kept, want.unproven = 1, 0
			}
			s.Reader = emptyMessages{}
			if err := s.Verify(t.Context(), true, true); err != nil || s.Messages() != want.kept || len(s.Unproven) != want.unproven {
				t.Errorf("%s, %s: %d messages, unproven %q, error %v", text, name, s.Messages(), s.Unproven, err)
			}
		}
	}
}

type flaggingReader struct{}

func (flaggingReader) Close() {}

func (flaggingReader) Read(r Ref) (*wire.Message, error) {
	return &wire.Message{RedeliveryCounter: r.Redeliveries}, nil
}

func TestFlagDoesNotExcludeARestoredMessage(t *testing.T) {
	v := &verifier{ctx: t.Context(), store: &Store{Reader: flaggingReader{}}, selectors: map[string]*selector.Selector{}}
	if !v.shouldKeep("JMSRedelivered = FALSE", Ref{Redeliveries: 1}, false) {
		t.Error("the message is left out")
	}
}
