package openwire

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// loginAs logs in as a client that names its provider, as the Java client does with "ActiveMQ".
func loginAs(t testing.TB, address, id, provider string) *peer {
	t.Helper()
	p := dial(t, address, wire.Options{Version: wire.Newest, Tight: true, ProviderName: provider})
	p.id = id
	p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}, ClientID: id})
	return p
}

// requestControl sends a command, and returns the prefetch of the ConsumerControl that precedes the
// response.
func (p *peer) requestControl(d wire.Command) int32 {
	p.t.Helper()
	control, ok := p.request(d).(*wire.ConsumerControl)
	if !ok {
		p.t.Fatalf("%v was not answered by a ConsumerControl", d.Type())
	}
	if _, ok := p.response().(*wire.Response); !ok {
		p.t.Fatalf("%v failed", d.Type())
	}
	return control.Prefetch
}

func servePrefetch(t *testing.T, n int) (*master.Broker, string) {
	settings := policy.Default()
	settings.QueuePrefetch, settings.TopicPrefetch, settings.DurableTopicPrefetch, settings.QueueBrowserPrefetch = n, n+1, n+2, n+3
	node, address := serve(t, master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: settings}}}, Options{})
	return node.Broker, address
}

func TestPolicyPrefetchReplacesTheClientsDefault(t *testing.T) {
	queue, topic := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
	for name, c := range map[string]struct {
		info wire.ConsumerInfo
		want int32
	}{
		"queue":     {wire.ConsumerInfo{Destination: queue, PrefetchSize: 1000}, 2},
		"topic":     {wire.ConsumerInfo{Destination: topic, PrefetchSize: 32767}, 3},
		"durable":   {wire.ConsumerInfo{Destination: topic, PrefetchSize: 100, SubscriptionName: "d"}, 4},
		"optimized": {wire.ConsumerInfo{Destination: topic, PrefetchSize: 1000, SubscriptionName: "d"}, 4},
		"browser":   {wire.ConsumerInfo{Destination: queue, PrefetchSize: 500, Browser: true}, 5},
	} {
		solo.Run(t, name, func(t *testing.T) {
			b, address := servePrefetch(t, 2)
			p := loginWith(t, address, "c", dotNetOptions)
			c.info.ConsumerID = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
			if !c.info.Browser {
				if got := p.requestControl(&c.info); got != c.want {
					t.Errorf("the client was sent prefetch %d, want %d", got, c.want)
				}
			}
			for i := range 10 {
				m := p.message("", fmt.Sprint(i))
				m.Destination = c.info.Destination
				p.mustSucceed(m)
			}
			if c.info.Browser {
				p.requestControl(&c.info)
			}
			for range c.want {
				p.next()
			}
			if got := b.Consumers()[0]; got.Prefetch != int(c.want) || got.Outstanding != int(c.want) {
				t.Errorf("prefetch %d with %d deliveries, want %d", got.Prefetch, got.Outstanding, c.want)
			}
		})
	}
}

func TestExplicitPrefetchIsKept(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := servePrefetch(t, 1)
		p := login(t, address, "c")
		p.send("q", "a", "b", "c")
		p.consume("q", 1, 999)
		p.receive("a", "b", "c")
	})
}

func TestPolicyPrefetchAppliesAfterFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := servePrefetch(t, 2)
		p := loginWith(t, address, "c", dotNetOptions)
		p.send("q", "a", "b", "c")
		p.mustSucceed(&wire.ConsumerControl{ConsumerID: p.consume("q", 1, 0), Prefetch: 1000})
		p.receive("a", "b")
		p.consume("q", 2, 1)
		if d := p.receive("c")[0]; d.ConsumerID.Value != 2 {
			t.Error("the first consumer got a third message")
		}
	})
}

