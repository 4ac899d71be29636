package beside

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/quorate/quorate/client"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/migrate"
)

// A wayBack tests a migration from Quorate to a real ActiveMQ. The maps hold the brokers' addresses
// by protocol.
type wayBack struct {
	*testing.T
	ctx               context.Context
	activemq, quorate map[string]string
}

func TestWayBack(t *testing.T) {
	both := pair(t, "wayback.xml", "stomp", "openwire", "amqp", "mqtt")
	for name, test := range map[string]func(*wayBack){
		"fan-out of topics": topicFanOut, "fan-out of queues": queueFanOut, "consumer of a copy": consumerOfCopy,
		"one client": subscriptionsOfOneClient, "protocols": consumersOfEachProtocol, "schedule": scheduleInBothDirections,
		"wildcards": wildcardQueues, "unlisted queue": unlistedQueue, "routed job": routedJob, "replays": replayedMessages,
		"queue first": queueBeforeTopic, "selector cache": cachedSelector,
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			test(&wayBack{t, ctx, both[0], both[1]})
		})
	}
	t.Run("flow control", func(t *testing.T) { blockedBatch(&wayBack{t, t.Context(), both[0], both[1]}) }) // last, because ActiveMQ keeps the blocked connection
}

// A batch that exceeds ActiveMQ's memory limit ends the run, and stays available at the source.
func blockedBatch(w *wayBack) {
	w.send(w.quorate, "/queue/small", 0, 500)
	_, err := migrate.Run(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.quorate["openwire"]}, To: migrate.Broker{URL: "tcp://" + w.activemq["openwire"]}})
	if err == nil || !strings.Contains(err.Error(), "flow control") {
		w.Fatalf("the run ended with %v", err)
	}
	p, err := migrate.Survey(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.quorate["openwire"]}})
	if err != nil || len(p.Left) > 0 {
		w.Errorf("a batch is locked: %+v, %v", p, err)
	}
}

// The records of the staged jobs exceed ActiveMQ's maxPageSize.
func scheduleInBothDirections(w *wayBack) {
	const jobs = 450
	c := w.dial(w.quorate, "")
	defer c.Close()
	for i := range jobs {
		w.check(c.Send(w.ctx, &client.Message{Destination: "/queue/later", Persistent: true, Headers: []frame.Header{{Name: "AMQ_SCHEDULED_DELAY", Value: fmt.Sprint(3_600_000 + 1000*i)}}}))
	}
	for _, way := range [][2]map[string]string{{w.quorate, w.activemq}, {w.activemq, w.quorate}} {
		o := migrate.Options{From: migrate.Broker{URL: "tcp://" + way[0]["openwire"]}, To: migrate.Broker{URL: "tcp://" + way[1]["openwire"]},
			Takes: func(d string) bool { return d == "queue://later" }}
		_, err := migrate.Run(w.ctx, o)
		w.check(err)
		if p, err := migrate.Survey(w.ctx, migrate.Options{From: o.To}); err != nil || p.Scheduled != jobs {
			w.Fatalf("got %+v, %v, want %d scheduled messages", p, err, jobs)
		}
	}
	w.check(c.Send(w.ctx, &client.Message{Destination: "/topic/ActiveMQ.Scheduler.Management", Persistent: true, Headers: []frame.Header{{Name: "AMQ_SCHEDULER_ACTION", Value: "REMOVEALL"}}}))
}

func topicFanOut(w *wayBack) {
	for topic, queue := range map[string]string{"VirtualTopic.a": "Consumer.A.VirtualTopic.a", "Orders.eu": "Team.A.Orders.eu", "news": "news.archive"} {
		for _, broker := range []map[string]string{w.activemq, w.quorate} {
			w.expect(broker, "/queue/"+queue, "", 0, 0)
			w.expect(broker, "/topic/"+topic, topic, 0, 0)
		}
		w.send(w.activemq, "/topic/"+topic, 0, 5) // these messages are migrated in both directions
		w.move(w.activemq, w.quorate, 0)
		w.send(w.quorate, "/topic/"+topic, 5, 450)
		w.move(w.quorate, w.activemq, 0)
		w.expect(w.activemq, "/queue/"+queue, "", 0, 450)
		w.expect(w.activemq, "/topic/"+topic, topic, 0, 450)
		w.expect(w.activemq, "/queue/ActiveMQ.DLQ", "", 0, 0)
	}
}

