package bridge

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/client/endpoint"
)

// A duplex connector is changed, removed and added again while both directions carry messages.
func TestUpdateWithMessagesInFlight(t *testing.T) {
	t.Parallel()
	for _, conduit := range []bool{true, false} {
		t.Run(fmt.Sprint("conduit=", conduit), func(t *testing.T) {
			near, far := start(t, "near"), start(t, "far")
			update := func(prefetch int) {
				near.network.Update([]Connector{{
					Terms: &Terms{Name: "NC", Duplex: true, MessageTTL: 1, ConsumerTTL: 1, Prefetch: prefetch, Conduit: conduit, OnceTopics: true,
						InitialDelay: time.Millisecond, MaxDelay: 50 * time.Millisecond, BackOff: 2},
					Brokers: []Far{{Target: endpoint.Target{Addresses: []string{far.address}, OpenWire: true}}},
				}})
			}
			type path struct {
				from        *testBroker
				sender      *client.Client
				destination string
				sub         *client.Subscription
			}
			var paths []path
			for from, to := range map[*testBroker]*testBroker{near: far, far: near} {
				sender, reader := from.client(), to.client(func(o *client.Options) { o.ClientID = "reader" })
				for _, spec := range []client.Spec{{Destination: "/queue/" + to.name}, {Destination: "/topic/" + to.name, Durable: "s"}} {
					paths = append(paths, path{from, sender, spec.Destination, to.consume(reader, spec)})
				}
			}
			update(5)
			near.await("both bridge subscriptions", func() bool { return len(near.durables()) == 2 && len(far.durables()) == 2 })
			const rounds, each = 6, 10 // each exceeds every prefetch
			for round := range rounds {
				for _, p := range paths {
					p.from.send(p.sender, p.destination, numbers(round*each+1, (round+1)*each)...)
				}
				if round%3 == 0 {
					near.network.Update(nil)
					continue
				}
				update(round)
				near.await("the bridge", func() bool { return near.network.Bridges()[0].Connected })
			}
			for _, p := range paths {
				p.from.send(p.sender, p.destination, "last")
				p.from.receive(p.sub, append(numbers(1, rounds*each), "last")...)
			}
		})
	}
}
