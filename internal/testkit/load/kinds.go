package load

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
)

// A kind is one way to use a broker, with its share of the rate.
type kind struct {
	name   string
	weight float64
	begin  func(*flow)
}

// kinds are all there are. Where order is judged the consumer is exclusive: the
// broker may learn late that a connection is gone, and would serve two.
var kinds = []kind{
	{"plain", 6, plain},
	{"big", 0.05, big},
	{"volatile", 2, volatile},
	{"transactions", 4, transactions},
	{"relay", 2, relay},
	{"cumulative", 2, cumulative},
	{"auto", 1, automatic},
	{"leaving", 2, leaving},
	{"crashing", 2, crashing},
	{"returned", 1, returned},
	{"backlog", 3, backlog},
	{"expiring", 2, expiring},
	{"rejected", 1, rejected},
	{"delayed", 1, delayed},
	{"groups", 2, groups},
	{"selectors", 1, selectors},
	{"repeated", 2, repeated},
	{"client", 2, productClient},
	{"copies", 1, scheduledCopies},
	{"durable", 2, durable},
	{"unsubscribed", 1, unsubscribed},
	{"kept", 1, kept},
}

// ofDevices are those of clients that speak MQTT, with the QoS that are confirmed.
var mqttKinds = []kind{
	{"qos1", 4, mqttFlow(1)},
	{"qos2", 4, mqttFlow(2)},
}

// exclusive has one consumer of several at a time.
func exclusive(int) []string { return []string{"activemq.exclusive", "true"} }

// plain messages, each with its receipt.
func plain(f *flow) {
	p := f.plan()
	p.Queues, p.Producers, p.Consumers = []string{f.queue("1"), f.queue("2")}, 2, 2
	p.Subscribe = exclusive
	f.run(true, p)
}

// big ones travel in parts.
func big(f *flow) {
	p := f.plan()
	p.Size, p.Window, p.Subscribe = 600<<10, 2, exclusive
	f.run(true, p)
}

// volatile messages end with the master, and come in order or not.
func volatile(f *flow) {
	p := f.plan()
	p.Volatile, p.Subscribe, p.Rules.Steady = true, exclusive, true
	f.run(true, p)
}

// transactions go to three queues, all of one or nothing. One in five is not
// committed.
func transactions(f *flow) {
	p := f.plan()
	p.Queues, p.Spread, p.Consumers = []string{f.queue("1"), f.queue("2"), f.queue("3")}, true, 3
	p.Producers, p.Window, p.Tx, p.Undo = 2, 4, 5, 5
	p.Subscribe = exclusive
	f.run(true, p)
}

// relay takes each message and sends it on in one transaction: it leads to
// exactly one. Some of the transactions are rolled back.
func relay(f *flow) {
	in, out := f.queue("in"), f.queue("out")
	taken, made := f.newHistory(false, history.Rules{}, in), f.newHistory(false, history.Rules{}, in, out)
	p := f.plan()
	p.Queues, p.Consumers = []string{out}, 1
	p.Producers = 0
	f.begin(made, p)
	p = f.plan()
	p.Queues, p.Forward, p.Watch = []string{in}, out, []*history.History{made.History}
	p.Manner = f.sometimes(20, Return)
	f.begin(taken, p)
}

// cumulative acknowledges several messages with the last of them, and breaks
// off now and then.
func cumulative(f *flow) {
	p := f.plan()
	p.Ack, p.Subscribe, p.Manner = "client", exclusive, f.sometimes(300, Leave)
	f.run(true, p)
}

// automatic consumers have acknowledged what the broker has written.
func automatic(f *flow) {
	p := f.plan()
	p.Ack, p.Subscribe, p.Rules.Lossy, p.Rules.Steady = "auto", exclusive, true, true
	f.run(true, p)
}

// leaving consumers compete, and break off without acknowledging what they have.
func leaving(f *flow) {
	p := f.plan()
	p.Consumers, p.Manner = 3, f.sometimes(50, Leave)
	f.run(false, p)
}

// crashing consumers are given a full prefetch, take two messages of it and break off, as a
// program that dies of the third does. All others wait with it, and none of them may die.
func crashing(f *flow) {
	p := f.plan()
	p.Consumers, p.Prefetch, p.Hasty = 2, 100, 2
	p.Home, p.Away = 10*time.Second, 15*time.Second
	f.run(false, p)
}

// returned messages were taken in a transaction that was rolled back, and are acknowledged
// afterwards: until then they are with the consumer.
func returned(f *flow) {
	p := f.plan()
	p.Manner = f.sometimes(5, Return)
	f.run(false, p)
}

// backlog grows, and is drained now and then by competing consumers.
func backlog(f *flow) {
	p := f.plan()
	p.Size, p.Consumers, p.Prefetch = 2000, 3, 100
	p.Home, p.Away = 10*time.Second, 50*time.Second
	f.run(false, p)
}

