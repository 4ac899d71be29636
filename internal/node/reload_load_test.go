package node

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/client"
)

// reloadVariant returns the configuration for one reload. Consecutive variants differ in the
// policy, in the composite queue "in", and in the bridge that forwards the queue "bridged".
func reloadVariant(i int, far *reloadedNode) string {
	xml := policyXML(fmt.Sprintf(`windowMessages="%d" allConsumersExclusiveByDefault="%v" strictOrderDispatch="%v" maxQueueMessages="%d" expireMessagesPeriod="%d"`,
		10+100*(i%4), i%2 == 1, i%3 == 1, 1000000+i, 50*(i%3)))
	composite := ""
	if i%2 == 1 {
		composite = `<compositeQueue name="in"><forwardTo><queue physicalName="out"/></forwardTo></compositeQueue>`
	}
	xml += `<destinations><queue physicalName="Consumer.a.V.t"/></destinations><destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
		<virtualTopic name="V.>"/>` + composite + `</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	if i%3 != 2 {
		xml += networksXML(bridgeXML("NC", far, fmt.Sprintf(`prefetchSize="%d"`, 10+i%3), `<queue physicalName="bridged"/>`))
	}
	return xml
}

// traffic records which confirmed messages have arrived.
type traffic struct {
	mu                  sync.Mutex
	confirmed, received map[string]bool
	unflagged           []string // messages that arrived again without the redelivered flag
}

func (x *traffic) sent() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.confirmed)
}

func (x *traffic) missing() (missing int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for body := range x.confirmed {
		if !x.received[body] {
			missing++
		}
	}
	return missing
}

func (x *traffic) produce(ctx context.Context, t *testing.T, c *client.Client, to string, sender int) {
	for i := 0; ; i++ {
		body := fmt.Sprint(to, " ", sender, " ", i)
		if err := c.Send(ctx, &client.Message{Destination: to, Persistent: true, Body: []byte(body)}); err != nil {
			if ctx.Err() == nil {
				t.Errorf("send %s: %v", body, err)
			}
			return
		}
		x.mu.Lock()
		x.confirmed[body] = true
		x.mu.Unlock()
	}
}

func (x *traffic) consume(ctx context.Context, t *testing.T, s *client.Subscription) {
	for {
		d, err := s.Receive(ctx)
		if err != nil {
			if ctx.Err() == nil {
				t.Errorf("receive: %v", err)
			}
			return
		}
		x.mu.Lock()
		if x.received[string(d.Body)] && !d.Redelivered() {
			x.unflagged = append(x.unflagged, string(d.Body))
		}
		x.received[string(d.Body)] = true
		x.mu.Unlock()
		_ = d.AckAsync(func(error) {}) // an acknowledgement fails during a failover, and the message is redelivered
	}
}

// clientConnections identifies the connections of the test's clients to a master.
func clientConnections(n *reloadedNode) (all []string) {
	b, err := n.masterBroker()
	if err != nil {
		return nil
	}
	for _, c := range b.Connections() {
		if strings.HasPrefix(c.ClientID, "load") {
			all = append(all, c.ID+" "+c.Remote)
		}
	}
	slices.Sort(all)
	return all
}

// Reloads under load, with failovers between them, lose no message and close no connection.
// QUORATE_RELOADS sets the number of reloads; see "make suite NAME=reload".
func TestReloadsUnderLoad(t *testing.T) {
	t.Parallel()
	reloads := 4
	if text := os.Getenv("QUORATE_RELOADS"); text != "" {
		var err error
		if reloads, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	far := runReloaded(t, "far", 1, "")
	all := runReloaded(t, "near", 3, reloadVariant(0, far[0]))
	x := &traffic{confirmed: map[string]bool{}, received: map[string]bool{}}
	var producers, consumers sync.WaitGroup
	defer consumers.Wait()
	defer producers.Wait()
	consuming, stopConsumers := context.WithCancel(t.Context())
	defer stopConsumers()
	producing, stopProducers := context.WithCancel(consuming)
	defer stopProducers()

	clients := 0
	dial := func() *client.Client {
		clients++
		return dialReloaded(t, []string{"tcp", "stomp"}[clients%2], all, fmt.Sprint("load", clients))
	}
	subscribe := func(c *client.Client, queue string) {
		s, err := c.Subscribe(t.Context(), client.Spec{Destination: "/queue/" + queue, Prefetch: 20})
		if err != nil {
			t.Fatal(err)
		}
		consumers.Go(func() { x.consume(consuming, t, s) })
	}
	for _, queue := range []string{"in", "out", "out", "Consumer.a.V.t"} {
		subscribe(dial(), queue)
	}
	subscribe(dialReloaded(t, "tcp", far, ""), "bridged")
	for _, to := range []string{"/queue/in", "/topic/V.t", "/queue/bridged"} {
		c := dial()
		for sender := range 8 {
			producers.Go(func() { x.produce(producing, t, c, to, sender) })
		}
	}

	failovers := 0
	all[0].expectElections(uint64(reloads / 3))
	for i := 1; i <= reloads; i++ {
		master := all[failovers%len(all)]
		var before []string
		eventually(t, "all clients are connected", func() bool {
			before = clientConnections(master)
			return len(before) == clients
		})
		for _, n := range all {
			n.reloadWith(reloadVariant(i, far[0]))
		}
		sent := x.sent()
		eventually(t, "more messages are confirmed", func() bool { return x.sent() > sent+300 })
		if after := clientConnections(master); !slices.Equal(before, after) {
			t.Fatalf("reload %d changed the connections from %q to %q", i, before, after)
		}
		if i%3 == 0 {
			failovers++
			promote(all[failovers%len(all)], all)
		}
	}
	for _, n := range all {
		n.reloadWith(reloadVariant(0, far[0])) // has the bridge
	}
	stopProducers()
	producers.Wait()
	eventually(t, "every confirmed message has arrived", func() bool { return x.missing() == 0 })
	stopConsumers()
	consumers.Wait()
	if len(x.unflagged) > 0 {
		t.Errorf("%d messages were duplicated without the redelivered flag, first %q", len(x.unflagged), x.unflagged[0])
	}
	t.Logf("%d reloads of each node, %d failovers, %d confirmed messages", reloads, failovers, len(x.confirmed))
}
