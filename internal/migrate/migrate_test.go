package migrate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	return all
}

// The headers, properties and body of a message are the same at the new broker.
func TestMessagesAreUnchanged(t *testing.T) {
	from, to, o := startBrokers(t)
	pairs, err := wire.AppendMap(nil, []wire.Property{{Name: "a", Value: int32(1)}, {Name: "b", Value: "x"}})
	if err != nil {
		t.Fatal(err)
	}
	object := []byte{0xac, 0xed, 0, 5, 't', 0, 1, 'x'}
	now := time.Now().UnixMilli()
	properties := []wire.Property{{Name: "s", Value: "ä"}, {Name: "n", Value: int64(7)}, {Name: "d", Value: 1.5}, {Name: "yes", Value: true}, {Name: "c", Value: wire.Char('z')}}
	unusual := queue("Ünusual name: a/b%20 (1)")
	for _, m := range []*wire.Message{
		text(unusual, "hello", properties...),
		{Kind: wire.TypeBytesMessage, Content: []byte{0, 1, 2}, Persistent: true, Priority: 9, Timestamp: now, Expiration: now + 1e9},
		{Kind: wire.TypeMapMessage, Content: pairs, Priority: 0, Timestamp: now},
		{Kind: wire.TypeObjectMessage, Content: object, Persistent: true, CorrelationID: "c", JMSType: "t", GroupID: "g", GroupSequence: 3, ReplyTo: queue("answers"), Timestamp: 12345},
		{Kind: wire.TypeMessage, Persistent: true},
		{Kind: wire.TypeTextMessage, Persistent: true, Blank: wire.BlankCorrelationID},
	} {
		m.Destination = unusual
		from.send(m)
	}
	sent := from.client("")
	r, err := sent.subscribe(testContext(t), &wire.ConsumerInfo{Destination: unusual, PrefetchSize: 100, Browser: true})
	if err != nil {
		t.Fatal(err)
	}
	var want []*wire.Message
	for {
		d, err := r.next(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		if d.Message == nil {
			break
		}
		want = append(want, d.Message)
	}
	if err := r.close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	got := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: unusual})
	if len(got) != 6 || len(want) != 6 {
		t.Fatalf("%d messages of %d, 6 were sent", len(got), len(want))
	}
	for i, d := range got {
		a, b := *want[i], *d.Message
		if a.MessageID.String() != b.MessageID.String() {
			t.Errorf("%s became %s", a.MessageID, b.MessageID)
		}
		for _, m := range []*wire.Message{&a, &b} {
			m.MessageID, m.ProducerID, m.Arrival, m.BrokerInTime, m.BrokerOutTime, m.Head, m.FirstForConsumer = nil, nil, 0, 0, 0, wire.Head{}, false
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("message %d\n was %+v\n is  %+v", i, a, b)
		}
	}
}

// After an interruption at any step and a second run, each message exists exactly once.
func TestInterruptedQueue(t *testing.T) {
	for _, step := range []string{"prepared", "sent", "committed"} {
		for n := 1; n <= 2; n++ {
			t.Run(fmt.Sprint(step, n), func(t *testing.T) {
				from, to, o := startBrokers(t)
				all := 5 * initialPrefetch // the first batch is small
				if n == 2 {
					all += maxPrefetch / 2 // the second batch may be full, and further messages follow it
				}
				from.fill(queue("q"), all)
				if !runUntilKilled(t, o, step, n) {
					t.Fatal("the run was not interrupted")
				}
				// A consumer of the old broker does not receive the messages of the interrupted
				// batch.
				early := from.drain("q")
				move(t, o)
				got := append(to.drain("q"), early...)
				if slices.SortFunc(got, func(a, b string) int { return len(a)*1e6 - len(b)*1e6 + compare(a, b) }); !slices.Equal(got, numbers(all)) {
					t.Errorf("%d messages, want each of %d once", len(got), all)
				}
				if left := to.drain(Records); len(left) > 0 {
					t.Errorf("records are left: %q", left)
				}
			})
		}
	}
}

