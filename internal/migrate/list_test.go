package migrate

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

func TestMembersOfAListQueueAreCreated(t *testing.T) {
	const list = "Consumer.A.VirtualTopic.>,topic://t,queue://Consumer.B.VirtualTopic.T"
	for name, create := range map[string]func(*testBroker) error{
		"import": func(to *testBroker) error {
			store := &content.Store{Backlogs: []*content.Backlog{{Queue: list}}}
			_, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}})
			return err
		},
		"migrate": func(to *testBroker) error {
			return (&mover{to: to.client("")}).createQueue(testContext(t), &brokerState{}, list)
		},
	} {
		to := start(t, master.Config{})
		if err := create(to); err != nil {
			t.Fatal(name, err)
		}
		to.fill(topic("VirtualTopic.T"), 1)
		for _, member := range []string{"Consumer.A.VirtualTopic.>", "Consumer.B.VirtualTopic.T"} {
			if got := to.drain(member); len(got) != 1 {
				t.Errorf("after %s, %s has %q", name, member, got)
			}
		}
	}
}

func TestListQueueDoesNotCountItsMembers(t *testing.T) {
	from := start(t, master.Config{})
	from.fill(queue("b"), 2)
	q := Queue{Name: "a,queue://b"}
	if err := from.client("").countQueue(testContext(t), &q); err != nil || q.Messages != 0 {
		t.Errorf("%+v, %v", q, err)
	}
}

// The stored list has no prefixes, so the new broker would read other topics in it.
func TestListedTopicsKeepTheirNames(t *testing.T) {
	for _, name := range []string{"a", "queue://q", "topic://t", "http://x", " t", "topic://http://x"} {
		from, to, o := startBrokers(t)
		list := "topic://" + name + ",z"
		from.pending("c", "s", list)
		for range 2 { // the second run finds the subscription at the new broker
			from.send(text(topic(name), "1"), text(topic("z"), "2"))
			if left := move(t, o).Left; len(left) > 0 {
				t.Errorf("%q: Plan.Left = %v", name, left)
			}
			to.expectPending("c", "s", list, "1", "2")
		}
	}
}

// In a list, ActiveMQ would take these topics for the queue q and the topic t.
func TestRollbackKeepsAMessageToAPrefixedTopic(t *testing.T) {
	for _, name := range []string{"queue://q", "topic://t"} {
		from, to, o := startBrokers(t)
		o.asActiveMQ = true
		from.pending("c", "first", name)
		from.pending("c", "second", "z")
		from.pending("c", "both", "*")
		from.send(text(topic("z,topic://"+name), "1"))
		if left := move(t, o).Left; len(left) != 3 {
			t.Errorf("%q: Plan.Left = %v", name, left)
			to.expectPending("c", "first", name, "1")
		}
		from.expectPending("c", "first", name, "1")
		if got := to.drain("q"); len(got) > 0 {
			t.Errorf("the queue q has %q", got)
		}
	}
}

// The name of a topic in a list may look like a prefix.
func TestListWithOddNamesKeepsItsMessages(t *testing.T) {
	for _, names := range [][2]string{{"a", "z"}, {"queue://q", "z"}, {"topic://t", "z"}, {"http://x", "z"}, {" t", "z"},
		{"topic://http://x", "z"}, {"topic:// t", "z"}, {"topic://http://x", "queue://q"}} {
		from, to, o := startBrokers(t)
		list := "topic://" + names[0] + ",topic://" + names[1]
		from.pending("c", "s", list)
		from.send(text(topic(names[0]), "1"), text(topic(names[1]), "2"))
		if left := move(t, o).Left; len(left) > 0 {
			t.Errorf("%q: Plan.Left = %v", names, left)
		}
		to.expectPending("c", "s", list, "1", "2")
	}
}
