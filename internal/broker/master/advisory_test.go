package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// watch subscribes to advisory topics.
func (r *rig) watch(topics ...string) *client {
	r.t.Helper()
	w := r.connect("watcher")
	for _, t := range topics {
		w.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory." + t)})
	}
	r.advisorIdle()
	return w
}

// advisorIdle waits until all queued advisories are published.
func (r *rig) advisorIdle() {
	r.t.Helper()
	r.quiet()
	r.until("all advisories are published", func() bool { return r.b.current().advisor.waiting.Load() <= 0 })
	r.quiet()
}

// nextAdvisory returns the next delivery from one advisory topic. It keeps deliveries from other
// topics for later calls.
func (o *client) nextAdvisory(name string) *broker.Delivery {
	o.t.Helper()
	for i, d := range o.others {
		if d.Destination.Name == broker.AdvisoryPrefix+name {
			o.others = append(o.others[:i:i], o.others[i+1:]...)
			return d
		}
	}
	for {
		d := await(o.t, o.got)
		if d.Destination.Name == broker.AdvisoryPrefix+name {
			return d
		}
		o.others = append(o.others, d)
	}
}

// expectAdvisories checks the next advisories. Each line has the form "TOPIC name=value ..." and
// lists the properties to compare.
func (o *client) expectAdvisories(want ...string) {
	o.t.Helper()
	for _, line := range want {
		words := strings.Fields(line)
		d := o.nextAdvisory(words[0])
		got := strings.TrimPrefix(d.Destination.Name, "ActiveMQ.Advisory.")
		for _, w := range words[1:] {
			name, _, _ := strings.Cut(w, "=")
			v, _ := d.Message.Property(name)
			got += fmt.Sprintf(" %s=%v", name, v)
		}
		if got != line || d.Message.Type != "Advisory" || d.Message.Persistent {
			o.t.Fatalf("got  %s (%+v)\nwant %s", got, d.Message.Properties, line)
		}
	}
}

// expectNoAdvisory checks that no further advisory has arrived.
func (o *client) expectNoAdvisory(r *rig) {
	o.t.Helper()
	r.advisorIdle()
	o.nothing(r)
	if len(o.others) > 0 {
		o.t.Fatalf("unexpected advisory on %v", o.others[0].Destination)
	}
}

func TestConsumerAdvisories(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	w := r.watch("Consumer.Queue.q", "Consumer.Topic.t", "Consumer.Topic.x&sbquo;queue://y")
	w.expectAdvisories("Consumer.Queue.q event=ConsumerAdded consumerCount=1 clientId=a")
	s := a.subscribe(broker.Spec{Destination: queueNamed("q"), Selector: "a = 1"})
	w.expectAdvisories("Consumer.Queue.q event=ConsumerAdded consumerCount=2 originBrokerName=b consumerId=" + s.ID() + " connectionId=" + a.c.Info().ID + " orignalDestination=queue://q")
	if err := wait(t, s.Close); err != nil {
		t.Fatal(err)
	}
	w.expectAdvisories("Consumer.Queue.q event=ConsumerRemoved consumerCount=1 consumerId=" + s.ID())
	r.connect("c").subscribe(broker.Spec{Destination: topicNamed("x")})
	a.subscribe(broker.Spec{Destination: topicNamed("x,queue://y")})
	w.expectAdvisories("Consumer.Topic.x&sbquo;queue://y consumerCount=3")
	b := r.connect("b")
	b.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	w.expectAdvisories("Consumer.Topic.t consumerCount=1 subscriptionName=s")
	a.c.Close()
	w.expectAdvisories("Consumer.Topic.x&sbquo;queue://y event=ConsumerRemoved consumerCount=1")
}

