package bridge

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// ActiveMQ would close the connection at each resend of these messages, and so stop the whole bridge.
func TestNamesThatActiveMQCannotDecode(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to = f.from
	for _, name := range []string{"t?level=100%", " ", "t,queue://"} {
		bad := &wire.Destination{Kind: wire.TypeTopic, Name: name}
		about := &wire.DestinationInfo{Destination: bad}
		m := f.outgoing(&wire.MessageDispatch{Destination: bad, Message: &wire.Message{ReplyTo: bad, OriginalDestination: bad, DataStructure: about}})
		undecodable := m.Destination.Undecodable() || m.OriginalDestination.Undecodable() || about.Destination.Undecodable()
		if undecodable || m.ReplyTo != nil {
			t.Errorf("a message mentions %q: %+v", name, m)
		}
	}
}

// The bridge would read the temporary queue ID:ann:1 for another user, and then delete it.
func TestNamesThatActiveMQMisreads(t *testing.T) {
	for name, want := range map[string]int{"ID:ann:1?x=1": 0, "ID:ann:1 ": 0, "ID:bob:1": 1} {
		f := fakeActiveMQ(t, func(wire.Data) {})
		f.terms.ConsumerTTL, f.terms.Temporary, f.remote = 1, true, f.from
		f.inward, f.near.dedups = true, &dedupRegistry{byDirection: map[direction]*dedup{}}
		f.from.Broker().BrokerID = &wire.BrokerID{Value: "far"}
		f.join(f.from, "", "", mark{})
		d := &wire.Destination{Kind: wire.TypeTempQueue, Name: name}
		f.mu.Lock()
		f.mirrorTemp(&wire.DestinationInfo{Destination: d})
		f.mu.demands.foreignTarget = false // the consumer is at Quorate
		f.mu.demands.add(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{}, Destination: d})
		if temps, demands := len(f.mu.temps), len(f.mu.demands.byName); temps != want || demands != want {
			t.Errorf("%q has %d mirrors and %d subscriptions, want %d", name, temps, demands, want)
		}
		f.mu.Unlock()
	}
}

// The permissions *.*.pub and b.* allow some of these names, but not those that ActiveMQ would read.
func TestActiveMQReadsNoOtherName(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to = f.from
	for name, want := range map[string]string{
		"a.secret?.pub": "a.secret%3F.pub", "b.>?x": "b.>%3Fx", "b.> ": "b.>%20", "b.m?x,b": "b.m%3Fx,b", "b.x\t\n": "b.x\t%0A",
		" ActiveMQ.Scheduler.Management": "%20ActiveMQ.Scheduler.Management",
		"b.>":                            "b.>", "b.two words": "b.two words", "a, b,queue://c": "a,%20b,topic://queue://c",
	} {
		in := &wire.MessageDispatch{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name}, Message: &wire.Message{}}
		if got := f.outgoing(in).Destination.Name; got != want {
			t.Errorf("%q is sent as %q, want %q", name, got, want)
		}
	}
}

// ActiveMQ lets its client create a temporary queue that the bridge has mirrored, and both would then share its messages.
func TestTemporaryNameOfAnActiveMQClient(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	far.asActiveMQ()
	login := func(id string) *peer.Peer {
		p, err := peer.Open(far.ctx(), far.dial(), peer.Options{Login: wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}
	early := login("ID:early:1")
	near.connect(far, duplex)
	user, _ := near.listen()
	for i, name := range []string{"ID:early:1:1", "ID:late:1:1", "ID:own:1:1"} {
		d := &wire.Destination{Kind: wire.TypeTempQueue, Name: name}
		for _, cmd := range []wire.Command{&wire.DestinationInfo{ConnectionID: user.ID(), Destination: d}, &wire.ConsumerInfo{ConsumerID: user.Consumer(int64(i)), Destination: d}} {
			if err := user.Ask(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
	}
	far.awaitConsumers("temp-queue://ID:late:1:1", 1)
	far.awaitConsumers("temp-queue://ID:own:1:1", 1)
	login("ID:late:1")
	far.awaitConsumers("temp-queue://ID:late:1:1", 0)
	far.awaitConsumers("temp-queue://ID:early:1:1", 0)
	early.Close() // as if a failover: client had moved to near
	far.awaitConsumers("temp-queue://ID:early:1:1", 1)
}

// A static inclusion can forward the connection advisories of near, which then return to the bridge.
func TestForwardedConnectionAdvisory(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	about := &wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "ID:ann:1"}}
	f.onConnection(&wire.MessageDispatch{Message: &wire.Message{BrokerPath: []*wire.BrokerID{{Value: "near"}}, DataStructure: about}})
	if f.belongsToSource(&wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:ann:1:1"}) {
		t.Error("a client of near gets no replies from ActiveMQ")
	}
}

// Only a deletion that ActiveMQ must still get may wait for the end of its client's connection.
func TestDeletedTemporaryNameIsForgotten(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.terms.ConsumerTTL, f.toID = 1, &wire.BrokerID{Value: "near"}
	apply := func(name string, operation byte) {
		f.applyAdvisory(&wire.DestinationInfo{Destination: &wire.Destination{Kind: wire.TypeTempQueue, Name: name}, OperationType: operation})
	}
	apply("ID:ann:1:mirrored", wire.AddDestination)
	f.mu.connections["ID:ann:1"] = true
	apply("ID:ann:1:later", wire.AddDestination)
	apply("ID:ann:1:later", wire.RemoveDestination)
	apply("ID:ann:1:mirrored", wire.RemoveDestination)
	if len(f.mu.temps) != 1 || len(f.mu.deletedTemps) != 1 {
		t.Errorf("the flow keeps %v, want only the mirrored queue", f.mu.deletedTemps)
	}
}

func TestNameInAnotherEncodingLogsAWarning(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	var log strings.Builder
	near.network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
	far.consume(far.client(), client.Spec{Destination: "/queue/caf\xe9"})
	near.connect(far)
	near.awaitConsumers("queue://caf\uFFFD", 1)
	near.network.Stop()
	if !strings.Contains(log.String(), "a bridge carries only names in UTF-8") {
		t.Errorf("the log has no warning:\n%s", &log)
	}
}
