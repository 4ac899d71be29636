package load

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A kind is one traffic pattern. Its weight determines its share of the total rate.
type kind struct {
	name   string
	weight float64
	begin  func(*flow)
}

// kinds lists the traffic patterns other than MQTT. Kinds whose order is checked use exclusive
// consumers. Otherwise a broker that detects a lost connection late would deliver to both the
// consumer's old and its new connection.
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

// mqttKinds lists the MQTT traffic patterns, one for each QoS level that has confirmations.
var mqttKinds = []kind{
	{"qos1", 4, mqttFlow(1)},
	{"qos2", 4, mqttFlow(2)},
}

// Exclusive returns the SUBSCRIBE headers for an exclusive consumer.
func Exclusive(int) []string { return []string{"activemq.exclusive", "true"} }

// plain sends persistent messages, each with a receipt.
func plain(f *flow) {
	p := f.plan()
	p.Queues, p.Producers, p.Consumers = []string{f.queue("1"), f.queue("2")}, 2, 2
	p.Subscribe = Exclusive
	f.run(true, p)
}

// big sends messages that are large enough to be transferred in parts.
func big(f *flow) {
	p := f.plan()
	p.Size, p.Window, p.Subscribe = 600<<10, 2, Exclusive
	f.run(true, p)
}

// volatile sends non-persistent messages. They may be lost in a failover, but must not be
// reordered. A connection that survives the failover can therefore see a gap.
func volatile(f *flow) {
	p := f.plan()
	p.Volatile, p.Subscribe, p.Rules.Steady = true, Exclusive, !p.AllClients
	f.run(true, p)
}

// transactions sends transactions that span three queues and must be atomic. One in five is not
// committed.
func transactions(f *flow) {
	p := f.plan()
	p.Queues, p.Spread, p.Consumers = []string{f.queue("1"), f.queue("2"), f.queue("3")}, true, 3
	p.Producers, p.Window, p.Tx, p.Undo = 2, 4, 5, 5
	p.Subscribe = Exclusive
	f.run(true, p)
}

// relay consumes each message and forwards it in the same transaction, which must produce exactly
// one output message. Some of the transactions are rolled back.
func relay(f *flow) {
	in, out := f.queue("in"), f.queue("out")
	taken, made := f.newHistory(false, checker.Rules{}, in), f.newHistory(false, checker.Rules{}, in, out)
	p := f.plan()
	p.Queues, p.Consumers = []string{out}, 1
	p.Producers = 0
	f.begin(made, p)
	p = f.plan()
	p.Queues, p.Forward, p.Watch = []string{in}, out, []*checker.History{made.History}
	p.Manner = f.sometimes(20, Return)
	f.begin(taken, p)
}

// cumulative uses cumulative acknowledgements and occasionally drops the connection.
func cumulative(f *flow) {
	p := f.plan()
	p.Ack, p.Subscribe, p.Manner = "client", Exclusive, f.sometimes(300, Leave)
	f.run(true, p)
}

// automatic uses ack mode "auto", in which a message counts as acknowledged once the broker has
// written it to the connection.
func automatic(f *flow) {
	p := f.plan()
	p.Ack, p.Subscribe, p.Rules.Lossy, p.Rules.Steady = "auto", Exclusive, true, true
	f.run(true, p)
}

// leaving runs competing consumers that drop their connections with unacknowledged messages.
func leaving(f *flow) {
	p := f.plan()
	p.Consumers, p.Manner = 3, f.sometimes(50, Leave)
	f.run(false, p)
}

// crashing runs consumers that receive a full prefetch, process two messages and drop the
// connection, like an application that crashes on the third message. The other prefetched messages
// must not be dead-lettered.
func crashing(f *flow) {
	p := f.plan()
	p.Consumers, p.Prefetch, p.Hasty = 2, 100, 2
	p.Home, p.Away = 10*time.Second, 15*time.Second
	f.run(false, p)
}

// returned acknowledges some messages in a transaction, rolls it back, and acknowledges them again.
// The messages stay with the consumer in between.
func returned(f *flow) {
	p := f.plan()
	p.Manner = f.sometimes(5, Return)
	f.run(false, p)
}

// backlog builds up a backlog that competing consumers drain periodically.
func backlog(f *flow) {
	p := f.plan()
	p.Size, p.Consumers, p.Prefetch = 2000, 3, 100
	p.Home, p.Away = 10*time.Second, 50*time.Second
	f.run(false, p)
}