// ActiveMQ dead-letters the unwanted copies if they have the ids of the queue's own messages.
func queueBeforeTopic(w *wayBack) {
	const topic, queue = "/topic/VirtualTopic.last", "/queue/Consumer.A.VirtualTopic.last"
	w.expect(w.quorate, queue, "", 0, 0)
	w.expect(w.quorate, topic, "last", 0, 0)
	w.send(w.quorate, topic, 0, 5)
	_, err := migrate.Run(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.quorate["openwire"]}, To: migrate.Broker{URL: "tcp://" + w.activemq["openwire"]},
		Takes: func(d string) bool { return d == "queue://Consumer.A.VirtualTopic.last" }})
	w.check(err)
	w.expect(w.activemq, queue, "", 0, 5)
	w.move(w.quorate, w.activemq, 0)
	w.expect(w.activemq, topic, "last", 0, 5)
	w.expect(w.activemq, queue, "", 0, 0)
	w.expect(w.activemq, "/queue/ActiveMQ.DLQ", "", 0, 0)
}

// The selector that finds the unwanted copies must not replace the application's entry in ActiveMQ's cache.
func cachedSelector(w *wayBack) {
	const topic, queue = "/topic/Selected.a", "/queue/Aware.A.Selected.a"
	w.expect(w.activemq, queue, "", 0, 0)
	w.expect(w.quorate, topic, "selected", 0, 0)
	for n := range 2 { // the browser of the second move would remove the entry of a consumer without a selector
		w.send(w.quorate, topic, n, n+1)
		w.move(w.quorate, w.activemq, 0)
	}
	w.send(w.activemq, topic, 2, 3)
	w.expect(w.activemq, topic, "selected", 0, 3)
	w.expect(w.activemq, queue, "", 2, 3)

	c := w.dial(w.activemq, "")
	defer c.Close()
	_, err := c.Subscribe(w.ctx, client.Spec{Destination: queue, Selector: "region = 'eu'"})
	w.check(err)
	w.move(w.activemq, w.quorate, 0) // beside a second entry, the first would end with any consumer without a selector
	w.send(w.activemq, topic, 3, 4)
	w.expect(w.activemq, topic, "selected", 3, 4)
	w.expect(w.activemq, queue, "", 3, 4)
}

// ActiveMQ gives a consumer of either queue the messages of both.
func wildcardQueues(w *wayBack) {
	w.send(w.activemq, "/queue/wild.*", 0, 30)
	w.send(w.activemq, "/queue/wild.a", 30, 60)
	w.move(w.activemq, w.quorate, 0)
	w.move(w.quorate, w.activemq, 0)
	w.move(w.activemq, w.quorate, 0)
	w.expect(w.quorate, "/queue/wild.b", "", 0, 30)
	w.expect(w.quorate, "/queue/wild.a", "", 30, 60)
}

// ActiveMQ creates a wildcard consumer queue without an advisory.
func unlistedQueue(w *wayBack) {
	const queue = "/queue/Team.B.Orders.unlisted.>"
	w.expect(w.activemq, queue, "", 0, 0)
	w.send(w.activemq, "/topic/Orders.unlisted.a", 0, 3)
	w.move(w.activemq, w.quorate, 0)
	w.expect(w.activemq, queue, "", 0, 0)
	w.expect(w.quorate, queue, "", 0, 3)
}

// ActiveMQ replays recent messages to the first consumer of the queue, and advisories to every subscriber.
func replayedMessages(w *wayBack) {
	const queue = "/queue/Consumer.A.VirtualTopic.replayed"
	w.expect(w.activemq, queue, "", 0, 0)
	w.send(w.activemq, "/topic/VirtualTopic.replayed", 0, 5)
	w.move(w.activemq, w.quorate, 0)
	w.expect(w.quorate, queue, "", 0, 5)
}