// Advisory topics without subscribers are not created, and there are no advisories about advisory
// topics.
func TestAdvisoriesOnDemand(t *testing.T) {
	r := newRig(t, nil)
	w := r.watch("Consumer.Queue.q")
	a := r.connect("a")
	a.subscribe(broker.Spec{Destination: queueNamed("other")})
	a.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Queue")})
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	w.expectAdvisories("Consumer.Queue.q consumerCount=1")
	w.expectNoAdvisory(r)
	for _, d := range r.b.Destinations() {
		if n := d.Destination.Name; strings.HasPrefix(n, broker.AdvisoryPrefix) && n != broker.AdvisoryPrefix+"Queue" && n != broker.AdvisoryPrefix+"Consumer.Queue.q" {
			t.Fatalf("%s was created", n)
		}
	}
}

func TestNoAdvisories(t *testing.T) {
	r := newRig(t, func(c *Config) { c.NoAdvisories = true })
	w := r.watch(">")
	r.connect("a").subscribe(broker.Spec{Destination: queueNamed("q")})
	w.expectNoAdvisory(r)
}

// If a protocol does not announce producers, the first send to a destination creates a producer
// advisory.
func TestProducerAdvisories(t *testing.T) {
	r := newRig(t, nil)
	w := r.watch("Producer.Queue.q", "Producer.Topic.t", "Producer.Topic.t.later")
	a, b := r.connect("a"), r.connect("b")
	a.sends(queueNamed("q"), 1, 3)
	w.expectAdvisories("Producer.Queue.q event=ProducerAdded producerCount=1 clientId=a producerId=" + a.c.Info().ID + ":1:1")
	b.sends(queueNamed("q"), 1, 1)
	w.expectAdvisories("Producer.Queue.q producerCount=2 clientId=b")
	a.sends(topicNamed("t"), 1, 1)
	a.sends(queueNamed("q"), 4, 4)
	w.expectAdvisories("Producer.Topic.t producerCount=1")
	b.c.Close()
	w.expectAdvisories("Producer.Queue.q event=ProducerRemoved producerCount=1 clientId=b")
	c := r.connect("c")
	c.c.AddProducer("P", queueNamed("q"))
	w.expectAdvisories("Producer.Queue.q producerCount=2 producerId=P clientId=c")
	c.sends(queueNamed("q"), 5, 5)
	c.c.RemoveProducer("P")
	c.c.RemoveProducer("P")
	w.expectAdvisories("Producer.Queue.q event=ProducerRemoved producerCount=1 producerId=P")
	c.c.AddProducer("early", topicNamed("t.later"))
	w.expectAdvisories("Producer.Topic.t.later event=ProducerAdded producerCount=1 producerId=early")
	c.c.RemoveProducer("early")
	w.expectAdvisories("Producer.Topic.t.later event=ProducerRemoved producerCount=0 producerId=early")
	w.expectNoAdvisory(r)
	for i := range maxProducers + 10 {
		a.local().sendsTo(queueNamed(fmt.Sprint(i)))
	}
	if n := len(a.local().producers()); n != maxProducers {
		t.Fatalf("%d producers are kept, want %d", n, maxProducers)
	}
}

