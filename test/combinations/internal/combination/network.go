package combination

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// longTimeout allows for the start of a broker or a migration on a busy machine.
const longTimeout = 5 * time.Minute

func brokerName(i int) string { return string(rune('A' + i)) }

// clustered reports whether a broker needs three nodes.
func (r *run) clustered(broker int) bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Verb == "failover" && s.Index%r.Settings.brokers() == broker })
}

// oldBroker returns the index of the source of a migration, or -1.
func (r *run) oldBroker() int {
	if r.runner.ActiveMQ || !r.uses("send-old", "migrate") {
		return -1
	}
	return r.Settings.brokers()
}

func (r *run) newBroker(i int) (broker, error) {
	switch {
	case r.runner.ActiveMQ, i == r.oldBroker() && r.is("oldBroker=activemq"):
		return newActiveMQ(r.runner, brokerName(i), r.dir)
	case r.clustered(i), r.runner.ThroughSlave:
		return newQuorate(r.runner, brokerName(i), r.dir, 3)
	}
	return newQuorate(r.runner, brokerName(i), r.dir, 1)
}

// bridges returns each bridge as a pair: the broker that has the network connector, and the remote
// broker.
func (r *run) bridges() [][2]int {
	bridges := map[string][][2]int{
		"one-hop":  {{0, 1}},
		"duplex":   {{1, 0}},
		"two-hops": {{0, 1}, {1, 2}},
		"hub":      {{0, 1}, {0, 2}},
	}[r.Settings.get("network")]
	if old := r.oldBroker(); old >= 0 && r.is(networked) {
		bridges = append(bridges, [2]int{0, old})
	}
	return bridges
}

func (r *run) startBrokers() error {
	for i := range max(r.Settings.brokers(), r.oldBroker()+1) {
		b, err := r.newBroker(i)
		if err != nil {
			return err
		}
		r.brokers = append(r.brokers, b)
		p, err := r.newProxy(i)
		if err != nil {
			return err
		}
		r.stableProxies = append(r.stableProxies, p)
	}
	connectors := make([][]string, len(r.brokers))
	for _, bridge := range r.bridges() {
		from, to := bridge[0], bridge[1]
		link, err := r.newProxy(to)
		if err != nil {
			return err
		}
		r.links = append(r.links, link)
		connectors[from] = append(connectors[from], networkConnector(r.Settings, "to"+brokerName(to), link.addr(), to < from))
	}
	ctx, cancel := context.WithTimeout(r.ctx, longTimeout)
	defer cancel()
	for i, b := range slices.Backward(r.brokers) {
		if err := b.start(ctx, brokerElements(r.Settings, connectors[i])); err != nil {
			return fmt.Errorf("start broker %s: %w", brokerName(i), err)
		}
	}
	return nil
}

// withSTOMP calls f with a new STOMP connection that no event cuts.
func (r *run) withSTOMP(ctx context.Context, broker int, clientID string, f func(*stompClient) error) error {
	c, err := dialSTOMP(r.stableProxies[broker].addr(), clientID, false)
	if err != nil {
		return err
	}
	defer c.close(ctx)
	return f(c)
}

// barrier returns when all earlier subscription changes at the given broker have propagated to the
// producer's broker. It creates a consumer on a new queue at the given broker and waits for a
// message to reach that consumer.
func (r *run) barrier(broker int) error {
	r.barriers++
	queue := destination{name: fmt.Sprint("barrier.", r.barriers)}
	return r.mustSucceed("pass a message through the bridges", func(ctx context.Context) error {
		return r.withSTOMP(ctx, broker, "", func(far *stompClient) error {
			err := far.subscribe(ctx, subscription{from: queue, options: Settings{"ack": "auto"}})
			if err == nil {
				err = r.withSTOMP(ctx, 0, "", func(near *stompClient) error {
					_, err := near.send(ctx, outgoing{to: queue, body: "barrier"})
					return err
				})
			}
			for body := ""; err == nil && body == ""; {
				if body, err = far.receive(ctx, 100*time.Millisecond); ctx.Err() != nil {
					return errUnserved
				}
			}
			return err
		})
	})
}
