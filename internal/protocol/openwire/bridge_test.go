package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// bridge connects like an ActiveMQ broker that forwards messages.
func bridge(t *testing.T, address, id string) *peer {
	t.Helper()
	p := dial(t, address, wire.Options{})
	p.id = id
	p.write(&wire.BrokerInfo{BrokerName: "amq", BrokerID: &wire.BrokerID{Value: "ID:amq"}, NetworkConnection: true, NetworkProperties: "name=NC"})
	p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}, ClientID: "NC_amq_outbound"})
	return p
}

// A bridge forwards the messages of many producers through a single producer. A message that it
// resends after a lost connection is stored only once in each queue.
func TestBridgeSendsAgain(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{Steal: true})
		forward := func(p *peer, queue string, number int64, text string) {
			t.Helper()
			m := p.message(queue, text)
			m.MessageID = &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:far-1", SessionID: 1, Value: 1}, ProducerSequenceID: number}
			p.mustSucceed(m)
		}
		p := bridge(t, address, "n1")
		forward(p, "q", 5, "5")
		forward(p, "q", 2, "2") // from another queue on the remote broker
		forward(p, "other", 5, "5")
		resent := bridge(t, address, "n2") // before the broker notices that the first connection is lost
		forward(resent, "q", 5, "5")
		forward(resent, "q", 2, "2")
		forward(resent, "q", 6, "6")
		c := login(t, address, "c")
		c.consume("q", 1, 10)
		c.receive("5", "2", "6")
		c.consume("other", 2, 10)
		c.receive("5")
	})
}

// A message that returns from another broker is not a duplicate of its first arrival.
func TestBridgeReturns(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, c := bridge(t, address, "n1"), login(t, address, "c")
		c.consume("q", 1, 10)
		for _, id := range []*wire.MessageID{
			{ProducerID: &wire.ProducerID{ConnectionID: "ID:far-1", SessionID: 1, Value: 1}, ProducerSequenceID: 5},
			{ProducerID: &wire.ProducerID{}, TextView: "of STOMP"},
		} {
			for _, path := range [][]*wire.BrokerID{pathOf("a"), pathOf("a", "localhost", "a"), pathOf("a", "localhost", "a", "localhost", "a")} {
				for range 2 { // the second send is a resend
					m := p.message("q", formatPath(path))
					m.MessageID, m.BrokerPath = id, path
					p.mustSucceed(m)
				}
				c.receive(formatPath(path))
			}
		}
		p.send("q", "last")
		c.receive("last")
	})
}

// A transaction manager compares the IDs of two connections at any time, also while one of them reconnects.
func TestReconnectingApplicationSeesOneBrokerID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const id = "ID:b-1-2-0:1"
		_, address := serve(t, master.Config{}, Options{BrokerName: "b", ResourceID: id})
		p := agree(t, address, wire.Options{Version: wire.Newest, ProviderName: "ActiveMQ"})
		p.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, ClientID: "c", Manageable: true, FailoverReconnect: true})
		if got := p.expect(wire.TypeBrokerInfo).(*wire.BrokerInfo).BrokerID.Value; got != id {
			t.Errorf("the first ID is %s, want %s", got, id)
		}
		time.Sleep(2 * loginWait)
		for d := p.request(&wire.KeepAliveInfo{}); d.Type() != wire.TypeKeepAliveInfo; d = p.request(&wire.KeepAliveInfo{}) {
			if d.Type() == wire.TypeBrokerInfo {
				t.Fatalf("got another ID: %+v", d)
			}
		}
	})
}

// Bridges must get the ID that stored messages have in their paths.
func TestBrokerIDForEachPeer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const name, id = "b", "ID:b-1-2-0:1"
		_, address := serve(t, master.Config{}, Options{BrokerName: name, ResourceID: id})
		for _, c := range []struct {
			peer, provider string
			maxFrame       int64
			bridge         bool
			first, last    string
		}{
			{".NET", "", 0, false, id, id},
			{"C++", "ActiveMQCPP", 0, false, id, id},
			{"Java", "ActiveMQ", 1 << 20, false, name, id},
			{"ActiveMQ", "ActiveMQ", 1 << 20, true, name, name},
			{"ActiveMQ 5.13", "", 1 << 20, true, name, name},
			{"migrate", "Quorate", 1 << 20, false, name, name},
		} {
			p := dial(t, address, wire.Options{Version: wire.Newest, ProviderName: c.provider, MaxFrameSize: c.maxFrame})
			p.write(&wire.BrokerInfo{NetworkConnection: c.bridge})
			last, again := p.request(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: c.peer}, ClientID: c.peer, Manageable: true}).(*wire.BrokerInfo)
			if !again {
				last = p.broker
			}
			if p.broker.BrokerID.Value != c.first || last.BrokerID.Value != c.last {
				t.Errorf("%s got %v and then %v, want %s and %s", c.peer, p.broker.BrokerID, last.BrokerID, c.first, c.last)
			}
		}
	})
}
