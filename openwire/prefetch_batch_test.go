package openwire

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// A listener that acknowledges only after a full batch of messages still receives all messages if a
// policy lowers its prefetch.
func TestBatchingListenerUnderPolicyPrefetch(t *testing.T) {
	queue, topic := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
	for name, c := range map[string]struct {
		info    wire.ConsumerInfo
		batch   int // messages that the client gets before it acknowledges
		flushes bool
	}{
		"optimizeAcknowledge": {wire.ConsumerInfo{Destination: queue, PrefetchSize: 1000, OptimizedAcknowledge: true}, 3, false},
		"durable":             {wire.ConsumerInfo{Destination: topic, PrefetchSize: 100, SubscriptionName: "d"}, 50, false},
		"topic":               {wire.ConsumerInfo{Destination: topic, PrefetchSize: 32767}, 3, true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := servePrefetch(t, 2)
			p, sender := loginAs(t, address, "c", "ActiveMQ"), login(t, address, "sender")
			c.info.ConsumerID = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
			p.requestControl(&c.info)
			var texts []string
			for i := range 110 {
				texts = append(texts, fmt.Sprint(i))
				m := sender.message("", texts[i])
				m.Destination = c.info.Destination
				sender.mustSucceed(m)
			}
			batch := p.receive(texts[:c.batch]...)
			if c.flushes {
				p.expect(wire.TypeConsumerControl)
			}
			p.write(ack(wire.AckStandard, batch...))
			for _, want := range texts[c.batch:] {
				d, ok := p.nextDispatch()
				for !ok { // another ConsumerControl may precede the delivery
					d, ok = p.nextDispatch()
				}
				p.queued = append(p.queued, d)
				p.receive(want)
			}
		})
	}
}

// The broker probes neither a consumer that is below its limit nor one that has closed.
func TestNoProbeWithoutStall(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := servePrefetch(t, 2)
		p, sender := loginAs(t, address, "c", "ActiveMQ"), login(t, address, "sender")
		id, topic := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
		p.requestControl(&wire.ConsumerInfo{ConsumerID: id, Destination: topic, PrefetchSize: 32767})
		deliver := func(text string) {
			m := sender.message("", text)
			m.Destination = topic
			sender.mustSucceed(m)
			p.receive(text)
		}
		deliver("1")
		time.Sleep(2 * probeAfter * probePeriod)
		deliver("2") // a probe would arrive first
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
		time.Sleep(2 * probeAfter * probePeriod)
		p.send("q", "last")
	})
}

// nextDispatch reads one command, and reports whether it is a delivery.
func (p *peer) nextDispatch() (*wire.MessageDispatch, bool) {
	p.t.Helper()
	got, err := p.read()
	if err != nil {
		p.t.Fatal(err)
	}
	d, ok := got.(*wire.MessageDispatch)
	return d, ok
}