// A partial move leaves only the job whose queue feeds a subscription that stays.
func routedJob(w *wayBack) {
	w.expect(w.activemq, "/topic/routed.out", "routed", 0, 0)
	send := func(broker map[string]string, to, header, value string) {
		c := w.dial(broker, "")
		defer c.Close()
		w.check(c.Send(w.ctx, &client.Message{Destination: to, Persistent: true, Headers: []frame.Header{{Name: header, Value: value}}}))
	}
	send(w.activemq, "/queue/routed.in", "AMQ_SCHEDULED_DELAY", "3600000")
	send(w.activemq, "/queue/routed.not", "AMQ_SCHEDULED_DELAY", "7200000")
	o := migrate.Options{From: migrate.Broker{URL: "tcp://" + w.activemq["openwire"]}, To: migrate.Broker{URL: "tcp://" + w.quorate["openwire"]},
		Takes: func(d string) bool { return strings.HasPrefix(d, "queue://routed.") }}
	_, err := migrate.Run(w.ctx, o)
	w.check(err)
	if p, err := migrate.Survey(w.ctx, o); err != nil || p.Scheduled != 1 {
		w.Errorf("ActiveMQ has %+v, %v, want one scheduled message", p, err)
	}
	w.move(w.activemq, w.quorate, 0)
	send(w.quorate, "/topic/ActiveMQ.Scheduler.Management", "AMQ_SCHEDULER_ACTION", "REMOVEALL")
}

// A probe must not create the refused queue, or the next pass would accept it.
func TestWayBackOfSessionQueues(t *testing.T) {
	both := pair(t, "wayback.xml", "stomp", "openwire", "amqp", "mqtt")
	w := &wayBack{t, t.Context(), both[0], both[1]}
	w.send(w.activemq, "/queue/Consumer.c:AT_LEAST_ONCE.VirtualTopic.t", 0, 1)
	w.send(w.quorate, "/queue/Consumer.c:EXACTLY_ONCE.VirtualTopic.t", 0, 1)
	w.move(w.quorate, w.activemq, 1)
}

func TestHiddenStateOfSource(t *testing.T) {
	both := pair(t, "wayback.xml", "stomp", "openwire", "amqp", "mqtt")
	w := &wayBack{t, t.Context(), both[0], both[1]}
	c := w.dial(w.activemq, "")
	defer c.Close()

	// Only a job names the topic of this queue. Each probe of a dead.> topic creates a dead letter queue.
	const queue = "Consumer.A.VirtualTopic.job.>"
	w.expect(w.activemq, "/queue/"+queue, "", 0, 0)
	w.check(c.Send(w.ctx, &client.Message{Destination: "/topic/VirtualTopic.job.a", Persistent: true, Headers: []frame.Header{{Name: "AMQ_SCHEDULED_DELAY", Value: "3600000"}}}))
	for i := range 20 {
		w.send(w.activemq, fmt.Sprint("/topic/dead.", i), 0, 1)
	}
	w.move(w.activemq, w.quorate, 0)
	p, err := migrate.Survey(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.quorate["openwire"]}})
	w.check(err)
	if len(p.Queues) != 11 || p.Queues[10].Name != queue {
		t.Errorf("Quorate has %v, want 10 dead letter queues and %s", p.Queues, queue)
	}

	for range 2 { // the second message fills the memory
		w.check(c.Send(w.ctx, &client.Message{Destination: "/temp-queue/full", Persistent: true, Body: make([]byte, 33<<20)}))
	}
	if left := w.move(w.activemq, w.quorate, 1); !strings.Contains(left[0].Why, "memory is full") {
		t.Errorf("left: %v", left)
	}
}

