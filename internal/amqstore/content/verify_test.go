package content

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/openwire/wire"
	"github.com/quorate/quorate/selector"
)

type emptyMessages struct{ Reader }

func (emptyMessages) Read(Ref) (*wire.Message, error) { return &wire.Message{}, nil }

// A deleted log file may have had the acknowledgement of the older message.
func TestSkippedMessageBeforeADeletedLog(t *testing.T) {
	older, newer := Ref{Position: 1}, Ref{Position: 3}
	for name, c := range map[string]struct {
		gap                Skipped
		doubtful, unproven bool
		want               []Ref
	}{
		"default":               {want: []Ref{newer}, unproven: true},
		"doubtful":              {doubtful: true, want: []Ref{older, newer}},
		"messages in the gap":   {gap: Skipped{Incomplete: true}, doubtful: true, want: []Ref{older, newer}, unproven: true},
		"later acknowledgement": {gap: Skipped{Incomplete: true, Acknowledged: []Ref{{Position: 2}}}, doubtful: true, want: []Ref{newer}},
	} {
		c.gap.BeforeGap, c.gap.Messages = []Ref{older}, []Ref{newer}
		b := &Backlog{Skipped: []Skipped{c.gap}}
		s := &Store{Reader: emptyMessages{}, Backlogs: []*Backlog{b}}
		if err := s.Verify(t.Context(), true, c.doubtful); err != nil || !slices.Equal(b.Messages, c.want) || len(s.Unproven) > 0 != c.unproven {
			t.Errorf("%s: messages %v, unproven %q, error %v", name, b.Messages, s.Unproven, err)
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

type longProperty struct{ Reader }

func (longProperty) Read(Ref) (*wire.Message, error) {
	p, err := wire.AppendMap(nil, []wire.Property{{Name: "p", Value: strings.Repeat("b", 17_000)}})
	return &wire.Message{Properties: p}, err
}

// ActiveMQ itself acknowledges a message that the selector rejects, so only a certain match proves a consumption.
func TestUncertainMatchProvesNoConsumption(t *testing.T) {
	for text, proven := range map[string]bool{"p LIKE 'b%'": true, "REGEX('^a.*', p)": false, "XPATH '/a'": false} {
		b := &Backlog{Target: Target{Selector: text}, Skipped: []Skipped{{BeforeGap: []Ref{{Position: 1}}, Incomplete: true, Acknowledged: []Ref{{Position: 2}}}}}
		s := &Store{Reader: longProperty{}, Backlogs: []*Backlog{b}}
		if err := s.Verify(t.Context(), true, true); err != nil || (len(b.Messages) == 0) != proven || (len(s.Unproven) == 0) != proven {
			t.Errorf("%s: messages %v, unproven %q, error %v", text, b.Messages, s.Unproven, err)
		}
	}
}

// ActiveMQ 5.15.3 and 6.1.8 deliver such a message, because their quotient is infinite.
func TestRejectedPendingMessageIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		Backlog
		unproven bool
	}{
		"in the index":                  {Backlog{Messages: []Ref{{}}}, true},
		"skipped":                       {Backlog{Skipped: []Skipped{{Messages: []Ref{{}}}}}, true},
		"acknowledgement maybe deleted": {Backlog{Skipped: []Skipped{{BeforeGap: []Ref{{}}}}}, false},
	} {
		c.Selector = "5 / JMSPriority > 1"
		s := &Store{Reader: emptyMessages{}, Backlogs: []*Backlog{&c.Backlog, {}}}
		if err := s.Verify(t.Context(), true, true); err != nil || (len(s.Unproven) == 1) != c.unproven {
			t.Errorf("%s: unproven %q, error %v", name, s.Unproven, err)
		}
	}
}

// ActiveMQ has delivered an acknowledged message, so it had selected it. It applies the selector to a sent message only at the commit.
func TestRejectedMessageOfABranchIsReported(t *testing.T) {
	ops := func() []Operation { return []Operation{{Target: Target{Selector: "5 / JMSPriority > 1"}}} }
	for unproven, b := range []*Branch{{Sends: ops()}, {Acks: ops()}} {
		s := &Store{Reader: emptyMessages{}, Branches: []*Branch{b, {Acks: []Operation{{}}}}}
		if err := s.Verify(t.Context(), true, true); err != nil || len(s.Unproven) != unproven || len(s.Warnings) != 1 {
			t.Errorf("unproven %q, warnings %q, error %v", s.Unproven, s.Warnings, err)
		}
	}
}
