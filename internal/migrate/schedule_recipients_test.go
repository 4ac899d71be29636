package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/storage/store"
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
			from, to := start(t, master.Config{Name: "old", Bin: master.Bin{Keep: time.Hour, Bytes: c.binLimit}}), start(t, master.Config{Name: "new"})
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

// holdsJobFor reports whether a job stays that reaches only one destination.
func (m *mover) holdsJobFor(to *wire.Destination) bool {
	return new(reach).heldBy(m.holds, &job{listed: &wire.Message{UserID: "ann"}}, func() []wire.Destination { return partsOf(to) }) != ""
}

func TestJobStaysForASelectorOfAChangedHeader(t *testing.T) {
	for text, want := range map[string]struct{ own, other bool }{
		"JMSType = 'order'":                  {true, true},
		"JMSXUserID = 'ann'":                 {true, false},
		"JMSDeliveryMode = 'NON_PERSISTENT'": {true, false},
		"XPATH '/a' AND JMSXUserID = 'ann'":  {true, false},
		"oldJMSType = 'JMSXUserID'":          {},
		"":                                   {},
	} {
		m := &mover{opt: &Options{}}
		m.holdForHeaders([]selection{{*queue("a,Group.A.t"), text}}, nil)
		if m.holdsJobFor(topic("t")) != want.own || m.holdsJobFor(queue("a")) != want.own || m.holdsJobFor(queue("b")) != want.other {
			t.Errorf("%s: want %+v", text, want)
		}
	}
}

func TestSharedSubscriptionIsMissingAtActiveMQ(t *testing.T) {
	to := start(t, master.Config{})
	to.Broker = to.asActiveMQ("new")
	m := &mover{opt: &Options{}, to: to.client(""), plan: &Plan{allSubscriptions: []Subscription{{Client: "$share/g", Topic: "t"}}}}
	if m.holdForMissing(newBrokerState(), false); !m.holdsJobFor(topic("t")) || m.holdsJobFor(queue("q")) {
		t.Errorf("holds: %+v", m.holds)
	}
}

func TestJobStaysIfActiveMQWouldNotSelectIt(t *testing.T) {
	for selector, stays := range map[string]int{"JMSXUserID IS NULL": 1, "JMSType = 'order'": 0, "JMSType = 'other'": 0} {
		from, to := start(t, master.Config{Name: "old"}), startWithUser(t, "new", "bob")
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
		if m.holdForMissing(newBrokerState(), false); m.holdsJobFor(topic("t")) != hidden {
			t.Errorf("hidden=%v: the job waits: %v", hidden, !hidden)
		}
	}
}
