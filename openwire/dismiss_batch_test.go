package openwire

import (
	"context"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// The acknowledgement that a ConsumerControl provokes consumes only messages that the application
// has certainly processed.
func TestFlushedBatchKeepsUnfinishedMessage(t *testing.T) {
	queue, topic := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
	for name, c := range map[string]struct {
		info        wire.ConsumerInfo
		acked, left int
	}{
		"optimizeAcknowledge": {wire.ConsumerInfo{Destination: queue, OptimizedAcknowledge: true}, 3, 1},
		"DUPS_OK":             {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, 3, 0},
		"AUTO_ACKNOWLEDGE":    {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, 1, 3},
	} {
		solo.Run(t, name, func(t *testing.T) {
			cluster := new(Cluster)
			_, address := serve(t, broker.Config{}, Options{Cluster: cluster})
			p := login(t, address, "c", func(info *wire.ConnectionInfo) { info.Manageable, info.ClientID = true, "c" })
			c.info.ConsumerID, c.info.PrefetchSize = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, 100
			p.mustSucceed(&c.info)
			sender, texts := login(t, address, "sender"), []string{"1", "2", "3"}
			for _, text := range texts {
				sender.mustSucceed(sender.messageTo(c.info.Destination, text))
			}
			got := p.receive(texts...)
			var k *consumer
			cluster.mu.Lock()
			for server := range cluster.clients {
				if one := server.consumer(c.info.ConsumerID); one != nil {
					k = one
				}
			}
			cluster.mu.Unlock()
			k.c.flushBatches(context.Background())
			p.expect(wire.TypeConsumerControl)
			p.mustSucceed(ack(wire.AckStandard, got[:c.acked]...))
			if left := k.sub.Outstanding(); left != c.left {
				t.Errorf("%d messages are unacknowledged, want %d", left, c.left)
			}
		})
	}
}

// A full batch that crosses the ConsumerControl does not end the wait, because the client drops the
// requested batch if the connection closes first.
func TestFullBatchIsNoAnswer(t *testing.T) {
	for _, c := range []struct {
		optimized bool
		count     int32
		want      flushState
	}{{false, 49, flushAnswered}, {false, 50, flushAsked}, {true, 64, flushAnswered}, {true, 65, flushAsked}} {
		k := &consumer{flush: flushAsked}
		k.batches.optimized, k.batches.requested = c.optimized, 100
		if k.mayBeUnfinished(&wire.MessageAck{AckType: wire.AckStandard, MessageCount: c.count}, nil); k.flush != c.want {
			t.Errorf("%+v: the state is %d", c, k.flush)
		}
	}
}
