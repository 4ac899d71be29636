package migrate

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// bridge logs in as the bridge of another broker.
func (s *testBroker) bridge(client string) {
	s.t.Helper()
	conn, err := s.connect(testContext(s.t), peer.Options{Login: wire.ConnectionInfo{ClientID: client},
		Broker: &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: "hub"}, BrokerName: "hub", NetworkConnection: true}})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(conn.disconnect)
}

func TestRollbackWaitsForTheSubscriptionOfABridge(t *testing.T) {
	t.Parallel()
	const client, name = "NC_hub_inbound_old", "NC-DS_old_t.>"
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "old"})
	o := Options{From: from.Broker, To: to.asActiveMQ("old")}
	from.pending(client, name, "t.>")
	from.send(text(topic("t.b"), "forwarded"))
	from.pending(client, name, "t.>")
	from.send(scheduledOrder(topic("t.a")))
	if left := move(t, o).Left; len(left) != 2 || len(from.jobs()) != 1 {
		t.Fatalf("left %v, want the subscription and the job", left)
	}
	to.pending(client, name, "t.>")
	to.bridge(client)
	if left := move(t, o).Left; len(left) > 0 || len(to.jobs()) != 1 {
		t.Errorf("with a successor: left %v", left)
	}
	if state, err := to.client("").readAdvisories(testContext(t)); err != nil || !state.destinations[*topic("t.a")] || !state.destinations[*topic("t.b")] {
		t.Errorf("the topics of the bridge were not created: %v", err)
	}
}

func TestIncomingBridgeKeepsARollbackIncomplete(t *testing.T) {
	t.Parallel()
	for client, want := range map[string]int{"NC_hub_outbound": 1, "NC_hub_inbound_duplex_old": 1, "NC_hub_inbound_old": 0} {
		from, to, o := startBrokers(t)
		o.To = to.asActiveMQ("old")
		from.bridge(client)
		from.client("billing_outbound")
		if left := move(t, o).Left; len(left) != want {
			t.Errorf("%s: left %v", client, left)
		}
		o.Takes = func(d string) bool { return d == "queue://q" }
		if left := move(t, o).Left; len(left) > 0 {
			t.Errorf("%s: a partial move has left %v", client, left)
		}
	}
}

func TestSuccessorOfABridgeMayHaveAList(t *testing.T) {
	t.Parallel()
	const client = "NC_hub_inbound_old"
	for name, stay := range map[string]int{"t.b": 0, "t.b,topic://t.a": 0, "t.b,topic://t.c": 1} {
		from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "old"})
		from.pending(client, "NC-DS_old_1", name)
		from.send(scheduledOrder(topic("t.b")))
		to.pending(client, "NC-DS_old_2", "t.a,topic://t.b")
		to.bridge(client)
		if left := move(t, Options{From: from.Broker, To: to.asActiveMQ("old")}).Left; len(from.jobs()) != stay {
			t.Errorf("%s: want %d jobs to stay; left %v", name, stay, left)
		}
	}
}

func TestSalvageRefusesTheBacklogOfABridgeToTheTarget(t *testing.T) {
	for name, refused := range map[string]bool{"a": false, "b": true} {
		to := start(t, master.Config{Name: name})
		backlog := &content.Backlog{Client: "n_b_inbound_a", Name: bridgePrefix + "a_t", Topic: "t", Messages: []content.Ref{{}}}
		old := &content.Store{Format: "Quorate", Reader: listStore{text(topic("t"), "0")}, Backlogs: []*content.Backlog{backlog}}
		all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{old}})
		if err != nil || all[0].Complete() == refused {
			t.Errorf("into %s: %+v, %v", name, all, err)
		}
	}
}
