package combination

import (
	"context"
	"time"
)

// A destination is a queue or a topic, in ActiveMQ's notation.
type destination struct {
	topic bool
	name  string
}

func (d destination) kind() string {
	if d.topic {
		return "topic"
	}
	return "queue"
}

func (d destination) String() string { return d.kind() + "://" + d.name }

// An outgoing message is always persistent.
type outgoing struct {
	to         destination
	body       string
	id         int // chosen by the application; 0 leaves it to the library
	priority   int
	ttl        time.Duration
	group      string
	properties map[string]string
	unusual    bool // with properties of types that only the producer's protocol has
}

// A sender is a producer's connection. In a transacted mode, send begins a transaction if none is open.
type sender interface {
	// send returns the JMSMessageID if the protocol reveals it.
	send(ctx context.Context, m outgoing) (string, error)
	close(ctx context.Context)
}

// A transactor ends the open transaction of a sender. An error other than errRolledBack leaves the outcome unknown.
type transactor interface {
	commit(ctx context.Context) error
	rollback(ctx context.Context) error
}

// A receiver is a consumer's connection. It holds the received messages until they are settled.
type receiver interface {
	// receive returns the body of the next message, or "" if none arrives in time.
	receive(ctx context.Context, wait time.Duration) (string, error)
	// commit acknowledges all held messages, and rollback asks for their redelivery.
	transactor
	close(ctx context.Context)
}

// A rejecter can report to the broker that the held messages cannot be processed.
type rejecter interface {
	reject(ctx context.Context) error
}

// A subscription holds the parameters with which a receiver subscribes.
type subscription struct {
	from     destination
	clientID string // set for a durable subscription
	selector string
	options  Settings
}

const subscriptionName = "s"

func (r *Runner) dialSender(ctx context.Context, addr string, s Settings) (sender, error) {
	switch s.get("producer") {
	case "openwire":
		return dialJMS(ctx, r.clients, addr, s.get("transaction"), "", s)
	case "amqp":
		return dialAMQP(ctx, addr, "")
	case "mqtt":
		return dialMQTT(ctx, addr, "", s)
	}
	return dialSTOMP(addr, "", s.is("transaction=local"))
}

func (r *Runner) dialReceiver(ctx context.Context, addr string, sub subscription) (receiver, error) {
	var c interface {
		receiver
		subscribe(context.Context, subscription) error
	}
	var err error
	switch s := sub.options; s.get("consumer") {
	case "openwire":
		c, err = dialJMS(ctx, r.clients, addr, s.get("ack"), sub.clientID, s)
	case "amqp":
		c, err = dialAMQP(ctx, addr, sub.clientID)
	case "mqtt":
		c, err = dialMQTT(ctx, addr, sub.clientID, s)
	default:
		c, err = dialSTOMP(addr, sub.clientID, s.is("ack=transacted"))
	}
	if err != nil {
		return nil, err
	}
	if err := c.subscribe(ctx, sub); err != nil {
		c.close(ctx)
		return nil, err
	}
	return c, nil
}

// next takes an item from a client's inbox. It returns false if none arrives in time.
func next[T any](inbox <-chan T, wait time.Duration) (item T, ok bool) {
	select {
	case item = <-inbox:
		return item, true
	default:
	}
	select {
	case item = <-inbox:
		return item, true
	case <-time.After(wait):
		return item, false
	}
}

// inboxSize exceeds the number of deliveries in any scenario.
const inboxSize = 4096
