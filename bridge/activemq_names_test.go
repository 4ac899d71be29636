package bridge

import (
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

// ActiveMQ would close the connection at each resend of these messages, and so stop the whole bridge.
func TestNamesThatActiveMQCannotDecode(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to, f.toID = f.from, &wire.BrokerID{Value: "far"}
	good := &wire.Destination{Kind: wire.TypeTopic, Name: "t?100%"}
	for _, name := range []string{"t?level=100%", " ", "t,queue://"} {
		bad := &wire.Destination{Kind: wire.TypeTopic, Name: name}
		about := &wire.DestinationInfo{Destination: bad}
		m, p := &wire.Message{MessageID: &wire.MessageID{}, ReplyTo: bad, OriginalDestination: bad, DataStructure: about}, &transfer{dest: bad}
		if _, err := f.prepare(m, p); !p.isPermanent(err) {
			t.Errorf("a message to %q is not dead-lettered: %v", name, err)
		}
		if _, err := f.prepare(m, &transfer{dest: good}); err != nil || m.ReplyTo != nil || m.OriginalDestination.Name == name || about.Destination.Name == name {
			t.Errorf("a message mentions %q, or is refused: %v", name, err)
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
		f.mu.demands.foreign = false // the consumer is at Quorate
		f.mu.demands.add(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{}, Destination: d})
		if temps, demands := len(f.mu.temps), len(f.mu.demands.byName); temps != want || demands != want {
			t.Errorf("%q has %d mirrors and %d subscriptions, want %d", name, temps, demands, want)
		}
		f.mu.Unlock()
	}
}

func TestExclusionAppliesToTheNameAtActiveMQ(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to, f.toID, f.terms.Excluded = f.from, &wire.BrokerID{Value: "far"}, topics("t.secret")
	for name, want := range map[string]bool{"t.secret?x": true, "t.a,t.secret ": true, "t.a?x": false} {
		p := &transfer{dest: &wire.Destination{Kind: wire.TypeTopic, Name: name}}
		if _, err := f.prepare(&wire.Message{MessageID: &wire.MessageID{}}, p); p.isPermanent(err) != want {
			t.Errorf("a message to %q: %v, want a dead letter: %t", name, err, want)
		}
	}
}

// The permissions *.*.pub and b.* allow the refused names, but not those that ActiveMQ reads.
func TestActiveMQReadsNoNameBeyondTheSendersPermission(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to, f.toID = f.from, &wire.BrokerID{Value: "far"}
	for name, want := range map[string]bool{
		"a.secret?.pub": true, "b.>?x": true, "b.> ": true, "b.m?x,b": true,
		" ActiveMQ.Scheduler.Management": true, " ActiveMQ.Advisory.TempQueue": true,
		"b.q?v=1/5": false, "b.q ": false, "b.>": false, "a.*.pub,b.l": false, "a.l.pub, b.l": false,
	} {
		p := &transfer{dest: &wire.Destination{Kind: wire.TypeTopic, Name: name}}
		if _, err := f.prepare(&wire.Message{MessageID: &wire.MessageID{}}, p); p.isPermanent(err) != want {
			t.Errorf("a message to %q: %v, want a dead letter: %t", name, err, want)
		}
	}
}
