package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A flow is a group of clients that use one feature, with destinations of their own.
type flow struct {
	*Workload
	name    string // prefix of its destinations and clients
	clients int
}

var flows = []struct {
	name  string
	start func(*flow)
}{
	{"single", (*flow).single},
	{"backlog", (*flow).backlog},
	{"shared", (*flow).shared},
	{"selected", (*flow).selected},
	{"fanout", (*flow).fanout},
	{"topic", (*flow).topic},
	{"pipeline", (*flow).pipeline},
	{"limited", (*flow).limited},
	{"dead", (*flow).deadLetters},
	{"scheduled", (*flow).scheduled},
	{"canceled", (*flow).canceled},
	{"private", (*flow).private},
	{"async", (*flow).async},
	{"moved", (*flow).moved},
	{"purged", (*flow).purged},
	{"untouched", (*flow).untouched},
	{"erased", (*flow).erased},
}

const queueLimit = 8 // of the flow limited

// Policies returns the element of activemq.xml that the flows need. window is the number of messages
// that a queue caches.
func Policies(window int) string {
	return fmt.Sprintf(`<destinationPolicy><policyMap><policyEntries>
  <policyEntry queue=">" windowMessages="%[1]d"/>
  <policyEntry queue="limited.>" maxQueueMessages="%[2]d" maxQueueBytes="16000" producerFlowControl="false"/>
  <policyEntry queue="moved.*.short" maxQueueMessages="5" overflow="dropOldest"/>
  <policyEntry queue="dead.>" windowMessages="%[1]d"><deadLetterStrategy>
    <individualDeadLetterStrategy queuePrefix="DLQ." processNonPersistent="true"/>
  </deadLetterStrategy></policyEntry>
  <policyEntry queue="purged.>" windowMessages="%[1]d" memoryLimit="16kb" producerFlowControl="false"/>
  <policyEntry queue="stock.>" windowMessages="3" memoryLimit="16kb" producerFlowControl="false"/>
</policyEntries></policyMap></destinationPolicy>`, window, queueLimit)
}

func (f *flow) clientName(role string) string {
	f.clients++
	return fmt.Sprint(f.name, "-", role, f.clients)
}

func (f *flow) client(role string) *client {
	return &client{
		Workload: f.Workload, name: f.clientName(role), site: f.Cluster, protocol: oneOf(f.Workload, stomp, openWire, amqp),
		waiting: map[string]func(error){}, changed: make(chan struct{}, 1),
	}
}

// queue returns the route to a new queue.
func (f *flow) queue(suffix string, rules checker.Target) route {
	rules.Name = f.name + suffix
	return route{destination: "/queue/" + rules.Name, boxes: []*checker.Target{&rules}}
}

// producer starts a producer. The caller may change it, because it runs only after Start has returned.
func (f *flow) producer(to ...route) *producer {
	p := &producer{client: f.client("p"), routes: to}
	p.resends = p.protocol != amqp && f.chance(3)
	p.volatile = !p.resends && !f.chance(3)
	p.start()
	return p
}

// consumer is like producer, for a consumer of the route's first target.
func (f *flow) consumer(of route, headers ...string) *consumer {
	c := &consumer{client: f.client("c"), source: of.destination, box: of.boxes[0], headers: headers}
	c.start()
	return c
}

func (r route) with(headers ...string) route {
	r.headers = headers
	return r
}

func (r route) at(destination string) route {
	r.destination = destination
	return r
}

func (f *flow) single() {
	q := f.queue("", checker.Target{Ordered: true})
	f.replayable(q)
	f.producer(q)
	f.producer(q)
	f.consumer(q)
}

// backlog keeps large messages in the store while the log moves on. They expire long after the round.
func (f *flow) backlog() {
	q := f.queue("", checker.Target{Ordered: true}).with("expires", fmt.Sprint(time.Now().Add(time.Hour).UnixMilli()))
	f.replayable(q)
	q.padding = 6 << 10
	f.producer(q)
	f.consumer(q).late = true
}

// untouched checks that a change of master flags no message of a queue without a consumer. In planned operations, the
// queue may also have a consumer that holds only the first message.
func (f *flow) untouched() {
	q := f.queue("", checker.Target{Ordered: true})
	f.replayable(q)
	f.producer(q).volatile = false
	c := f.consumer(q)
	c.protocol, c.exact = stomp, true
	c.stalls = !f.Crashes && !f.chance(4)
	c.late = !c.stalls
}

