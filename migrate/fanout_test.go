package migrate

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A destination that keeps no message is refused, also with AllowCopies.
func TestForwardOnlyDestinations(t *testing.T) {
	topic, queue := wire.Destination{Kind: wire.TypeTopic, Name: "d"}, wire.Destination{Kind: wire.TypeQueue, Name: "d"}
	for _, c := range []struct {
		to          wire.Destination
		allowCopies bool
	}{{topic, false}, {topic, true}, {queue, false}, {queue, true}} {
		d := &wire.MessageDispatch{Message: &wire.Message{Destination: &c.to}}
		r := &route{dropped: true, probed: map[string]map[string]bool{}}
		r.addValues(d.Message, nil) // the route is known, so no probe is sent
		m := &mover{opt: &Options{AllowCopies: c.allowCopies}, prober: prober{enabled: true, routes: map[wire.Destination]*route{c.to: r}}}
		err := m.checkFanOut(t.Context(), &writer{}, []*wire.MessageDispatch{d})
		if _, refused := errors.AsType[*peer.Refused](err); !refused {
			t.Errorf("%s with AllowCopies=%v: %v, want a refusal", destinationURI(&c.to), c.allowCopies, err)
		}
	}
}

// ActiveMQ attaches the consumer that removes the copies to every queue that overlaps theirs.
func TestCopiesInAnOverlappingQueue(t *testing.T) {
	_, to, _ := startBrokers(t)
	for _, c := range []struct {
		origin, copy string
		refused      bool
	}{{"a.>", "a.b", true}, {"a.b", "*.b", true}, {"a", "*.*", true}, {"a.>", "b", false}} {
		d := &wire.MessageDispatch{Message: &wire.Message{}}
		r := &route{copies: map[wire.Destination]bool{*queue(c.copy): true}, probed: map[string]map[string]bool{}}
		r.addValues(d.Message, nil)
		m := &mover{opt: &Options{}, to: to.client(""), prober: prober{enabled: true, routes: map[wire.Destination]*route{*queue(c.origin): r}}}
		w := &writer{queue: queue(c.origin)}
		if err := m.checkFanOut(testContext(t), w, []*wire.MessageDispatch{d}); errors.Is(err, errCopies) != c.refused || c.refused != (len(w.copies) == 0) {
			t.Errorf("%+v: removes the copies in %q: %v", c, w.copies, err)
		}
	}
}

func TestDeadLetteredProbeDoesNotMove(t *testing.T) {
	from, to, o := startBrokers(t)
	probe := text(queue("q"), "", wire.Property{Name: probeProperty, Value: true})
	probe.Kind, probe.Content = wire.TypeMessage, nil
	from.send(probe, text(queue("q"), "0"))
	if left, got := move(t, o).Left, to.drain("q"); len(left) > 0 || len(got) != 1 {
		t.Errorf("the queue has %q; left: %v", got, left)
	}
}

// A bridge must not forward the queue's own messages to the consumer that removes a rollback's copies.
func TestRemovalOfCopiesIsNoDemandForBridges(t *testing.T) {
	from, to, _ := startBrokers(t)
	ctx := testContext(t)
	to.send(text(queue("q"), "own"), text(queue("q"), "copy", wire.Property{Name: "copy", Value: true}))
	advisories, err := to.client("").subscribe(ctx, &wire.ConsumerInfo{Destination: topic("ActiveMQ.Advisory.Consumer.Queue.q"), PrefetchSize: 1})
	if err != nil {
		t.Fatal(err)
	}
	m := &mover{from: from.client(""), to: to.clientWithPrefix(connectionIDPrefix, "")}
	if err := m.removeSelected(ctx, queue("q"), "copy = true"); err != nil {
		t.Fatal(err)
	}
	d, err := advisories.next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if path := d.Message.DataStructure.(*wire.ConsumerInfo).BrokerPath; !pathContains(path, m.from) || len(path) < 10 {
		t.Errorf("a bridge would serve a consumer with the path %v", path)
	}
	if got := to.drain("q"); len(got) != 1 || got[0] != "own" {
		t.Errorf("the queue has %q", got)
	}
}