func compare(a, b string) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

func TestInterruptedSubscription(t *testing.T) {
	for _, asActiveMQ := range []bool{false, true} {
		for _, step := range []string{"sent", "committed"} {
			t.Run(fmt.Sprint(step, asActiveMQ), func(t *testing.T) {
				from, to, o := startBrokers(t)
				o.asActiveMQ = asActiveMQ
				info := func() *wire.ConsumerInfo {
					return &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", Selector: "n <> 5"}
				}
				c := from.client("c")
				from.consumeAll(c, info()) // creates the subscription
				c.disconnect()
				var want []string
				var all []*wire.Message
				for i := range maxReadAhead + 3*initialPrefetch {
					all = append(all, text(topic("t"), fmt.Sprint(i), wire.Property{Name: "n", Value: int32(i)}))
					if i != 5 {
						want = append(want, fmt.Sprint(i))
					}
				}
				from.send(all...)
				if !runUntilKilled(t, o, step, 1) {
					t.Fatal("the run was not interrupted")
				}
				if p := move(t, o); len(p.Left) > 0 {
					t.Errorf("Plan.Left = %v", p.Left)
				}
				if got := to.texts(to.client("c"), info()); !slices.Equal(got, want) {
					t.Errorf("%d messages: %.200q, want %d", len(got), got, len(want))
				}
			})
		}
	}
}

// Subscriptions of one topic that have consumed different numbers of messages each keep their own
// pending messages.
func TestSubscriptionsTogether(t *testing.T) {
	for _, asActiveMQ := range []bool{false, true} {
		t.Run(fmt.Sprint(asActiveMQ), func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = asActiveMQ
			info := func(i int) *wire.ConsumerInfo {
				return &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: fmt.Sprint("s", i)}
			}
			read := func(s *testBroker, i int) []string {
				c := s.client(fmt.Sprint("c", i))
				defer c.disconnect()
				return s.texts(c, info(i))
			}
			for i := range 3 {
				read(from, i)
			}
			for i := range 3 {
				from.fill(topic("t"), 30)
				read(from, i)
			}
			move(t, o)
			for i := range 3 {
				var want []string
				for range 2 - i {
					want = append(want, numbers(30)...)
				}
				if got := read(to, i); !slices.Equal(got, want) {
					t.Errorf("subscription %d has %d messages, want %d: %.200q", i, len(got), len(want), got)
				}
			}
		})
	}
}

// The subscription of a connected application is not moved.
func TestSubscriptionInUse(t *testing.T) {
	from, _, o := startBrokers(t)
	c := from.client("c")
	if _, err := c.subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", PrefetchSize: 10}); err != nil {
		t.Fatal(err)
	}
	seen, err := Survey(testContext(t), o)
	if err != nil || len(seen.Subscriptions) != 1 || !seen.Subscriptions[0].InUse {
		t.Errorf("%+v, %v", seen, err)
	}
	if p := move(t, o); len(p.Left) != 1 || p.Left[0].Place != "topic://t for s of c" {
		t.Errorf("Plan.Left = %v", p.Left)
	}
}

// A bridge's durable subscription holds messages for another broker of the network. The migration
// does not move these messages, and reports them in Plan.Left.
func TestSubscriptionOfBridge(t *testing.T) {
	from, to, o := startBrokers(t)
	take := func() {
		c := from.client("east_R_inbound_old")
		defer c.disconnect()
		from.consumeAll(c, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "NC-DS_old_t"})
	}
	take() // creates the subscription
	from.fill(topic("t"), 1)
	if p := move(t, o); len(p.Left) != 1 || p.Left[0].Place != "topic://t for NC-DS_old_t of east_R_inbound_old" {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	connected := from.client("east_R_inbound_old")
	if _, err := connected.subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "NC-DS_old_t"}); err != nil {
		t.Fatal(err)
	}
	if p := move(t, o); len(p.Left) != 1 {
		t.Errorf("beside a connected bridge: Plan.Left = %v", p.Left)
	}
	connected.disconnect()
	take()
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	if p, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || len(p.Subscriptions) > 0 {
		t.Errorf("the new broker has %+v, %v", p, err)
	}
}