func (f *flow) shared() {
	q := f.queue("", checker.Target{})
	f.replayable(q)
	f.producer(q, q, q.with("JMSXGroupID", "g"), q.with("JMSXGroupID", "h"))
	for range 3 {
		f.consumer(q)
	}
}

func (f *flow) selected() {
	x, y := f.queue("", checker.Target{Ordered: true}), f.queue("", checker.Target{Ordered: true})
	f.replayable(x)
	f.producer(x.with("kind", "x"), y.with("kind", "y"))
	f.consumer(x, "selector", "kind = 'x'")
	f.consumer(y, "selector", "kind = 'y'")
}

// fanout sends to two queues at once. A wildcard consumer reads one of them and a third queue.
func (f *flow) fanout() {
	a, b := f.queue(".a", checker.Target{Ordered: true}), f.queue(".b.x", checker.Target{Ordered: true})
	both := route{destination: a.destination + "," + b.boxes[0].Name, boxes: append(a.boxes, b.boxes...)}
	f.producer(both, b.at("/queue/"+f.name+".b.y")).protocol = openWire
	f.replayable(a)
	f.consumer(a)
	f.consumer(b.at("/queue/" + f.name + ".b.*"))
}

// topic has a durable subscriber and an MQTT session, and publishers of MQTT and another protocol.
func (f *flow) topic() {
	t := f.queue("", checker.Target{Ordered: true}).at("/topic/" + f.name)
	durable := f.consumer(t, "activemq.subscriptionName", "durable")
	newDevice := func(role string) *device {
		return &device{Workload: f.Workload, name: f.clientName(role), topic: strings.ReplaceAll(f.name, ".", "/"), qos: oneOf[byte](f.Workload, 1, 2, 2)}
	}
	sub, pub := newDevice("c"), newDevice("p")
	sub.box, sub.received = &checker.Target{Name: sub.name, Ordered: true}, map[uint16]*checker.Request{}
	t.boxes = append(t.boxes, sub.box)
	ready := func() bool { return durable.subscribed && sub.subscribed }
	spawn(f.consuming, sub.name, sub.subscribe)
	spawn(f.producing, pub.name, func() { pub.publish(ready, t.boxes) })
	p := f.producer(t)
	p.ready, p.volatile = ready, false
}

// resumed has a non-durable subscriber that reconnects as the same client. It misses no message while the master stays.
func (f *flow) resumed() {
	t := f.queue("", checker.Target{Ordered: true}).at("/topic/" + f.name)
	c := f.consumer(t)
	c.protocol, c.resumes = openWire, true
	f.producer(t).ready = func() bool { return c.subscribed }
}

// pipeline consumes and sends in one transaction, which is local or XA.
func (f *flow) pipeline() {
	in, out := f.queue(".in", checker.Target{}), f.queue(".out", checker.Target{})
	f.replayable(in, out)
	p := f.producer(in)
	if p.xa = p.protocol == openWire; p.xa {
		p.useXA()
	}
	for range 2 {
		c := f.consumer(in)
		c.forward = &producer{client: c.client, routes: []route{out}}
		if c.xa = c.protocol == openWire; c.xa {
			c.useXA()
			p.volatile = false // a handover discards a non-persistent message that a prepared branch has acknowledged
		}
	}
	f.consumer(out)
}

func (c *client) useXA() { c.fragile, c.refusals = true, append(c.refusals, "XAException") }

// limited fills a short queue. STOMP closes the connection at the limit, which keeps the order.
func (f *flow) limited() {
	q := f.queue("", checker.Target{Ordered: true, Limited: true})
	q.small = true
	p := f.producer(q)
	if p.fragile, p.refusals = true, []string{"limit", "ResourceAllocation"}; p.resends || f.chance(2) {
		p.protocol, p.resends, p.volatile = stomp, true, false
	}
	f.consumer(q)
	f.operator(func() {
		var d api.Destination
		if f.Cluster.Ask("GET", "/queues/"+f.name, nil, &d) == nil && d.Messages > queueLimit {
			f.Fail("%s has %d messages, but its limit is %d", f.name, d.Messages, queueLimit)
		}
	})
}

// deadLetters rejects messages and lets them expire. An operator may retry them.
func (f *flow) deadLetters() {
	retries := f.chance(2)
	q := f.queue("", checker.Target{Unflagged: retries})
	expiring := q
	expiring.lifetime = 2 * time.Second
	f.producer(q, q, expiring)
	f.consumer(q).rejects = true
	f.consumer(q.at("/queue/DLQ." + f.name)).late = retries
	if retries {
		f.operator(func() { f.command("/queues/DLQ."+f.name+"/retry", api.Selection{All: true}) })
	}
}

