package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func pathOf(names ...string) (path []*wire.BrokerID) {
	for _, n := range names {
		path = append(path, &wire.BrokerID{Value: n})
	}
	return path
}

// A bridge receives only messages that are within the hop limit and have not visited the remote
// broker.
func TestBridgeFilter(t *testing.T) {
	for _, c := range []struct {
		path []*wire.BrokerID
		ttl  int32
		want bool
	}{
		{nil, 1, true}, {pathOf("a"), 1, false}, {nil, 0, false}, {nil, 2, true}, {pathOf("a"), 2, true}, {pathOf("a", "c"), 2, false},
		{pathOf("b_1"), 2, false}, {pathOf("bx1"), 2, true}, {pathOf("a", "b_1"), 3, false}, {pathOf("b_1", "a"), 3, false}, {pathOf("c", "b_1", "a"), -1, false},
		{pathOf("b_12"), 3, true}, {pathOf("c", "ab_1"), 3, true}, {pathOf("a", "c", "d", "e"), -1, true},
		{pathOf("north b_1"), 3, true}, {pathOf("north b_1", "a"), 3, true},
	} {
		text := bridgeSelector(&wire.NetworkBridgeFilter{NetworkBrokerID: &wire.BrokerID{Value: "b_1"}, MessageTTL: c.ttl})
		s, err := selector.Parse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got := s.Match(func(string) any {
			if c.path == nil {
				return nil
			}
			return formatPath(c.path)
		})
		if got != c.want {
			t.Errorf("path %s with hop limit %d: selector returned %v\n%s", formatPath(c.path), c.ttl, got, text)
		}
	}
}

// A message keeps its broker path, and the advisory for a network consumer includes the consumer's
// broker path.
func TestBrokerPath(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "p")
		listener := &wire.ConsumerID{ConnectionID: "p", SessionID: 1, Value: 9}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: listener, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory.Consumer.Queue.q"}, PrefetchSize: 10})
		m := p.message("q", "1")
		m.BrokerPath = pathOf("a", "b")
		p.mustSucceed(m)
		c := login(t, address, "c")
		c.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10,
			BrokerPath: pathOf("x"), Selector: "JMSActiveMQBrokerPath = '[a, b]'"})
		got := c.receive("1")[0].Message
		if formatPath(got.BrokerPath) != "[a, b]" || got.Properties != nil {
			t.Errorf("the message has broker path %s and properties %q", formatPath(got.BrokerPath), got.Properties)
		}
		if info, ok := p.next().Message.DataStructure.(*wire.ConsumerInfo); !ok || formatPath(info.BrokerPath) != "[x]" || !info.NetworkSubscription {
			t.Errorf("unexpected advisory structure %+v", info)
		}
	})
}

func TestConsumerSelector(t *testing.T) {
	hop := func(text string, ttl int32) string {
		return andSelectors(text, bridgeSelector(&wire.NetworkBridgeFilter{NetworkBrokerID: &wire.BrokerID{Value: "b"}, MessageTTL: ttl}))
	}
	for _, own := range []string{"", "x = 1", "(x = 1) AND (y = 2)", "convert_string_expressions:x = 1", "(x = 1) AND (" + brokerPath + " IS NULL)"} {
		info := &wire.ConsumerInfo{Selector: own}
		for _, ttl := range []int32{2, 1, -1, 3} {
			info.BrokerPath = append(info.BrokerPath, &wire.BrokerID{})
			if got := consumerSelector(info); got != own {
				t.Errorf("%d brokers: got %q, want %q", len(info.BrokerPath), got, own)
			}
			info.Selector = hop(info.Selector, ttl)
		}
	}
	closed := hop(hop("x = 1", 2), 0)
	if got := consumerSelector(&wire.ConsumerInfo{Selector: closed, BrokerPath: pathOf("a", "b", "c")}); got != closed {
		t.Errorf("a route that forwards nothing selects %q", got)
	}
}

func TestHopFilterKeepsTheMeaningOfASelector(t *testing.T) {
	filter := bridgeSelector(&wire.NetworkBridgeFilter{NetworkBrokerID: &wire.BrokerID{Value: "b"}, MessageTTL: 3})
	for own, want := range map[string]bool{
		" ": true, "-- x": true, "/* x */": true, "convert_string_expressions:": true, "TRUE -- x": true, "FALSE -- x": false,
		brokerPath + " NOT LIKE '%z%'": true, brokerPath + " LIKE '%z%'": false,
	} {
		s, err := selector.Parse(andSelectors(andSelectors(own, filter), filter))
		for _, path := range []any{nil, "[a]", "[b]"} {
			if got := s.Match(func(string) any { return path }); err != nil || got != (want && path != "[b]") {
				t.Errorf("%q with the path %v: %v, %v", own, path, got, err)
			}
		}
	}
	if s, err := selector.Parse(andSelectors("TRUE) OR (TRUE", filter)); err == nil {
		t.Errorf("an invalid selector became %s", s)
	}
}