func TestSchedule(t *testing.T) {
	for _, step := range []string{"", "held", "removed"} {
		t.Run(step, func(t *testing.T) {
			from, to, o := startBrokers(t)
			for i := range 3 {
				from.send(text(queue("q"), fmt.Sprint(i), wire.Property{Name: propDelay, Value: int64(3_600_000 * (i + 1))}, wire.Property{Name: "n", Value: int32(i)}))
			}
			if step != "" && !runUntilKilled(t, o, step, 1) {
				t.Fatal("the run was not interrupted")
			}
			move(t, o)
			for _, s := range []*testBroker{from, to} {
				n := 0
				conn := s.client("")
				if err := conn.eachJob(testContext(t), func(j *job) {
					if at, _ := j.next(time.Now()); at < time.Now().UnixMilli()+3_500_000*int64(n+1) || j.listed.OriginalDestination.Name != "q" {
						t.Errorf("job %d: %+v", n, j)
					}
					n++
				}); err != nil {
					t.Fatal(err)
				}
				if want := map[*testBroker]int{from: 0, to: 3}[s]; n != want {
					t.Errorf("%d are scheduled, want %d", n, want)
				}
			}
			if left := to.drain(Waiting); len(left) > 0 {
				t.Errorf("the staging queue still has %q", left)
			}
		})
	}
}

func TestSurveyWarnsOfRetainedMessages(t *testing.T) {
	from, _, o := startBrokers(t)
	expect := func(want ...string) {
		t.Helper()
		var said []string
		o.Say = func(text string) { said = append(said, text) }
		if _, err := Survey(testContext(t), o); err != nil || !slices.Equal(said, want) {
			t.Errorf("warnings %q, error %v; want %q", said, err, want)
		}
	}
	from.fill(queue("q"), 1)
	expect()
	from.send(text(topic("room.light"), "on", wire.Property{Name: retainProperty, Value: true}))
	expect("MQTT retained messages are not moved: if the old broker's topics have any, publish them again at the new broker")
	o.Takes = func(destination string) bool { return destination == "queue://q" }
	expect()
}

func TestSubscriptionMovedBesideABridgeIsFlagged(t *testing.T) {
	for clientID, flagged := range map[string]bool{"NC_old_outbound": true, "NC_hub_outbound": true, "billing_outbound": false, "NC_hub_inbound_old": true, "source_outbound": true} {
		from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new"})
		read := func(at *testBroker) []*wire.MessageDispatch {
			app := at.client("app")
			defer app.disconnect()
			return at.consumeAll(app, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"})
		}
		read(from)
		from.send(text(topic("t"), "1"))
		if strings.Contains(clientID, "_inbound") { // a bridge that is down
			from.pending(clientID, "NC-DS_old_t", "t")
		} else if clientID == "source_outbound" {
			from.bridge(clientID)
		} else if flagged {
			to.bridge(clientID)
		} else {
			to.client(clientID)
		}
		if _, err := Run(testContext(t), Options{From: from.Broker, To: to.Broker}); err != nil {
			t.Fatal(err)
		}
		if got := read(to); len(got) != 1 || (got[0].RedeliveryCounter > 0) != flagged {
			t.Errorf("beside %s: received %+v, want one message with flag %v", clientID, got, flagged)
		}
	}
}

func TestRunningSubscriberStopsOnlyTheMoveOfABacklog(t *testing.T) {
	from, to, o := startBrokers(t)
	app := from.client("app")
	from.texts(app, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"})
	app.disconnect()
	if _, err := to.client("app").subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}); err != nil {
		t.Fatal(err)
	}
	for pending := range 2 {
		if left := move(t, o).Left; len(left) != pending {
			t.Errorf("with %d pending messages, the run has left %v", pending, left)
		}
		from.send(text(topic("t"), "late"))
	}
}

