package migrate

import (
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// interruptSubscription kills the move of one message from an imitated ActiveMQ after a step.
func interruptSubscription(t *testing.T, step string) (from, to *testBroker, o Options, moved *wire.Message) {
	from, to, o = startBrokers(t)
	from.pending("c", "s", "t.>")
	o.From, moved = from.asActiveMQ("old"), text(topic("t.a"), "moved")
	if from.send(moved); !runUntilKilled(t, o, step, 1) {
		t.Fatalf("the step %q was not reached", step)
	}
	return from, to, o, moved
}

func subscriptionStore(all ...*wire.Message) *content.Store {
	b := &content.Backlog{Client: "c", Name: "s", Topic: "t.>"}
	for i := range all {
		b.Messages = append(b.Messages, content.Ref{Position: int64(i)})
	}
	return &content.Store{Reader: listStore(all), Backlogs: []*content.Backlog{b}}
}

func TestImportSkipsOnlyTheHiddenMessagesThatHaveArrived(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*wire.Message)
		want   string
	}{
		"same":        {func(*wire.Message) {}, "moved hidden"},
		"other topic": {func(m *wire.Message) { m.Destination = topic("t.b") }, "moved moved hidden"},
		"reused id":   {func(m *wire.Message) { m.Content = text(nil, "other").Content }, "moved other hidden"},
		"returned":    {func(m *wire.Message) { m.ProducerID = &wire.ProducerID{ConnectionID: "rollback"} }, "moved moved hidden"},
	} {
		t.Run(name, func(t *testing.T) {
			from, to, o, stored := interruptSubscription(t, "sent")
			from.pending("c", "s", "t.>") // only the files still have the message
			move(t, o)
			if _, err := Survey(testContext(t), Options{From: to.Broker}); err != nil {
				t.Errorf("a rollback before the import is refused: %v", err)
			}
			c.change(stored)
			to.importTwice(subscriptionStore(stored, text(topic("t.a"), "hidden")))
			to.expectPending("c", "s", "t.>", strings.Fields(c.want)...)
		})
	}
}

func TestImportRetiresAnAcknowledgedBatch(t *testing.T) {
	_, to, _, moved := interruptSubscription(t, "committed")
	to.importTwice(subscriptionStore())
	to.importTwice(subscriptionStore(moved)) // the first store may have belonged to another broker
	to.expectPending("c", "s", "t.>", "moved")
}

func TestMigrationFlagsTheMessagesOfARetiredRecord(t *testing.T) {
	_, to, o, _ := interruptSubscription(t, "sent")
	to.importTwice(subscriptionStore())
	to.expectPending("c", "s", "t.>", "moved")
	move(t, o)
	got := to.consumeAll(to.client("c"), &wire.ConsumerInfo{Destination: topic("t.>"), SubscriptionName: "s"})
	if len(got) != 1 || got[0].Message.RedeliveryCounter == 0 {
		t.Errorf("got %+v, want one flagged message", got)
	}
}

func TestEveryRunFromActiveMQEndsWithTheImportAdvice(t *testing.T) {
	from, _, o := startBrokers(t)
	for want, source := range map[bool]Broker{false: from.Broker, true: from.asActiveMQ("old")} {
		last := ""
		o.From, o.Say = source, func(line string) { last = line }
		if left := move(t, o).Left; len(left) > 0 || strings.Contains(last, "quorate import") != want {
			t.Errorf("ActiveMQ %t: the last warning is %q; left: %v", want, last, left)
		}
	}
}
