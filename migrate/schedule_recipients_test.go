package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire"
	"github.com/quorate/quorate/openwire/wire"
	"github.com/quorate/quorate/store"
)

func scheduledOrder(to *wire.Destination) *wire.Message {
	m := text(to, strings.Repeat("x", 10_000), wire.Property{Name: propDelay, Value: int64(3_600_000)})
	m.JMSType = "order"
	return m
}

func TestMovedJobKeepsItsTypeAndACopy(t *testing.T) {
	for name, c := range map[string]struct {
		binLimit int64
		killedAt string
		moved    int
	}{
		"plain":                 {1 << 20, "", 3},
		"interrupted":           {1 << 20, "removed", 3},
		"full bin":              {25_000, "", 2},
		"full bin, interrupted": {25_000, "removed", 2},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := start(t, broker.Config{Name: "old", Bin: broker.Bin{Keep: time.Hour, Bytes: c.binLimit}}), start(t, broker.Config{Name: "new"})
			from.send(scheduledOrder(queue("q")), scheduledOrder(queue("q")), scheduledOrder(queue("q")))
			o, said := Options{From: from.Broker, To: to.Broker}, ""
			if c.killedAt != "" {
				runUntilKilled(t, o, c.killedAt, 1)
			}
			o.Say = func(text string) { said += text }
			if left := move(t, o).Left; len(left) != 3-c.moved || strings.Count(said, "in its bin") != 1 {
				t.Errorf("left %v; the warnings are %q", left, said)
			}
			jobs, err := to.node.Broker.Jobs(store.JobPos{}, 10)
			if err != nil || len(jobs) != c.moved || len(from.jobs()) != 3-c.moved || len(to.drain(Waiting))+len(to.consumeAll(nil, &wire.ConsumerInfo{Destination: recordQueue})) > 0 {
				t.Fatalf("%d jobs have moved and %d stay; %v", len(jobs), len(from.jobs()), err)
			}
			if m := jobs[0].Message; m.Type != "order" || len(m.Properties) != 1 {
				t.Errorf("the type is %q, and the properties are %v", m.Type, m.Properties)
			}
			for _, d := range from.node.Broker.InBin() {
				if _, err := from.node.Broker.RestoreFromBin(t.Context(), d.ID); err != nil {
					t.Fatal(err)
				}
			}
			if n := len(from.jobs()); n != 3 {
				t.Errorf("the old broker has %d of 3 jobs after the restore", n)
			}
		})
	}
}

func TestJobOfUnknownTypeStaysForASelector(t *testing.T) {
	from, to, o := startBrokers(t)
	ctx := testContext(t)
	if _, err := to.client("").subscribe(ctx, &wire.ConsumerInfo{Destination: queue("q"), Selector: "JMSType = 'order'"}); err != nil {
		t.Fatal(err)
	}
	consumed, err := to.client("").readAdvisories(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		selector  string
		target    *brokerState
		typeKnown bool
		moves     int
	}{
		"subscription":   {"JMSType = 'order'", newBrokerState(), false, 0},
		"consumer":       {"", consumed, false, 0},
		"other selector": {"k = 1", newBrokerState(), false, 1},
		"user":           {"JMSXUserID = 'ann'", newBrokerState(), true, 0},
		"delivery mode":  {"JMSDeliveryMode = 'NON_PERSISTENT'", newBrokerState(), true, 0},
		"known type":     {"JMSType = 'order'", consumed, true, 1},
	} {
		m := &mover{opt: &o, from: from.client(""), plan: &Plan{allSubscriptions: []Subscription{{Topic: "t", Selector: c.selector}}}}
		m.findHeaderSelectors(c.target)
		jobs, err := m.chooseJobs(ctx, func(f func(*job)) error {
			f(&job{delay: 3_600_000, typeKnown: c.typeKnown, listed: &wire.Message{OriginalDestination: queue("q")}})
			return nil
		})
		if err != nil || len(jobs) != c.moves || len(m.plan.Left) != 1-c.moves {
			t.Errorf("%s: %d jobs move, left %v; %v", name, len(jobs), m.plan.Left, err)
		}
	}
}

func TestSharedSubscriptionIsMissingAtActiveMQ(t *testing.T) {
	to := start(t, broker.Config{})
	to.Broker = to.asActiveMQ("new")
	m := &mover{opt: &Options{}, to: to.client(""), plan: &Plan{allSubscriptions: []Subscription{{Client: "$share/g", Topic: "t"}}}}
	if m.findMissing(newBrokerState()); !m.missing.mayReceive(topic("t")) || m.missing.mayReceive(queue("q")) {
		t.Errorf("missing: %+v", m.missing)
	}
}

func TestJobStaysIfActiveMQWouldNotSelectIt(t *testing.T) {
	for selector, stays := range map[string]int{"JMSXUserID IS NULL": 1, "JMSType = 'order'": 0, "JMSType = 'other'": 0} {
		from, to := start(t, broker.Config{Name: "old"}), startWithUser(t, "new", "bob")
		to.URL = to.imitateActiveMQ(openwire.Options{BrokerName: "new", UserIDs: true}).URL
		app := from.client("app")
		from.texts(app, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", Selector: selector})
		app.disconnect()
		from.send(scheduledOrder(topic("t")))
		if left := move(t, Options{From: from.Broker, To: to.Broker}).Left; len(left) != stays || len(from.jobs()) != stays || len(to.jobs()) != 1-stays {
			t.Errorf("%s: %d jobs stay, want %d; left %v", selector, len(from.jobs()), stays, left)
		}
	}
}

func TestTopicJobsWaitForHiddenSubscriptions(t *testing.T) {
	for _, hidden := range []bool{false, true} {
		m := &mover{plan: &Plan{hidden: hidden}}
		if m.findMissing(newBrokerState()); m.missing.mayReceive(topic("t")) != hidden {
			t.Errorf("hidden=%v: the job waits: %v", hidden, !hidden)
		}
	}
}