func TestSubscriptionThatHasChangedAtTheNewBrokerStays(t *testing.T) {
	t.Run("migration", func(t *testing.T) { checkChangedSubscriptionStays(t, false) })
	t.Run("rollback", func(t *testing.T) { checkChangedSubscriptionStays(t, true) })
}

func checkChangedSubscriptionStays(t *testing.T, asActiveMQ bool) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = asActiveMQ
	read := func(at *testBroker, selector string) []string {
		app := at.client("app")
		defer app.disconnect()
		return at.texts(app, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", Selector: selector})
	}
	read(from, "")
	from.pending("other", "s", "t")
	read(to, "1 = 1")
	left := move(t, o).Left
	to.send(text(topic("t"), "new"))
	if got := read(to, "1 = 1"); len(left) > 0 || len(got) != 1 {
		t.Errorf("received %q, and the run has left %v", got, left)
	}
}

func TestSubscriptionChangedDuringAPass(t *testing.T) {
	from, to, o := startBrokers(t)
	from.pending("a", "s", "big")
	from.pending("z", "s", "t")
	move(t, o)
	from.send(text(topic("big"), "1"))
	done := false
	o.interrupt = func(string) error {
		if !done {
			done = true
			to.pending("z", "s", "t.v2")
			to.send(text(topic("t.v2"), "new"))
		}
		return nil
	}
	move(t, o)
	to.expectPending("z", "s", "t.v2", "new")
}

func TestResumedRollbackDeletesItsRecord(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	from.pending("c", "s", "t")
	from.send(text(topic("t"), "1"))
	runUntilKilled(t, o, "committed", 1)
	if _, err := to.client("c").subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}); err != nil {
		t.Fatal(err)
	}
	p := move(t, o)
	_, err := Survey(testContext(t), Options{From: to.Broker})
	if len(p.Left) == 0 && err != nil {
		t.Error(err)
	}
}

func TestDefinitionIsComparedAsStored(t *testing.T) {
	for _, name := range []string{"t.>.>", "b,a,"} {
		_, to, _ := startBrokers(t)
		to.pending("c", "s", name)
		all, err := (&Options{From: to.Broker}).listDurables(testContext(t), &brokerState{})
		if err != nil {
			t.Fatal(err)
		}
		if err := (&Subscription{Topic: name}).checkSameDefinition(&all[0]); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The new broker refuses one message. The other messages of its batch must stay as they are, however many passes follow.
func TestRefusedQueueKeepsItsDeliveryCounts(t *testing.T) {
	cfg := master.Config{Name: "new"}
	cfg.Limits.MessageSize = 16 << 10
	from, to := start(t, master.Config{Name: "old"}), start(t, cfg)
	from.fill(queue("orders"), 5)
	from.send(text(queue("orders"), strings.Repeat(" ", 20<<10)))
	from.fill(queue("traffic"), 1)
	passes := 0
	o := Options{From: from.Broker, To: to.Broker, timeSlice: 1, Moved: func(place string, _, _ int) {
		if place == "queue://traffic" && passes < 8 { // a producer still uses the old broker
			passes++
			from.fill(queue("traffic"), 1)
		}
	}}
	left := move(t, o).Left
	var counts []int32
	for _, b := range []*testBroker{from, to} {
		for _, d := range b.consumeAll(b.client(""), &wire.ConsumerInfo{Destination: queue("orders")}) {
			counts = append(counts, d.RedeliveryCounter)
		}
	}
	if len(counts) != 6 || slices.Max(counts) > 2 {
		t.Errorf("orders has messages with the redelivery counts %v; dead letters: %d old, %d new; left: %v", counts, len(from.drain("ActiveMQ.DLQ")), len(to.drain("ActiveMQ.DLQ")), left)
	}
}