// A new advisory subscriber receives the existing connections and temporary destinations.
func TestAdvisoriesOfConnectionsAndDestinations(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	temp, err := a.c.TempDestination(message.TempQueue, "T1")
	if err != nil {
		t.Fatal(err)
	}
	w := r.watch("TempQueue", "TempTopic")
	w.expectAdvisories("TempQueue event=DestinationAdded orignalDestination=temp-queue://T1 connectionId=" + a.c.Info().ID)
	if _, err := a.c.TempDestination(message.TempTopic, "T2"); err != nil {
		t.Fatal(err)
	}
	w.expectAdvisories("TempTopic event=DestinationAdded orignalDestination=temp-topic://T2")
	if err := a.c.DeleteTemp(temp); err != nil {
		t.Fatal(err)
	}
	w.expectAdvisories("TempQueue event=DestinationRemoved orignalDestination=temp-queue://T1")
	w.c.Close()
	r.quiet()
	w = r.watch("Connection", "Queue", "Topic")
	w.expectAdvisories("Connection event=ConnectionStarted clientId=a", "Connection event=ConnectionStarted clientId=watcher")
	b := r.connect("b")
	b.sends(queueNamed("q"), 1, 1)
	b.sends(topicNamed("t"), 1, 1)
	b.c.Close()
	w.expectAdvisories("Connection event=ConnectionStarted clientId=b remoteAddress=r", "Queue event=DestinationAdded orignalDestination=queue://q",
		"Topic event=DestinationAdded orignalDestination=topic://t", "Connection event=ConnectionStopped clientId=b")
	if err := r.b.Delete(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	w.expectAdvisories("Queue event=DestinationRemoved orignalDestination=queue://q")
}

func TestAdvisoriesOfMessages(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	r := newRig(t, func(c *Config) {
		c.Now = func() time.Time { return now }
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.Advise = policy.Advise{Delivery: true, Dispatched: true, Consumed: true, IfNoConsumers: true, IncludeBody: true}
		})}
	})
	a := r.connect("a")
	w := r.watch("Expired.Queue.q", "MessageDLQd.Queue.q", "MessageDelivered.Queue.q", "MessageDispatched.Queue.q", "MessageConsumed.Queue.q", "MessageDelivered.Topic.t")
	m := persistent(queueNamed("q"), "1")
	m.Expiration = 999_999
	a.send(m, nil)
	w.expectAdvisories("MessageDelivered.Queue.q orignalMessageId=ID:1 orignalDestination=queue://q")
	a.sends(queueNamed("q"), 2, 3)
	w.expectAdvisories("MessageDelivered.Queue.q orignalMessageId=ID:2", "MessageDelivered.Queue.q orignalMessageId=ID:3")
	s := a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 1})
	d := a.expect("2")[0]
	w.expectAdvisories("Expired.Queue.q event=MessageExpired orignalMessageId=ID:1", "MessageDLQd.Queue.q orignalMessageId=ID:1",
		"MessageConsumed.Queue.q orignalMessageId=ID:1", "MessageDispatched.Queue.q orignalMessageId=ID:2 consumerId="+s.ID())
	ack(t, d, false)
	w.expectAdvisories("MessageConsumed.Queue.q orignalMessageId=ID:2", "MessageDispatched.Queue.q orignalMessageId=ID:3")
	reject(a.expect("3")[0], nil)
	got := w.nextAdvisory("MessageDLQd.Queue.q")
	if got.Destination.Name != "ActiveMQ.Advisory.MessageDLQd.Queue.q" || string(got.Message.Body) != "3" {
		t.Fatalf("got %v %q", got.Destination, got.Message.Body)
	}
	if e, ok := got.Message.Attached.(*broker.Advisory); !ok || e.Message.ID != "ID:3" {
		t.Fatalf("attached %+v", got.Message.Attached)
	}
	a.send(persistent(topicNamed("t"), "4"), nil)
	w.expectAdvisories("MessageDelivered.Topic.t orignalMessageId=ID:4")
}

func TestNoConsumerAdvisories(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Advise.IfNoConsumers = true })}
	})
	w := r.watch("NoConsumer.Topic.t", "NoConsumer.Queue.q")
	a := r.connect("a")
	a.send(persistent(queueNamed("q"), "0"), nil)
	a.send(volatileMessage(queueNamed("q"), "1"), nil)
	if d := await(t, w.got); d.Destination.Name != "ActiveMQ.Advisory.NoConsumer.Queue.q" || string(d.Message.Body) != "1" {
		t.Fatalf("got %v %q", d.Destination, d.Message.Body)
	}
	a.send(persistent(topicNamed("t"), "1"), nil)
	a.send(volatileMessage(topicNamed("t"), "2"), nil)
	d := await(t, w.got)
	if d.Destination.Name != "ActiveMQ.Advisory.NoConsumer.Topic.t" || string(d.Message.Body) != "2" || d.Message.Original != topicNamed("t") {
		t.Fatalf("got %v %q from %v", d.Destination, d.Message.Body, d.Message.Original)
	}
	a.subscribe(broker.Spec{Destination: topicNamed("t")})
	r.quiet()
	a.send(volatileMessage(topicNamed("t"), "3"), nil)
	w.expectNoAdvisory(r)
}