func (f *flow) scheduled() {
	q := f.queue("", checker.Target{})
	f.replayable(q)
	q.delay = 3 * time.Second
	f.producer(q)
	f.consumer(q)
}

// canceled schedules each message for another day, and cancels it. No job may remain. The jobs go to the
// bin, from which an operator deletes them at the end.
func (f *flow) canceled() {
	const day = 24 * time.Hour
	c := f.client("p")
	if c.protocol = stomp; f.Crashes {
		c.refusals = []string{"Internal error"} // a damaged index can hide the jobs until it is repaired
	}
	send := func(headers ...string) {
		c.think()
		for c.connect(); c.call("SEND", []byte{}, headers...) != nil; {
			c.connect()
		}
	}
	spawn(f.producing, c.name, func() {
		var jobs uint64
		for delay := day; !closed(f.finishing) && delay < maxMessages*day; delay += day {
			jobs++
			due := time.Now().Add(delay)
			send("destination", "/queue/"+f.name, "persistent", "true", "duplicate-id", c.newID(), "AMQ_SCHEDULED_DELAY", fmt.Sprint(delay.Milliseconds()))
			send("destination", "/topic/ActiveMQ.Scheduler.Management", "persistent", "false", "AMQ_SCHEDULER_ACTION", "REMOVEALL",
				"ACTION_START_TIME", fmt.Sprint(due.Add(-day/2).UnixMilli()), "ACTION_END_TIME", fmt.Sprint(due.Add(day/2).UnixMilli()))
		}
		c.disconnect()
		<-f.finishing
		f.await(func() error { return f.checkBinnedJobs(jobs) })
		f.whileDraining(func() {
			f.eachInBin(func(entry api.Discard) {
				if entry.Scheduled {
					f.request("DELETE", "/bin/"+entry.ID, nil)
				}
			})
		})
	})
}

// checkBinnedJobs returns an error unless the bin holds the given number of jobs.
func (f *flow) checkBinnedJobs(want uint64) error {
	var got uint64
	f.eachInBin(func(entry api.Discard) {
		if entry.Scheduled {
			got += entry.Messages
		}
	})
	if got != want {
		return fmt.Errorf("%d jobs were canceled, but the bin has %d", want, got)
	}
	return nil
}

// eachInBin visits the entries of the bin, or none if the master does not answer.
func (f *flow) eachInBin(visit func(api.Discard)) {
	var bin api.List[api.Discard]
	if f.Cluster.Ask("GET", "/bin?limit=1000", nil, &bin) == nil {
		for _, entry := range bin.Items {
			visit(entry)
		}
	}
}

// whileDraining starts an operator who repeats step from the end of the faults until the brokers are empty.
func (f *flow) whileDraining(step func()) {
	spawn(f.consuming, f.clientName("o"), func() {
		for <-f.finishing; !closed(f.drained); time.Sleep(time.Second) {
			step()
		}
	})
}

// private sends to the client's own temporary queue or non-durable subscription. The messages must
// arrive as long as the connection stays open.
func (f *flow) private() {
	c := &consumer{client: f.client("c"), box: new(checker.Target)}
	p := &producer{client: c.client, volatile: true}
	c.fragile = f.Crashes // a disconnect reports the loss of its messages
	kind := "/topic/"
	if f.chance(2) {
		c.protocol, kind = stomp, "/temp-queue/"
	}
	spawn(f.consuming, c.name, func() {
		for !closed(f.drained) {
			if c.connect() {
				f.history.Emptied(c.box)
				q := f.queue("."+c.newID(), checker.Target{Ordered: true})
				c.box, c.source = q.boxes[0], kind+q.boxes[0].Name
				p.routes = []route{q.at(c.source)}
				c.subscribe()
			}
			c.think()
			switch {
			case !closed(f.finishing) && p.sent < maxMessages && (len(c.held) == 0 || !f.chance(3)):
				p.send()
				c.awaitAnswers(12)
			case len(c.held) > 0:
				c.acknowledge()
			default:
				c.idle()
			}
		}
		c.disconnect()
	})
}