// The jobs exceed ActiveMQ's memory limit. A full memory would block the producer, and the scheduler too.
func TestListOfJobsLeavesMemoryFree(t *testing.T) {
	both := pair(t, "wayback.xml", "stomp", "openwire", "amqp", "mqtt")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	w := &wayBack{t, ctx, both[0], both[1]}
	c := w.dial(w.activemq, "")
	defer c.Close()
	const jobs = 80
	for range jobs {
		w.check(c.Send(ctx, &client.Message{Destination: "/queue/later", Persistent: true, Body: make([]byte, 1<<20), Headers: []frame.Header{{Name: "AMQ_SCHEDULED_DELAY", Value: "3600000"}}}))
	}
	p, err := migrate.Survey(ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.activemq["openwire"]}, Takes: func(string) bool { // called for each listed job
		w.check(c.Send(ctx, &client.Message{Destination: "/queue/now", Persistent: true}))
		return true
	}})
	if err != nil || p.Scheduled != jobs {
		t.Errorf("ActiveMQ has %+v, %v, want %d scheduled messages", p, err, jobs)
	}
}

func queueFanOut(w *wayBack) {
	w.send(w.quorate, "/queue/work", 0, 500)
	w.move(w.quorate, w.activemq, 0)
	w.expect(w.activemq, "/queue/work", "", 0, 500)
	w.expect(w.activemq, "/queue/audit", "", 0, 500)
	w.expect(w.activemq, "/queue/xseven", "", 7, 8)
}

// If ActiveMQ has a consumer on a queue of the virtual topic, that consumer would receive the
// copies of migrated messages before the migration removes them. The subscription is therefore not
// migrated.
func consumerOfCopy(w *wayBack) {
	const topic, queue = "/topic/VirtualTopic.b", "/queue/Consumer.A.VirtualTopic.b"
	w.expect(w.quorate, topic, "b", 0, 0)
	w.send(w.quorate, topic, 0, 3)
	c := w.dial(w.activemq, "")
	sub, err := c.Subscribe(w.ctx, client.Spec{Destination: queue})
	w.check(err)
	if left := w.move(w.quorate, w.activemq, 1); !strings.Contains(left[0].Why, "Consumer.A.VirtualTopic.b, which has consumers") {
		w.Errorf("left: %v", left)
	}
	w.check(sub.Unsubscribe(w.ctx))
	c.Close()
	w.move(w.quorate, w.activemq, 0)
	w.expect(w.activemq, topic, "b", 0, 3)
	w.expect(w.activemq, queue, "", 0, 0)
}

func subscriptionsOfOneClient(w *wayBack) {
	subscriptions := [][2]string{{"early", "/topic/one.a"}, {"late", "/topic/one.a"}, {"wildcard", "/topic/one.>"}}
	for i, s := range subscriptions {
		w.expect(w.activemq, s[1], s[0], 0, 0)
		w.expect(w.quorate, s[1], s[0], 0, 0)
		w.send(w.quorate, "/topic/one.a", 4*i, 4*i+4)
	}
	w.move(w.quorate, w.activemq, 0)
	for i, s := range subscriptions {
		w.expect(w.activemq, s[1], s[0], 4*i, 12)
	}
}

// AMQP and MQTT consumers find their subscriptions on ActiveMQ after the migration, and can
// acknowledge the migrated messages.
func consumersOfEachProtocol(w *wayBack) {
	w.receiveAMQP(w.quorate, "topic://all", 0)
	playMQTT(w.T, w.quorate, "d> connect device lasting\nd> subscribe 1 x/all\nd> disconnect\np> connect sender"+strings.Repeat("\np> publish 1 x/all text", 3))
	w.send(w.quorate, "/topic/all", 0, 3)
	w.send(w.quorate, "/queue/all", 0, 3)
	w.move(w.quorate, w.activemq, 0)
	w.receiveAMQP(w.activemq, "topic://all", 3)
	w.receiveAMQP(w.activemq, "queue://all", 3)
	if seen := playMQTT(w.T, w.activemq, "d> connect device lasting\nd<\nd<\nd<\nd> disconnect"); strings.Count(seen, "with QoS 1") != 3 {
		w.Errorf("the MQTT client received:\n%s", seen)
	}
	p, err := migrate.Survey(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + w.activemq["openwire"]}, CountSubscriptions: true,
		Takes: func(d string) bool { return strings.HasSuffix(d, "all") }})
	w.check(err)
	if len(p.Subscriptions) != 2 || p.Queues[0].Messages > 0 || slices.ContainsFunc(p.Subscriptions, func(s migrate.Subscription) bool { return s.Messages > 0 }) {
		w.Errorf("after the acknowledgements ActiveMQ has %+v", p)
	}
}