// expiring messages are consumed, or dead letters.
func expiring(f *flow) {
	p := f.plan()
	p.Life = f.between(100*time.Millisecond, 5*time.Second)
	p.Home, p.Away = 2*time.Second, 4*time.Second
	f.run(false, p)
}

// rejected messages are dead letters.
func rejected(f *flow) {
	p := f.plan()
	p.Manner = f.sometimes(3, Reject)
	f.run(false, p)
}

// delayed messages come when they are due.
func delayed(f *flow) {
	p := f.plan()
	p.Delay = f.between(time.Millisecond, 5*time.Second)
	f.run(false, p)
}

// groups keep their order whoever of their consumers breaks off.
func groups(f *flow) {
	p := f.plan()
	p.Producers, p.Consumers, p.Hasty = 4, 3, 200
	p.Headers = func(k history.Key) []string { return []string{"JMSXGroupID", k.Producer} }
	f.run(true, p)
}

// selectors share a queue among consumers, each message for one of them.
func selectors(f *flow) {
	p := f.plan()
	p.Producers, p.Consumers = 2, 2
	p.Headers = func(k history.Key) []string { return []string{"half", fmt.Sprint(k.Seq % 2)} }
	p.Subscribe = func(i int) []string { return []string{"selector", fmt.Sprintf("half = %d", i)} }
	f.run(false, p)
}

// repeated messages are sent again until they are confirmed, and come once.
func repeated(f *flow) {
	p := f.plan()
	p.Producers, p.Repeat, p.Subscribe = 2, true, exclusive
	f.run(true, p)
}

// ours are messages of the product's own client, which sends again by itself until it knows
// the outcome: they come once and in order, over either protocol.
func productClient(f *flow) {
	for _, protocol := range []struct {
		scheme string
		addrs  []string
	}{{"stomp://", f.s.traffic.Addrs}, {"tcp://", f.s.traffic.OpenWire.Addrs}} {
		if len(protocol.addrs) == 0 {
			continue
		}
		p := f.plan()
		p.Client = "failover:(" + protocol.scheme + strings.Join(protocol.addrs, ","+protocol.scheme) + ")"
		p.Name += protocol.scheme[:1]
		p.Queues, p.Rate, p.Subscribe = []string{f.queue(protocol.scheme[:3])}, f.rate/2, exclusive
		f.run(true, p)
	}
}

// durable subscribers get all of a topic, one of them with pauses.
func durable(f *flow) {
	topic := "/topic/lab." + f.name
	p := f.plan()
	p.Queues = []string{topic}
	for i, away := range []time.Duration{0, 5 * time.Second} {
		c, name := p, fmt.Sprintf("lab-%s-%d", f.name, i)
		c.Producers, c.Name = 0, fmt.Sprintf("%s%d.", p.Name, i)
		c.Connect = []string{"client-id", name}
		c.Subscribe = func(int) []string { return []string{"activemq.subscriptionName", name} }
		if away > 0 {
			c.Home, c.Away = 5*time.Second, away
		}
		b := f.newHistory(true, history.Rules{}, name)
		p.After = append(p.After, f.begin(b, c))
		if i > 0 {
			p.Watch = append(p.Watch, b.History)
		}
	}
	p.Consumers = 0
	f.begin(f.histories[0], p)
}

// severalTimes has each message come three times, now and later.
func scheduledCopies(f *flow) {
	p := f.plan()
	p.AMQP.Share = 0 // its clients see the identifier that the sender gave all of them
	p.Copies, p.Rate = 3, f.rate/3
	p.Delay = f.between(time.Millisecond, 2*time.Second)
	f.run(false, p)
}

// unsubscribed is a durable subscriber that goes for good and comes back as a new
// one.
func unsubscribed(f *flow) {
	name := "lab-" + f.name
	b := f.newHistory(true, history.Rules{Lossy: true}, name)
	p := f.plan()
	p.Queues = []string{"/topic/lab." + f.name}
	p.Connect = []string{"client-id", name}
	p.Subscribe = func(int) []string { return []string{"activemq.subscriptionName", name} }
	p.Home, p.Away = 3*time.Second, 3*time.Second
	p.Leaver = &unsubscriber{history: b.History, subscription: name}
	f.begin(b, p)
}

// kept messages wait until all traffic rests: the master must report as many.
func kept(f *flow) {
	p := f.plan()
	p.Idle = true
	f.run(true, p)
}

// devices publish to one that is away now and then.
func mqttFlow(qos byte) func(*flow) {
	return func(f *flow) {
		p := f.plan()
		p.QoS, p.Queues, p.Producers = qos, []string{"lab/" + f.name + "/1", "lab/" + f.name + "/2"}, 2
		p.Home, p.Away = 5*time.Second, 2*time.Second
		f.run(true, p)
	}
}

// sometimes gives one of n messages a manner of its own.
func (f *flow) sometimes(n int, m Manner) func(history.Key) Manner {
	return func(k history.Key) Manner {
		if f.random(k).IntN(n) == 0 {
			return m
		}
		return Accept
	}
}
