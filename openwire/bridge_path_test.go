package openwire

import (
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
	"github.com/quorate/quorate/selector"
)

func through(names ...string) (path []*wire.BrokerID) {
	for _, n := range names {
		path = append(path, &wire.BrokerID{Value: n})
	}
	return path
}

// A bridge gets what has not come too far, and has not been at its other end.
func TestBridgeFilter(t *testing.T) {
	for _, c := range []struct {
		path []*wire.BrokerID
		ttl  int32
		want bool
	}{
		{nil, 1, true}, {through("a"), 1, false}, {nil, 0, false}, {nil, 2, true}, {through("a"), 2, true}, {through("a", "c"), 2, false},
		{through("b_1"), 2, false}, {through("bx1"), 2, true}, {through("a", "b_1"), 3, false}, {through("b_1", "a"), 3, false}, {through("c", "b_1", "a"), -1, false},
		{through("b_12"), 3, true}, {through("c", "ab_1"), 3, true}, {through("a", "c", "d", "e"), -1, true},
	} {
		text := forwards(&wire.NetworkBridgeFilter{NetworkBrokerID: &wire.BrokerID{Value: "b_1"}, MessageTTL: c.ttl})
		s, err := selector.Parse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got := s.Match(func(string) any {
			if c.path == nil {
				return nil
			}
			return pathText(c.path)
		})
		if got != c.want {
			t.Errorf("through %s with a limit of %d: %v\n%s", pathText(c.path), c.ttl, got, text)
		}
	}
}

// The way of a message stays with it, and with a consumer that stands for others in advisories.
func TestBrokerPath(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	p := login(t, address, "p")
	listener := &wire.ConsumerID{ConnectionID: "p", SessionID: 1, Value: 9}
	p.ask(&wire.ConsumerInfo{ConsumerID: listener, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory.Consumer.Queue.q"}, PrefetchSize: 10})
	m := p.message("q", "1")
	m.BrokerPath = through("a", "b")
	p.ask(m)
	c := login(t, address, "c")
	c.ask(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10,
		BrokerPath: through("x"), Selector: "JMSActiveMQBrokerPath = '[a, b]'"})
	got := c.receive("1")[0].Message
	if pathText(got.BrokerPath) != "[a, b]" || got.Properties != nil {
		t.Errorf("the message came through %s, with properties %q", pathText(got.BrokerPath), got.Properties)
	}
	if info, ok := p.next().Message.DataStructure.(*wire.ConsumerInfo); !ok || pathText(info.BrokerPath) != "[x]" || !info.NetworkSubscription {
		t.Errorf("the advisory says %+v", info)
	}
}