func TestAdvisoriesOfLimits(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.QueueMessages, p.ProducerFlowControl, p.Advise.FastProducers, p.Advise.WhenFull = 1, false, true, true
		})}
	})
	w := r.watch("FULL.Queue.q", "FastProducer.Queue.q")
	a := r.connect("a")
	a.sends(queueNamed("q"), 1, 1)
	wantKind(t, a.trySend(persistent(queueNamed("q"), "2"), nil), broker.KindResourceLimit)
	w.expectAdvisories("FastProducer.Queue.q clientId=a producerId="+a.c.Info().ID+":1:1", "FULL.Queue.q usageName=maxQueueMessages usageCount=1")
}

// A wildcard subscription to all advisories does not leave an advisory topic for each deleted
// destination.
func TestWatchingAdvisoriesLeavesNoTopics(t *testing.T) {
	r := newRig(t, nil)
	w := r.watch(">")
	before := len(r.b.current().registry.allTopics())
	a := r.connect("")
	for range 50 {
		d, err := a.c.TempDestination(message.TempQueue, "")
		if err != nil {
			t.Fatal(err)
		}
		s := a.subscribe(broker.Spec{Destination: d})
		w.nextAdvisory("Consumer.Queue." + d.Name)
		if err := wait(t, s.Close); err != nil {
			t.Fatal(err)
		}
		if err := a.c.DeleteTemp(d); err != nil {
			t.Fatal(err)
		}
	}
	r.advisorIdle()
	if n := len(r.b.current().registry.allTopics()); n != before {
		t.Fatalf("%d topics, want %d", n, before)
	}
}

// A subscription counts as a watcher only of the advisory subjects that its topic name or pattern
// can match.
func TestSubjectsOfAdvisories(t *testing.T) {
	for name, want := range map[string]string{
		"ActiveMQ.Advisory.TempQueue": "TempQueue", "ActiveMQ.Advisory.Consumer.Queue.>": "Consumer", "ActiveMQ.Advisory.Consumer.*.a": "Consumer",
		"*.*.Producer.>": "Producer", "ActiveMQ.Advisory": "", "ActiveMQ.Advisory.Nothing": "", "a": "", "*": "", "ActiveMQ.Other.Queue": "",
	} {
		of := subjectsMatching(name)
		if want == "" && of != 0 || want != "" && (!of.has(want) || of&(of-1) != 0) {
			t.Errorf("%s: %b", name, of)
		}
	}
	for _, name := range []string{">", "ActiveMQ.>", "ActiveMQ.Advisory.>", "ActiveMQ.*.*.Queue.a"} {
		for _, subject := range advisorySubjects {
			if !subjectsMatching(name).has(subject) {
				t.Errorf("%s does not match the subject %s", name, subject)
			}
		}
	}
}

// Advisories for temporary destinations are never dropped, because a Java client sends to a
// temporary destination only after it has received the advisory.
func TestTemporaryDestinationsAreNeverMissed(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	first, err := a.c.TempDestination(message.TempQueue, "")
	if err != nil {
		t.Fatal(err)
	}
	advisor := &r.b.current().advisor
	advisor.waiting.Add(maxAdvisories)
	defer advisor.waiting.Add(-maxAdvisories)
	b.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic")})
	second, err := a.c.TempDestination(message.TempTopic, "")
	if err != nil {
		t.Fatal(err)
	}
	reported := map[any]bool{} // the order between two topics is undefined
	for range 2 {
		d, _ := await(t, b.got).Message.Property("orignalDestination")
		reported[d] = true
	}
	if !reported[first.String()] || !reported[second.String()] {
		t.Errorf("got advisories for %v, want %v and %v", reported, first, second)
	}
}

