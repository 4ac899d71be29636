package migrate

import (
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func (s *testBroker) expectNoRecords() {
	s.t.Helper()
	if records := s.drain(Records); len(records) > 0 {
		s.t.Errorf("records are left: %q", records)
	}
}

// The records of an interrupted run do not apply to a subscription that was not part of that run.
func TestResumeWithMoreSubscriptions(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	from.pending("c", "one", "t.a")
	from.pending("c", "all", "t.>")
	from.send(text(topic("t.a"), "1"))
	narrow := o
	narrow.Takes = func(d string) bool { return d == "topic://t.a" }
	if !runUntilKilled(t, narrow, "sent", 1) {
		t.Fatal("the run sent no batch")
	}
	to.expectPending("c", "one", "t.a", "1")
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("c", "all", "t.>", "1")
	to.expectPending("c", "one", "t.a")
	to.expectNoRecords()
}

// A record stays until all subscriptions that it names have moved.
func TestResumeWithFewerSubscriptions(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	from.pending("c", "one", "t.a")
	from.pending("c", "all", "t.>")
	from.send(text(topic("t.a"), "1"))
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("the run sent no batch")
	}
	narrow := o
	narrow.Takes = func(d string) bool { return d == "topic://t.>" }
	for _, next := range []Options{narrow, o} {
		if p := move(t, next); len(p.Left) > 0 {
			t.Errorf("Plan.Left = %v", p.Left)
		}
	}
	to.expectPending("c", "all", "t.>", "1")
	to.expectPending("c", "one", "t.a", "1")
	to.expectNoRecords()
}

// A message for two topics reaches a wildcard subscription once, even if the subscriptions deliver
// it at different positions.
func TestMessageToTwoTopicsInDifferentOrders(t *testing.T) {
	from, to, o := startWithPriorities(t)
	from.pending("c", "priority", "t.a")
	from.pending("c", "arrival", "t.>")
	from.send(text(topic("t.b,t.a"), "1"), urgent(topic("t.b,t.a"), "2"))
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("c", "arrival", "t.>", "1", "2")
	to.expectPending("c", "priority", "t.a", "1", "2")
}

// Every topic of a message is checked for subscriptions that must not receive the message.
func TestExtraRecipientOnSecondTopic(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	to.pending("other", "s", "t.b")
	from.pending("c", "a", "t.a")
	from.pending("c", "b", "t.>")
	from.send(text(topic("t.b,t.a"), "1"))
	if p := move(t, o); len(p.Left) != 2 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("other", "s", "t.b")
}

// ActiveMQ does not store a message whose id the topic still holds for another subscription. A
// message that is published a second time therefore needs a new id.
func TestSecondPublicationHasNewID(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To, o.AllowCopies = to.asActiveMQ("new"), true
	from.pending("c", "first", "t.a")
	from.pending("c", "second", "t.>")
	from.send(text(topic("t.a"), "1"))
	narrow := o
	narrow.Takes = func(d string) bool { return d == "topic://t.a" }
	move(t, narrow)
	move(t, o)
	to.expectPending("c", "second", "t.>", "1")
	got := to.consumeAll(to.client("c"), &wire.ConsumerInfo{Destination: topic("t.a"), SubscriptionName: "first"})
	if len(got) != 2 || messageKey(got[0]) == messageKey(got[1]) {
		t.Errorf("the new broker has %d messages, want two with different ids", len(got))
	}
}

// sendUnnamedRecord stores a record for one message. It names no
// subscription and no topic.
func (s *testBroker) sendUnnamedRecord(from *testBroker, place string, arrived *wire.Message) {
	s.t.Helper()
	m, err := (&record{name: newBatchName(), from: from.client("").String(), place: place, messages: 1, ids: arrived.MessageID.Identity() + "\n"}).message()
	if err != nil {
		s.t.Fatal(err)
	}
	s.send(m)
}

// A record without receivers stays while the subscriptions of other topics move.
func TestRecordWithoutReceivers(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	from.pending("c", "earlier", "other")
	from.pending("c", "s", "t")
	arrived := text(topic("t"), "1")
	from.send(arrived, text(topic("t"), "2"))
	to.pending("c", "s", "t")
	to.send(text(topic("t"), "1"))
	to.sendUnnamedRecord(from, groupPrefix, arrived)
	move(t, o)
	to.expectPending("c", "s", "t", "1", "2")
	to.expectNoRecords()
}

// A record without receivers does not apply to a subscription that the new broker does not have.
func TestRecordWithoutReceiversAndMoreSubscriptions(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ, o.AllowCopies = true, true
	from.pending("c", "one", "t.a")
	from.pending("c", "all", "t.>")
	arrived := text(topic("t.a"), "1")
	from.send(arrived)
	to.pending("c", "one", "t.a")
	to.send(text(topic("t.a"), "1"))
	to.sendUnnamedRecord(from, groupPrefix+" t.a", arrived)
	move(t, o)
	to.expectPending("c", "all", "t.>", "1")
	to.expectNoRecords()
}

// An interrupted run has published two copies of a message. The next run acknowledges the first copy
// before the second one arrives.
func TestReceiptOutlastsAnotherCopy(t *testing.T) {
	id := &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:c"}, ProducerSequenceID: 1}
	first := &wire.MessageDispatch{Message: &wire.Message{MessageID: id, Destination: topic("u.a")}}
	second := &wire.MessageDispatch{Message: &wire.Message{MessageID: id, Destination: topic("u.b")}}
	s := newStream(&Subscription{Client: "c", Name: "s", Topic: "u.>"})
	s.restoreReceipts([]*record{{ids: recordLines(first) + recordLines(second) + s.sub.receiverLine()}})
	s.add(first)
	s.taken = 1
	s.dropTaken()
	if s.needs(second) {
		t.Error("the second copy would be published again")
	}
}
