package combination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// notBlue is the selector of all scenarios. It also accepts messages without properties.
const notBlue = "color IS NULL OR color <> 'blue'"

var errUnserved = errors.New("no message reaches the consumer")

func (r *run) addConsumer(index, broker int) (*consumer, error) {
	c := &consumer{index: index, broker: broker, from: receiveFrom(r.Settings, index), options: r.Settings}
	c.target = c.from.String()
	if c.from.topic {
		c.target = fmt.Sprint("subscription of ", c)
	}
	if r.is("destination=durable|wildcard") {
		c.clientID = fmt.Sprint("c", index)
	}
	if r.Settings.on("selector") {
		c.selector = notBlue
	}
	// A queue stores messages even before it has a consumer.
	c.established = !r.is("destination=durable|wildcard|topic|virtual|selector-aware")
	var err error
	if c.proxy, err = r.newProxy(broker); err == nil {
		r.consumers = append(r.consumers, c)
	}
	return c, err
}

// routes reports whether a message may enter the consumer's target.
func (r *run) routes(c *consumer, to destination, blue bool) bool {
	if c.deleted || c.from.topic && c.from != to && c.from.name != "t.>" {
		return false
	}
	if r.is("destination=selector-aware") {
		return !blue || c.changed // the selector cache keeps earlier selectors
	}
	return !blue || c.selector == "" || !c.from.topic
}

// guaranteed reports whether a message that may enter the consumer's target must do so.
func (r *run) guaranteed(c *consumer, e *entry) bool {
	// A cluster on a busy machine can elect a new master at any time, and that ends all connections.
	unnoticedBreak := r.uses("failover") && (c.live() || r.atMostOnce(c))
	cachedSelector := r.is("destination=selector-aware") && e.blue
	return c.established && !unnoticedBreak && !cachedSelector && !(c.live() && e.expiring)
}

// interrupt updates the ledger for the messages that may be lost when a consumer's connection ends.
func (r *run) interrupt(c *consumer) {
	if c.live() {
		c.established = false
	}
	if c.live() || r.atMostOnce(c) {
		r.ledger.release(c.target)
	}
}

// open connects a consumer, and waits until the producer's broker routes messages to it.
func (r *run) open(c *consumer) error {
	if err := r.connect(c); err != nil || c.established || len(r.linksDown) > 0 || len(r.operator.paused) > 0 {
		return err
	}
	if r.is(networked) || c.live() {
		if err := r.probe(c); err != nil {
			return err
		}
	}
	if r.is(networked) {
		// Probe again, because the first probe may have travelled through an old bridge
		// subscription that was about to end.
		if err := r.barrier(c.broker); err != nil {
			return err
		}
		if err := r.probe(c); err != nil {
			return err
		}
	}
	c.established = c.conn != nil || !c.live()
	return nil
}

// probe sends messages until the consumer receives one of them.
func (r *run) probe(c *consumer) error {
	const minProbes = 8
	var probes []*entry
	deadline := time.Now().Add(r.drainTimeout)
	for wait := 50 * time.Millisecond; (time.Now().Before(deadline) || len(probes) < minProbes) && r.ctx.Err() == nil; wait = min(2*wait, time.Second) {
		step := Step{}
		if c.from.name == "t.>" {
			step.Options = []string{"second"}
		}
		probe, m := r.compose(step)
		probes = append(probes, probe)
		r.sendPlain(0, probe, m)
		for {
			e, err := r.take(c, wait)
			if err == nil {
				err = r.ack(c)
			}
			if err != nil || slices.Contains(probes, e) {
				return err
			}
			if e == nil {
				break
			}
		}
	}
	return fmt.Errorf("%v: %w", c, errUnserved)
}

// leave commits a prepared branch and closes the connection, as an application does before it changes its subscription.
func (r *run) leave(c *consumer) (err error) {
	if c.branch != "" {
		err = r.ack(c)
	}
	r.disconnect(c)
	return err
}

// change adds or removes the selector. That replaces a durable subscription with an empty one.
// The broker refuses the replacement while a prepared branch sends to the subscription.
func (r *run) change(c *consumer) error {
	if r.is("consumer=mqtt") || c.from.topic && !c.live() && (r.producer.branch != "" || r.producer.abandoned) {
		return nil
	}
	if err := r.leave(c); err != nil {
		return err
	}
	c.selector, c.changed = map[string]string{"": notBlue}[c.selector], true
	if c.from.topic {
		r.ledger.release(c.target)
		c.established = false
	}
	if c.from.topic || r.is("destination=selector-aware") {
		r.ledger.allow(c.target) // messages in a bridge, a transaction or the scheduler are matched against the new selector
	}
	return r.open(c)
}

// resubscribe repeats the SUBSCRIBE of an MQTT client on its connection, with the other QoS. The backlog must stay.
func (r *run) resubscribe(c *consumer) error {
	if conn, ok := c.conn.(*mqttClient); ok {
		conn.qos = 3 - conn.qos
		if r.try(fmt.Sprint(c, " subscribe again"), func(ctx context.Context) error { return conn.subscribe(ctx, c.subscription) }) != nil {
			r.disconnect(c)
		}
	}
	return nil
}

func (r *run) unsubscribe(c *consumer) error {
	if c.clientID == "" {
		return nil
	}
	if err := r.leave(c); err != nil {
		return err
	}
	c.deleted = true
	r.ledger.release(c.target)
	return r.mustSucceed(fmt.Sprint("unsubscribe ", c), func(ctx context.Context) error {
		if r.is("consumer=mqtt") {
			conn, err := dialMQTTSession(ctx, r.stableProxies[c.broker].addr(), c.clientID, true, nil)
			if err == nil {
				conn.close(ctx)
			}
			return err
		}
		return r.withSTOMP(ctx, c.broker, c.clientID, func(conn *stompClient) error {
			return conn.request(ctx, "UNSUBSCRIBE", "", "id", subscriptionName, "activemq.subscriptionName", subscriptionName)
		})
	})
}

// relocate connects a durable subscriber to the other spoke of a hub. Its first subscription stays.
func (r *run) relocate(c *consumer) error {
	if c.clientID == "" || !r.is("network=hub") {
		return nil
	}
	if err := r.leave(c); err != nil {
		return err
	}
	i := slices.IndexFunc(r.consumers, func(o *consumer) bool { return o.index == c.index && o != c })
	if i < 0 {
		i = len(r.consumers)
		moved, err := r.addConsumer(c.index, 3-c.broker)
		if err != nil {
			return err
		}
		r.ledger.allow(moved.target)
	}
	r.consumers[c.index], r.consumers[i] = r.consumers[i], c
	if r.consumers[c.index].deleted {
		return nil
	}
	return r.open(r.consumers[c.index])
}
