package openwire

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The acknowledgement that a ConsumerControl provokes consumes only messages that the application
// has certainly processed.
func TestFlushedBatchKeepsUnfinishedMessage(t *testing.T) {
	queue, topic := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
	for name, c := range map[string]struct {
		info    wire.ConsumerInfo
		batches []int // the answers to the requests
		confirm bool  // the client waits for a response to each acknowledgement
		left    int
	}{
		"optimizeAcknowledge": {wire.ConsumerInfo{Destination: queue, OptimizedAcknowledge: true}, []int{3}, false, 1},
		"DUPS_OK":             {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{3}, false, 0},
		"busy DUPS_OK":        {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{2, 1}, false, 0},
		"AUTO_ACKNOWLEDGE":    {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{1}, false, 3},
		"late XA":             {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{3}, false, 3},
		"late XA, confirmed":  {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{1}, true, 2},
		"restored":            {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{3}, false, 1},
		"sendAcksAsync=false": {wire.ConsumerInfo{Destination: topic, SubscriptionName: "d"}, []int{1}, true, 2},
	} {
		solo.Run(t, name, func(t *testing.T) {
			cluster := new(Cluster)
			_, address := serve(t, master.Config{}, Options{Cluster: cluster})
			p := login(t, address, "c", failover(name == "restored"), func(info *wire.ConnectionInfo) { info.Manageable, info.ClientID = true, "c" })
			c.info.ConsumerID = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
			p.mustSucceed(&c.info)
			p.mustSucceed(&wire.ConsumerControl{ConsumerID: c.info.ConsumerID, Prefetch: 100}) // as after a reconnect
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
			var flushing sync.WaitGroup
			flushing.Go(func() { k.c.flushBatches(context.Background()) })
			for _, n := range c.batches {
				if prefetch := p.expect(wire.TypeConsumerControl).(*wire.ConsumerControl).Prefetch; prefetch != 100 {
					t.Errorf("the request changes the prefetch to %d", prefetch)
				}
				if strings.HasPrefix(name, "late XA") {
					p.mustSucceed(beginBranch())
				}
				if a := ack(wire.AckStandard, got[:n]...); c.confirm {
					p.mustSucceed(a)
				} else {
					p.write(a)
				}
				got = got[n:]
			}
			flushing.Wait()
			synctest.Wait()                    // the broker has handled the acknowledgements
			p.mustSucceed(&wire.SessionInfo{}) // no further ConsumerControl precedes the response
			if left := k.sub.Outstanding(); left != c.left {
				t.Errorf("%d messages are unacknowledged, want %d", left, c.left)
			}
		})
	}
}

func beginBranch() *wire.TransactionInfo {
	return &wire.TransactionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, Step: wire.Begin,
		TransactionID: &wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}}
}
