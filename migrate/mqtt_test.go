package migrate

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/amqstore/content"
)

// inBothCommands gives test a function that brings the message "0" for the client c, and reports its success.
func inBothCommands(t *testing.T, name, pattern string, test func(t *testing.T, to *testBroker, bring func() bool)) {
	t.Run("migrate", func(t *testing.T) {
		from, to, o := startBrokers(t)
		from.pending("c", name, pattern)
		from.fill(topic("t.a"), 1)
		test(t, to, func() bool { return len(move(t, o).Left) == 0 })
	})
	t.Run("import", func(t *testing.T) {
		_, to, _ := startBrokers(t)
		test(t, to, func() bool { return to.importOne(content.Target{Client: "c", Name: name, Topic: pattern}) })
	})
}

func (s *testBroker) importOne(target content.Target) bool {
	all, err := Import(testContext(s.t), ImportOptions{To: s.Broker, Stores: []*content.Store{{Reader: listStore{text(topic("t.a"), "0")},
		Backlogs: []*content.Backlog{{Target: target, Messages: []content.Ref{{}}}}}}})
	if err != nil {
		s.t.Fatal(err)
	}
	return all[0].Complete()
}

func TestTrimmedMQTTFilterWaitsForItsClient(t *testing.T) {
	for _, c := range [][3]string{{"t/a ", "t.a", "t.a "}, {" t/+", "t.*", " t.*"}, {"t/a ", "t.a", "t.a"}} {
		name := "EXACTLY_ONCE:" + c[0]
		inBothCommands(t, name, c[1], func(t *testing.T, to *testBroker, bring func() bool) {
			if bring() {
				t.Fatal("the subscription was created with a guessed topic")
			}
			if to.pending("c", name, c[2]); !bring() {
				t.Error("the backlog stays")
			}
			to.expectPending("c", name, c[2], "0")
		})
	}
}

func TestMQTTBacklogJoinsTheSubscriptionOfItsClient(t *testing.T) {
	for _, c := range [][3]string{{"AT_LEAST_ONCE:t/a", "EXACTLY_ONCE:t/a", "t.a"}, {"EXACTLY_ONCE:t/a?", "EXACTLY_ONCE:t/a?", "t.a?"}} {
		inBothCommands(t, c[0], "t.a", func(t *testing.T, to *testBroker, bring func() bool) {
			if to.pending("c", c[1], c[2]); !bring() {
				t.Error("the backlog stays")
			}
			to.expectPending("c", c[1], c[2], "0")
		})
	}
}

func TestSplitMQTTFilterGetsNewMessages(t *testing.T) {
	inBothCommands(t, "EXACTLY_ONCE:t/a,b", "b,t.a", func(t *testing.T, to *testBroker, bring func() bool) {
		bring()
		to.send(text(topic("t.a\uFE50b"), "1"))
		to.expectPending("c", "EXACTLY_ONCE:t/a,b", "b,t.a", "0")
		to.expectPending("c", "EXACTLY_ONCE:t/a\uFE50b", "t.a\uFE50b", "1")
	})
}

func TestMQTTSessionGetsNoSecondQueue(t *testing.T) {
	const old, current = "Consumer.c:AT_LEAST_ONCE.VirtualTopic.t", "Consumer.c:EXACTLY_ONCE.VirtualTopic.t"
	from, to, o := startBrokers(t)
	from.fill(queue(old), 1)
	to.drain(current)
	if left := move(t, o).Left; len(left) != 1 {
		t.Errorf("Plan.Left = %v", left)
	}
	if !to.importOne(content.Target{Queue: old}) || !slices.Equal(to.drain(current), []string{"0"}) {
		t.Error("the import has missed the queue of the session")
	}
}

func TestRollbackCreatesNoMQTTSubscriptionUnderAWrongName(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ, o.AllowCopies = true, true
	to.pending("c", "EXACTLY_ONCE:t", "t")
	for _, name := range []string{"t", "a\uFE50b"} {
		from.pending("c", "AT_LEAST_ONCE:"+name, name)
		from.fill(topic(name), 1)
	}
	if left := move(t, o).Left; len(left) != 2 {
		t.Errorf("Plan.Left = %v", left)
	}
}