// async sends without confirmations. A planned operation must not lose such a message, even if an
// open browser forces a disconnect.
func (f *flow) async() {
	q := f.queue("", checker.Target{Ordered: !f.Crashes})
	f.consumer(q)
	p := &producer{client: f.client("p"), routes: []route{q}, volatile: true}
	browses := f.chance(2)
	p.protocol, p.fragile, p.receive = openWire, browses, func(*wire.Frame) {}
	send := func() {
		r := f.history.Begin()
		body, headers := p.compose(r)
		if r.Submit(); !f.Crashes {
			r.Confirm()
		}
		p.post(nil, "SEND", body, headers...)
	}
	p.parting = func() { // the application notices the disconnect late, and reconnects at once
		for range 4 {
			send()
		}
		f.Hurry(10 * ms)
	}
	spawn(f.producing, p.name, func() {
		for ; !closed(f.finishing) && p.sent < maxMessages; f.think() {
			if p.connect() && browses {
				p.post(nil, "SUBSCRIBE", nil, "id", "1", "destination", q.destination, "browser", "true", "activemq.prefetchSize", "1")
			}
			send()
		}
		p.disconnect()
		time.Sleep(time.Second) // simulated time: no reply shows when the last send is stored, and its consumer must still run then
	})
}

// moved lets an operator move messages back and forth between two queues. The second queue may be
// too short, and must not drop messages to make room.
func (f *flow) moved() {
	q := f.queue(".a", checker.Target{Unflagged: true})
	f.producer(q)
	f.consumer(q).late = f.chance(2)
	other := f.name + oneOf(f.Workload, ".b", ".b", ".short")
	f.consumer(q.at("/queue/" + other)).late = f.chance(2)
	f.shuttle(f.name+".a", other)
}

// shuttle starts an operator who moves messages back and forth.
func (f *flow) shuttle(from, to string) {
	f.operator(func() {
		f.command("/queues/"+from+"/move", api.Selection{All: true, Most: 20, To: "queue://" + to})
		from, to = to, from
	})
}

// purged lets an operator purge and remove messages, delete their queue, and restore all of them from the bin.
func (f *flow) purged() {
	late := f.chance(2)
	q := f.queue("", checker.Target{Unflagged: true, Repeats: !late}) // a purge includes the messages that consumers hold
	p := f.producer(q)
	p.fragile, p.refusals = true, []string{"deleted", "Invalid destination", "In use"} // a send or commit can lose the race with a slow deletion
	c := f.consumer(q)
	c.late, c.fragile, c.refusals = late, true, []string{""} // a transaction fails if its message was purged
	restore := func() {
		f.eachInBin(func(entry api.Discard) {
			if !entry.Scheduled { // these belong to the flow canceled
				f.command("/bin/"+entry.ID+"/restore", nil)
			}
		})
	}
	begin := time.Now().Add(f.upTo(2 * time.Second)) // a node may be down at the first use of the bin
	f.operator(func() {
		time.Sleep(time.Until(begin))
		switch f.Rand.IntN(7) {
		case 0, 1:
			f.command("/queues/"+f.name+"/purge", nil)
		case 2, 3:
			f.command("/queues/"+f.name+"/remove", api.Selection{All: true, Most: 5})
		case 4:
			f.request("DELETE", "/queues/"+f.name, nil)
		default:
			restore()
		}
	})
	f.whileDraining(restore)
}

// bridged sends messages across the bridge in both directions.
func (f *flow) bridged() {
	out, in := f.queue(".out", checker.Target{}), f.queue(".in", checker.Target{})
	f.forwarded = out.boxes[0]
	near, far := f.producer(out), f.producer(in)
	if f.Crashes { // a broker remembers the forwarded non-persistent messages only in memory
		near.volatile, far.volatile = false, false
	}
	f.consumer(out).site, far.site = f.Remote, f.Remote
	f.consumer(in)
	if f.chance(2) {
		f.consumer(out.at(out.destination + "2")).site = f.Remote
		f.shuttle(f.name+".out", f.name+".out2")
	}
}

// operator calls step now and then until the faults have ended.
func (f *flow) operator(step func()) {
	spawn(f.producing, f.clientName("o"), func() {
		for n := 0; !closed(f.finishing) && n < 60; f.think() {
			if f.chance(3) {
				n++
				step()
			}
		}
	})
}

// command runs an operator's command. No message may be lost, whether it succeeds or fails.
func (f *flow) command(path string, in any) { f.request("POST", path, in) }

func (f *flow) request(method, path string, in any) {
	f.Logf(f.name, "%s %s", method, path)
	f.Logf(f.name, "%s %s has ended: %v", method, path, f.Cluster.Ask(method, path, in, nil))
}