// The advisories for existing destinations are delivered before Subscribe returns, because
// applications list the destinations right after connecting.
func TestDestinationsAreKnownAtOnce(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sends(queueNamed("orders"), 1, 1)
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Queue")})
	if len(b.got) == 0 {
		t.Error("the queue was not advised before Subscribe returned")
	}
}

// Consumer advisories are never dropped, because a bridge forwards messages only for the consumers
// that advisories have announced.
func TestConsumersAreNeverMissed(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	b.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.>")})
	r.advisorIdle()
	advisor := &r.b.current().advisor
	advisor.waiting.Add(maxAdvisories)
	defer advisor.waiting.Add(-maxAdvisories)
	a.subscribe(broker.Spec{Destination: topicNamed("t")}).Close(nil)
	for _, want := range []string{"ConsumerAdded", "ConsumerRemoved"} {
		if got, _ := await(t, b.got).Message.Property("event"); got != want {
			t.Errorf("got event %v, want %s", got, want)
		}
	}
}

// After a failover, all clients subscribe to advisories at once.
func TestManyClientsWatchTemporaryDestinations(t *testing.T) {
	const clients = 1000
	r := newRig(t, nil)
	a := r.connect("")
	for i := range clients {
		a.subscribe(broker.Spec{Destination: topicNamed(fmt.Sprint(i))})
	}
	if _, err := a.c.TempDestination(message.TempQueue, ""); err != nil {
		t.Fatal(err)
	}
	all := make([]*client, clients)
	for i := range all {
		all[i] = r.connectAs(broker.ConnInfo{})
		all[i].subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic")})
	}
	for _, o := range all {
		await(t, o.got)
	}
}

// If a connection closes before announce is called for its advisory subscription, the subscription
// is not counted as a watcher. Otherwise the broker would keep generating advisories without a
// subscriber.
func TestAnnounceAfterClose(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	s := a.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Connection")})
	a.c.Close()
	s.announce()
	if n := r.b.current().advisor.watchers[slices.Index(advisorySubjects[:], "Connection")].Load(); n != 0 {
		t.Errorf("%d subscriptions are counted, want 0", n)
	}
}

func forwardAdvisories(c *Config, subject string) {
	c.Virtual.Composites = []policy.Composite{{Destination: topicNamed(broker.AdvisoryPrefix + subject), Forward: []policy.Forward{{Destination: queueNamed("log")}}}}
}

// The connection that forwards an advisory must not cause the next one.
func TestForwardedConnectionAdvisoriesEnd(t *testing.T) {
	r := newRig(t, func(c *Config) { forwardAdvisories(c, "Connection") })
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: queueNamed("log")})
	for range 5 {
		if event, _ := a.expect("")[0].Message.Property("event"); event != "ConnectionStarted" {
			t.Fatalf("got %v, but no client has disconnected", event)
		}
		r.connect("")
	}
}

// The limits of a queue do not count the message that an advisory refers to.
func TestForwardedAdvisoryKeepsNoUncountedBody(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPolicy(func(p *policy.Policy) { p.Advise.Delivery = true })(c)
		forwardAdvisories(c, "MessageDelivered.>")
	})
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: queueNamed("log")})
	a.sends(queueNamed("q"), 1, 1)
	if body := a.expect("")[0].Message.Attached.(*broker.Advisory).Message.Body; body != nil {
		t.Errorf("the advisory keeps the body %q", body)
	}
}

// A refused forward must not cause an advisory that is forwarded and refused in turn.
func TestForwardedFullAdvisoriesEnd(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPolicy(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl, p.Advise.WhenFull = 1, false, true })(c)
		forwardAdvisories(c, "FULL.>")
	})
	w, a := r.watch("FULL.>"), r.connect("a")
	a.sends(queueNamed("log"), 1, 1)
	wantKind(t, a.trySend(persistent(queueNamed("log"), "2"), nil), broker.KindResourceLimit)
	w.expectAdvisories("FULL.Queue.log clientId=a")
	r.until("the forward has ended", func() bool { return r.b.current().advisor.unsent.bytes.Load() == 0 })
	w.expectNoAdvisory(r)
}