// expiring sends messages with a time to live. Each must be consumed or dead-lettered.
func expiring(f *flow) {
	p := f.plan()
	p.Life = f.between(100*time.Millisecond, 5*time.Second)
	p.Home, p.Away = 2*time.Second, 4*time.Second
	f.run(false, p)
}

// rejected rejects some messages, which must then be dead-lettered.
func rejected(f *flow) {
	p := f.plan()
	p.Manner = f.sometimes(3, Reject)
	f.run(false, p)
}

// delayed sends scheduled messages, which must not be delivered before they are due.
func delayed(f *flow) {
	p := f.plan()
	p.Delay = f.between(time.Millisecond, 5*time.Second)
	f.run(false, p)
}

// groups sends message groups, which must stay in order when their consumers drop their
// connections.
func groups(f *flow) {
	p := f.plan()
	p.Producers, p.Consumers, p.Hasty = 4, 3, 200
	p.Headers = func(k checker.Key) []string { return []string{"JMSXGroupID", k.Producer} }
	f.run(true, p)
}

// selectors runs consumers with disjoint selectors on one queue.
func selectors(f *flow) {
	p := f.plan()
	p.Producers, p.Consumers = 2, 2
	p.Headers = func(k checker.Key) []string { return []string{"half", fmt.Sprint(k.Seq % 2)} }
	p.Subscribe = func(i int) []string { return []string{"selector", fmt.Sprintf("half = %d", i)} }
	f.run(false, p)
}

// repeated resends messages until they are confirmed. Each must be delivered once.
func repeated(f *flow) {
	p := f.plan()
	p.Producers, p.Repeat, p.Subscribe = 2, true, Exclusive
	f.run(true, p)
}

// productClient sends with Quorate's Go client, which resends automatically until it has an
// outcome. The messages must be delivered once and in order, over both STOMP and OpenWire.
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
		p.Queues, p.Rate, p.Subscribe = []string{f.queue(protocol.scheme[:3])}, f.rate/2, Exclusive
		f.run(true, p)
	}
}

// durable runs two durable subscribers, one of which disconnects periodically. Both must receive
// every message.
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
		b := f.newHistory(true, checker.Rules{}, name)
		p.After = append(p.After, f.begin(b, c))
		if i > 0 {
			p.Watch = append(p.Watch, b.History)
		}
	}
	p.Consumers = 0
	f.begin(f.histories[0], p)
}

// scheduledCopies sends repeating scheduled messages. Each must be delivered three times.
func scheduledCopies(f *flow) {
	p := f.plan()
	p.AMQP.Share = 0 // AMQP clients see the sender's message id, which is the same for all copies
	p.Copies, p.Rate = 3, f.rate/3
	p.Delay = f.between(time.Millisecond, 2*time.Second)
	f.run(false, p)
}

// unsubscribed runs a durable subscriber that repeatedly deletes its subscription and creates it
// again.
func unsubscribed(f *flow) {
	name := "lab-" + f.name
	b := f.newHistory(true, checker.Rules{Lossy: true}, name)
	p := f.plan()
	p.Queues = []string{"/topic/lab." + f.name}
	p.Connect = []string{"client-id", name}
	p.Subscribe = func(int) []string { return []string{"activemq.subscriptionName", name} }
	p.Home, p.Away = 3*time.Second, 3*time.Second
	p.Leaver = &unsubscriber{history: b.History, subscription: name}
	f.begin(b, p)
}

// kept sends messages that are not consumed until the next check. The master must report the
// matching queue depth.
func kept(f *flow) {
	p := f.plan()
	p.Idle = true
	f.run(true, p)
}

// mqttFlow runs MQTT publishers and one subscriber that disconnects periodically.
func mqttFlow(qos byte) func(*flow) {
	return func(f *flow) {
		p := f.plan()
		p.QoS, p.Queues, p.Producers = qos, []string{"lab/" + f.name + "/1", "lab/" + f.name + "/2"}, 2
		p.Home, p.Away = 5*time.Second, 2*time.Second
		f.run(true, p)
	}
}

// sometimes returns a function that selects m for one in n messages on average, and Accept for the
// others.
func (f *flow) sometimes(n int, m Manner) func(checker.Key) Manner {
	return func(k checker.Key) Manner {
		if f.random(k).IntN(n) == 0 {
			return m
		}
		return Accept
	}
}