// A Java consumer that has reached the policy's prefetch limit without acknowledging pulls further
// messages, and receives one message for each pull.
func TestJavaConsumerPullsBeyondPolicyPrefetch(t *testing.T) {
	for _, limit := range []int{0, 1, 2} {
		solo.Run(t, fmt.Sprint(limit), func(t *testing.T) {
			_, address := servePrefetch(t, limit)
			p := loginAs(t, address, "c", "ActiveMQ")
			texts := []string{"a", "b", "c", "d"}
			p.send("q", texts...)
			info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 1000}
			if got := p.requestControl(info); got != 0 {
				t.Errorf("the client was sent prefetch %d, want 0", got)
			}
			p.receive(texts[:limit]...) // a listener gets these without a pull
			for _, text := range texts[limit:3] {
				p.mustSucceed(&wire.MessagePull{ConsumerID: info.ConsumerID, Destination: info.Destination})
				p.receive(text)
			}
			p.consume("q", 2, 1)
			if d := p.receive("d")[0]; d.ConsumerID.Value != 2 {
				t.Error("the first consumer got a message without a pull")
			}
		})
	}
}

// A restored consumer may hold unfinished messages, which a ConsumerControl would acknowledge.
func TestOnlyNewConsumerIsSentItsPrefetch(t *testing.T) {
	for _, limit := range []int{0, 1, 2} {
		solo.Run(t, fmt.Sprint(limit), func(t *testing.T) {
			b, address := servePrefetch(t, limit)
			texts, pushed := []string{"a", "b", "c", "d"}, max(limit, 1)
			login(t, address, "sender").send("q", texts...)
			p := login(t, address, "c", failover(true))
			id := p.consume("q", 1, 1000) // fails at a ConsumerControl
			p.receive(texts[:pushed]...)
			p.consume("other", 2, 1000) // a delivery does not end the replay
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 2}})
			p.mustSucceed(&wire.MessagePull{ConsumerID: id})
			p.receive(texts[pushed])
			if got := b.Consumers()[0].Prefetch; got > limit {
				t.Errorf("the prefetch is %d after a pull, want at most %d", got, limit)
			}
			p.requestControl(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 3},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "other"}, PrefetchSize: 1000})
		})
	}
}

func TestPlannedDisconnectProvokesNoXAAcknowledgement(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		cluster := new(Cluster)
		_, address := serve(t, master.Config{}, Options{Cluster: cluster})
		p := login(t, address, "c", func(info *wire.ConnectionInfo) { info.Manageable = true })
		topic := &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: topic, PrefetchSize: 10})
		p.mustSucceed(p.messageTo(topic, "1"))
		p.mustSucceed(p.messageTo(topic, "2"))
		p.receive("1", "2")
		p.mustSucceed(beginBranch())
		synctest.Wait()
		cluster.mu.Lock()
		for server := range cluster.clients {
			var why duplex.Departure
			go server.dismiss(t.Context(), why)
		}
		cluster.mu.Unlock()
		if got, err := p.read(); err == nil {
			t.Errorf("got %v, want the end of the stream", got.Type())
		}
	})
}

// The client answers the closing ConsumerControl with an acknowledgement of its running listener's message.
func TestAbortedConsumerConsumesNothing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		settings := policy.Default()
		settings.Slow = policy.Slow{Abort: true, MaxCount: 1}
		n, address := serve(t, master.Config{Policies: policy.Set{Entries: []policy.Entry{{Kind: message.Queue, Pattern: "q", Policy: settings}}}}, Options{})
		p := login(t, address, "c", failover(false))
		p.send("q", "1", "2")
		p.consume("q", 1, 10)
		old := p.receive("1", "2")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.consume("q", 1, 1)
		held := p.next()
		p.expect(wire.TypeConsumerControl)
		p.mustSucceed(ack(wire.AckStandard, old[0]))
		p.mustSucceed(ack(wire.AckStandard, held))
		p.consume("q", 2, 10)
		p.mustSucceed(duplicateAck(p.receive("1+")[0]))
		p.crashAndExpect(address, "1+", "2+")
	})
}
