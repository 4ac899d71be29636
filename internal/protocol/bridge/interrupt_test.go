package bridge

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A cable carries the connections of one bridge, and can be unplugged.
type cable struct {
	mu        sync.Mutex
	unplugged bool
	conns     []net.Conn
}

func (c *cable) dial(_ context.Context, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unplugged {
		return nil, net.ErrClosed
	}
	conn, err := net.Dial("tcp", address)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *cable) setUnplugged(unplugged bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		conn.Close()
	}
	c.unplugged, c.conns = unplugged, nil
}

func TestInterruptedBridgeLosesNothing(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"outward", "inward", "second hop"} {
		t.Run(route, func(t *testing.T) {
			source, target := start(t, "source"), start(t, "target")
			owner, remote := source, target
			switch route {
			case "inward":
				owner, remote = target, source
			case "second hop":
				owner = start(t, "hub")
				source.connect(owner, duplex, twoHops)
			}
			var link cable
			c := connector(remote, duplex, twoHops)
			c.Brokers[0].dial = link.dial
			owner.network.Connect(c.Terms, c.Brokers)

			subscriber, sender := target.client(), source.client()
			prices := target.consume(subscriber, client.Spec{Destination: "/topic/prices"})
			replies := target.consume(subscriber, client.Spec{Destination: "/temp-queue/replies"})
			var replyTo string
			source.await("the mirror and the subscriptions", func() bool {
				consumers := 0
				for _, d := range source.Broker.Destinations() {
					if d.Destination.Kind.IsTemp() {
						replyTo = "/remote-temp-queue/" + d.Destination.Name
					}
					if d.Destination.Kind.IsTemp() || d.Destination.Name == "prices" {
						consumers += d.Consumers
					}
				}
				return consumers == 2
			})
			source.send(sender, "/topic/prices", "before")
			target.receive(prices, "before")

			link.setUnplugged(true)
			owner.await("the outage", func() bool { return !owner.network.Bridges()[0].Connected })
			source.send(sender, "/topic/prices", numbers(0, 16)...)
			source.send(sender, replyTo, "reply")
			link.setUnplugged(false)
			target.receive(prices, numbers(0, 16)...)
			target.receive(replies, "reply")
		})
	}
}

func TestRepliesToALostRequesterLeaveTheMirror(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	source.connect(target, duplex)
	requester, err := peer.Open(target.ctx(), target.dial(), peer.Options{Login: wire.ConnectionInfo{FaultTolerant: true}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(requester.Close)
	replies := &wire.Destination{Kind: wire.TypeTempQueue, Name: requester.ID().Value + ":1"}
	for _, c := range []wire.Command{
		&wire.DestinationInfo{ConnectionID: requester.ID(), Destination: replies},
		&wire.ConsumerInfo{ConsumerID: requester.Consumer(1), Destination: replies, PrefetchSize: 1},
	} {
		if err := requester.Ask(target.ctx(), c); err != nil {
			t.Fatal(err)
		}
	}
	name := destination(replies).String()
	source.awaitConsumers(name, 1)
	requester.Break(net.ErrClosed)
	target.awaitConsumers(name, 0)
	target.consume(target.client(), client.Spec{Destination: "/queue/later"})
	source.awaitConsumers("queue://later", 1) // the bridge has read the earlier advisories
	source.send(source.client(), "/remote-temp-queue/"+replies.Name, "reply")
	source.await("an empty mirror", func() bool { return source.Broker.VolatileMessages() == 0 })
}
