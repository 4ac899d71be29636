package openwire

import (
	"fmt"
	"strings"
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
		info  wire.ConsumerInfo
		batch int // messages that the client gets before it acknowledges
	}{
		"optimizeAcknowledge": {wire.ConsumerInfo{Destination: queue, PrefetchSize: 1000, OptimizedAcknowledge: true}, 3},
		"durable":             {wire.ConsumerInfo{Destination: topic, PrefetchSize: 100, SubscriptionName: "d"}, 50},
		"topic":               {wire.ConsumerInfo{Destination: topic, PrefetchSize: 32767}, 16384},
	} {
		solo.Run(t, name, func(t *testing.T) {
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
