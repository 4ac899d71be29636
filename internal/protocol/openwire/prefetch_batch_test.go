package openwire

import (
	"fmt"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A listener that acknowledges only after a full batch of messages still receives all messages if a
// policy lowers its prefetch.
func TestBatchingListenerUnderPolicyPrefetch(t *testing.T) {
	queue, topic := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
	for name, c := range map[string]struct {
		info  wire.ConsumerInfo
		batch int // messages that the client gets before it acknowledges
	}{
		"optimizeAcknowledge": {wire.ConsumerInfo{Destination: queue, PrefetchSize: 1000, OptimizedAcknowledge: true}, 3},
		"durable":             {wire.ConsumerInfo{Destination: topic, PrefetchSize: 100, SubscriptionName: "d"}, 50},
		"topic":               {wire.ConsumerInfo{Destination: topic, PrefetchSize: 32767}, 16384},
	} {
		solo.Run(t, name, func(t *testing.T) {
			if c.batch > 1000 && !seed.Long() {
				t.Skip("make suite NAME=store runs this large test")
			}
			_, address := servePrefetch(t, 2)
			p, sender := loginAs(t, address, "c", "ActiveMQ"), login(t, address, "sender")
			c.info.ConsumerID = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
			p.requestControl(&c.info)
			var texts []string
			for i := range c.batch + 60 {
				texts = append(texts, fmt.Sprint(i))
				m := sender.message("", texts[i])
				m.Destination = c.info.Destination
				sender.mustSucceed(m)
			}
			batch := p.receive(texts[:c.batch]...)
			p.write(ack(wire.AckStandard, batch...))
			p.receive(texts[c.batch:]...)
		})
	}
}

func TestProbeOfATopicSubscriberIsLimitedInBytes(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	solo.Test(t, func(t *testing.T) {
		_, address := servePrefetch(t, 2)
		p, sender := loginAs(t, address, "c", "ActiveMQ"), login(t, address, "sender")
		topic, text := &wire.Destination{Kind: wire.TypeTopic, Name: "t"}, strings.Repeat("x", probeBytes/4)
		p.requestControl(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: topic, PrefetchSize: 32767})
		texts := []string{"1", "2", "3", text, text, text, text}
		for _, text := range append(texts, "waits") {
			sender.mustSucceed(sender.messageTo(topic, text))
		}
		p.receive(texts...)
		began := time.Now()
		if p.receive("waits"); time.Since(began) < probePeriod/2 {
			t.Errorf("the message beyond the limit came after %v", time.Since(began))
		}
	})
}

// expectNoProbe checks that the broker sends nothing during the time of several probes.
func (p *peer) expectNoProbe() {
	p.t.Helper()
	time.Sleep(2 * probeAfter * probePeriod)
	if p.mustSucceed(&wire.SessionInfo{}); len(p.queued) > 0 {
		p.t.Fatalf("%d messages arrived beyond the limit", len(p.queued))
	}
}

// A restored consumer does not report optimizeAcknowledge.
func TestProbeOfARestoredListener(t *testing.T) {
	for name, c := range map[string]struct {
		to      wire.Destination
		limit   int
		batches bool
	}{
		"queue":      {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, 2, true},
		"topic":      {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, 3, true},
		"slow queue": {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, 2, false},
		"slow topic": {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, 3, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := servePrefetch(t, 2)
			p, id := login(t, address, "c", failover(true)), &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: &c.to})
			control := &wire.ConsumerControl{ConsumerID: id, Prefetch: defaultQueuePrefetch}
			if c.to.Kind == wire.TypeTopic {
				control.Prefetch = defaultTopicPrefetch
			}
			p.mustSucceed(control)
			texts := strings.Split("abcdefghijklmnop", "")
			for _, text := range texts {
				p.mustSucceed(p.messageTo(&c.to, text))
			}
			p.mustSucceed(ack(wire.AckStandard, p.receive("a")...))
			held := p.receive(texts[1 : c.limit+2]...)
			if c.batches {
				p.mustSucceed(ack(wire.AckStandard, held...))
				p.receive(texts[c.limit+2:]...)
			} else {
				p.mustSucceed(ack(wire.AckStandard, held[0]))
				p.receive(texts[c.limit+2]) // replaces the acknowledged message
				p.expectNoProbe()
			}
		})
	}
}

// The broker probes no consumer that is below its limit, acknowledges single messages, or has closed.
func TestNoProbeWithoutStall(t *testing.T) {
	for _, then := range []string{"acknowledges", "closes"} {
		solo.Run(t, then, func(t *testing.T) {
			_, address := servePrefetch(t, 2)
			p, sender := loginAs(t, address, "c", "ActiveMQ"), login(t, address, "sender")
			id, topic := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
			p.requestControl(&wire.ConsumerInfo{ConsumerID: id, Destination: topic, PrefetchSize: defaultTopicPrefetch})
			sender.mustSucceed(sender.messageTo(topic, "1"))
			first := p.receive("1")
			p.expectNoProbe()
			for _, text := range []string{"2", "3", "4", "5", "6"} { // they would use the credit of a probe
				sender.mustSucceed(sender.messageTo(topic, text))
			}
			p.receive("2", "3")
			time.Sleep(probePeriod)
			if then == "closes" {
				p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
			} else {
				p.mustSucceed(ack(wire.AckStandard, first...))
				p.receive("4")
			}
			p.expectNoProbe()
		})
	}
}
