package migrate

import (
	"errors"
	"strconv"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// knowing returns a prober that needs no probe for a message without headers.
func knowing(to wire.Destination, r *route) prober {
	return prober{enabled: true, routes: map[wire.Destination]*route{to: r}, probed: map[content.Key]bool{probeKey(newProbe(to, &wire.Message{}, nil)): true}}
}

// Only a combination of earlier values, or the last of many values, matches the filter of a sendWhenNotMatched composite.
func TestFilterDivertsOneMessage(t *testing.T) {
	for _, diverted := range [][2]int32{{1, 0}, {49, 49}, {99, 99}} {
		from, to, o := startBrokers(t)
		properties := func(a, b int32) []wire.Property { return []wire.Property{{Name: "a", Value: a}, {Name: "b", Value: b}} }
		for i := range int32(50) {
			from.send(text(queue("q"), "m", properties(i, i)...))
		}
		from.send(text(queue("q"), "m", properties(1, 0)...))
		o.To = to.withProbes(to.asActiveMQ("new"), properties(diverted[0], diverted[1])...)
		left := move(t, o).Left
		if stayed, moved := len(from.drain("q")), len(to.drain("q")); stayed+moved != 51 || (stayed > 0) != (diverted[0] != 99) || (stayed > 0) != (len(left) > 0) {
			t.Errorf("filter for %v: %d messages have stayed, %d have moved, left %v", diverted, stayed, moved, left)
		}
	}
}

// A probe lacks some headers, so it cannot show what a filter does with a message.
func TestDestinationThatKeepsOnlySomeMessages(t *testing.T) {
	for i := range 4 {
		unmatched, noScheduler := i&1 != 0, i&2 != 0
		rule := policy.Composite{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Unmatched: unmatched,
			Forward: []policy.Forward{{Destination: message.Topics("t"), Selector: "JMSXDeliveryCount > 1"}}}
		from := start(t, master.Config{Name: "old", NoScheduler: noScheduler, Virtual: policy.Virtual{Composites: []policy.Composite{rule}}})
		to := start(t, master.Config{Name: "new"})
		from.fill(queue("q"), 1)
		left := move(t, Options{From: from.Broker, To: to.withProbes(to.asActiveMQ("new"))}).Left
		if stayed := len(from.drain("q")) == 1; stayed != unmatched || stayed != (len(left) > 0) {
			t.Errorf("sendWhenNotMatched=%v, no scheduler=%v: the message has stayed: %v, left %v", unmatched, noScheduler, stayed, left)
		}
	}
}

func TestDeadLettersLimitTheProbes(t *testing.T) {
	to := start(t, master.Config{Name: "new"})
	to.Broker = to.withProbes(to.asActiveMQ("new"))
	var samples []*wire.Message
	for i := range 100 {
		samples = append(samples, &wire.Message{CorrelationID: strconv.Itoa(i)})
	}
	for dead, want := range []int{100, firstProbes} {
		p := prober{dead: dead}
		if r, err := p.route(testContext(t), &writer{conn: to.client("")}, *queue("q"), samples...); err != nil || r.probes != want || r.sampled != (dead > 0) {
			t.Errorf("after %d dead letters: %+v, %v", dead, r, err)
		}
	}
}

// A message without a probe can match a filter, or the selector of a virtual topic's queue.
func TestSampledRouteIncludesTheWholeReach(t *testing.T) {
	rules := policy.Virtual{Topics: []policy.VirtualTopic{policy.DefaultVirtualTopic()}, Composites: []policy.Composite{forwarding("q", "rare", "VirtualTopic.t")}}
	const copies = "Consumer.A.VirtualTopic.t"
	for _, known := range []bool{true, false} {
		from, to := start(t, master.Config{Name: "old", Virtual: rules}), start(t, master.Config{Name: "new"})
		to.drain(copies)
		to.drain("Consumer.A.VirtualTopic.other")
		m := &mover{opt: &Options{To: to.Broker}, plan: &Plan{}, from: from.client(""), to: to.client(""), prober: knowing(*queue("q"), &route{copies: map[wire.Destination]bool{}, sampled: true})}
		if !known {
			m.reaches = map[wire.Destination]*reach{*queue("q"): {}}
		}
		w := &writer{queue: queue("q")}
		err := m.checkFanOut(testContext(t), w, []*wire.MessageDispatch{{Message: &wire.Message{}}})
		if known && (err != nil || len(w.copies) != 1 || w.copies[0] != copies) || !known && !errors.Is(err, errCopies) {
			t.Errorf("known rules %v: removes the copies in %q: %v", known, w.copies, err)
		}
	}
}

// A destination that keeps no message is refused, also with AllowCopies.
func TestForwardOnlyDestinations(t *testing.T) {
	topic, queue := wire.Destination{Kind: wire.TypeTopic, Name: "d"}, wire.Destination{Kind: wire.TypeQueue, Name: "d"}
	for _, c := range []struct {
		to          wire.Destination
		allowCopies bool
	}{{topic, false}, {topic, true}, {queue, false}, {queue, true}} {
		d := &wire.MessageDispatch{Message: &wire.Message{Destination: &c.to}}
		m := &mover{opt: &Options{AllowCopies: c.allowCopies}, prober: knowing(c.to, &route{dropped: true}), plan: &Plan{}}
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
		m := &mover{opt: &Options{}, plan: &Plan{}, to: to.client(""), prober: knowing(*queue(c.origin), &route{copies: map[wire.Destination]bool{*queue(c.copy): true}})}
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