func (w *wayBack) receiveAMQP(broker map[string]string, address string, n int) {
	c, err := amqp.Dial(w.ctx, "amqp://"+broker["amqp"], &amqp.ConnOptions{ContainerID: "amqp", SASLType: amqp.SASLTypeAnonymous()})
	w.check(err)
	defer c.Close() // closing the link would remove a durable subscription
	s, err := c.NewSession(w.ctx, nil)
	w.check(err)
	r, err := s.NewReceiver(w.ctx, address, &amqp.ReceiverOptions{Name: "link", Credit: 10, SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever})
	w.check(err)
	for i := range n {
		m, err := r.Receive(w.ctx, nil)
		w.check(err)
		if m.Value != fmt.Sprint(i) {
			w.Errorf("%s: message %d is %v", address, i, m.Value)
		}
		w.check(r.AcceptMessage(w.ctx, m))
	}
	_, err = s.NewSender(w.ctx, "queue://flush", nil) // the broker answers after it has processed the dispositions
	w.check(err)
}

func (w *wayBack) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *wayBack) dial(broker map[string]string, id string) *client.Client {
	w.Helper()
	c, err := client.Dial(w.ctx, "stomp://"+broker["stomp"], client.Options{ClientID: id})
	w.check(err)
	return c
}

// send sends the numbers from first to end-1.
func (w *wayBack) send(broker map[string]string, destination string, first, end int) {
	w.Helper()
	c := w.dial(broker, "")
	defer c.Close()
	for n := first; n < end; n++ {
		w.check(c.Send(w.ctx, &client.Message{Destination: destination, Persistent: true, Text: true, Body: fmt.Append(nil, n),
			Headers: []frame.Header{{Name: "n", Value: fmt.Sprint(n)}}}))
	}
}

// expect consumes a queue or a durable subscription, which must hold exactly the numbers from first to end-1.
func (w *wayBack) expect(broker map[string]string, destination, subscription string, first, end int) {
	w.Helper()
	c := w.dial(broker, "application")
	defer c.Close()
	sub, err := c.Subscribe(w.ctx, client.Spec{Destination: destination, Durable: subscription})
	w.check(err)
	for n := first; n < end; n++ {
		d, err := sub.Receive(w.ctx)
		w.check(err)
		if string(d.Body) != fmt.Sprint(n) {
			w.Fatalf("%s %s: received %s, want %d", destination, subscription, d.Body, n)
		}
		w.check(d.Ack(w.ctx))
	}
	quiet, cancel := context.WithTimeout(w.ctx, 300*time.Millisecond)
	defer cancel()
	if d, err := sub.Receive(quiet); err == nil {
		w.Fatalf("%s %s: received the extra message %s", destination, subscription, d.Body)
	}
}

// move migrates everything and checks the number of queues and subscriptions that are left behind.
func (w *wayBack) move(from, to map[string]string, left int) []migrate.Left {
	w.Helper()
	defer func(began time.Time) { w.Logf("the move took %v", time.Since(began)) }(time.Now())
	p, err := migrate.Run(w.ctx, migrate.Options{From: migrate.Broker{URL: "tcp://" + from["openwire"]}, To: migrate.Broker{URL: "tcp://" + to["openwire"]},
		Say: func(text string) { w.Log(text) }})
	w.check(err)
	if len(p.Left) != left {
		w.Fatalf("left: %v", p.Left)
	}
	return p.Left
}
