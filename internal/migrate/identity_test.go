package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// ids consumes a queue and returns the identifiers of its messages, which must all have different identities.
func (s *testBroker) ids(name string) (all []*wire.MessageID) {
	s.t.Helper()
	seen := map[string]bool{}
	for _, d := range s.consumeAll(s.client(""), &wire.ConsumerInfo{Destination: queue(name)}) {
		id := d.Message.MessageID
		if seen[id.Identity()] {
			s.t.Errorf("two messages have the identity %s", id.Identity())
		}
		seen[id.Identity()], all = true, append(all, id)
	}
	return all
}

// A store can hold copies of a message under the same identity. Two such messages get
// different identities at the new broker.
func TestMovedMessagesHaveTheirOwnIdentity(t *testing.T) {
	from, to, o := startBrokers(t)
	conn := from.client("")
	m := conn.assignID(text(queue("q"), "x"))
	for range 2 {
		if err := conn.Ask(testContext(t), m); err != nil {
			t.Fatal(err)
		}
	}
	move(t, o)
	got := to.ids("q")
	if len(got) != 2 || slices.ContainsFunc(got, func(id *wire.MessageID) bool {
		return id.String() != m.MessageID.String() || id.Identity() == m.MessageID.Identity()
	}) {
		t.Errorf("%s arrived as %v", m.MessageID, got)
	}
}

// ActiveMQ's STOMP clients can acknowledge a message only if its MessageID has no TextView, so a
// migration back to ActiveMQ must not set that field.
func TestIDsInReverseMove(t *testing.T) {
	for _, unmarked := range []bool{false, true} {
		old, cluster, o := startBrokers(t)
		o.From = old.asActiveMQ("old")
		if unmarked {
			cluster.drain(Records) // without taggedQueue
		}
		moved, native := text(queue("q"), "moved"), text(queue("q"), "native")
		old.send(moved)
		move(t, o)
		cluster.send(native, text(queue("archive"), "copy"))
		if _, err := cluster.node.Broker.Copy(testContext(t), "archive", master.Selection{}, message.Destination{Kind: message.Queue, Name: "q"}); err != nil {
			t.Fatal(err)
		}
		move(t, Options{From: o.To, To: o.From})
		got := old.ids("q")
		if len(got) != 3 || slices.ContainsFunc(got, func(id *wire.MessageID) bool { return id.TextView != "" }) {
			t.Fatalf("arrived: %v", got)
		}
		if got[0].String() != moved.MessageID.String() || (got[1].String() == native.MessageID.String()) == unmarked {
			t.Errorf("unmarked %v: %s and %s arrived as %v", unmarked, moved.MessageID, native.MessageID, got)
		}
	}
}

func TestSubscriptionsWithRepeatedChosenID(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	durable := func(s *testBroker, client string) []string {
		conn := s.client(client)
		defer conn.disconnect()
		return s.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"})
	}
	durable(from, "a")
	durable(from, "b")
	conn, want := from.client(""), []string{"1", "2", "3"}
	for _, body := range want {
		m := conn.assignID(text(topic("t"), body))
		m.MessageID.TextView = "ID:AMQP_ULONG:1"
		if err := conn.Ask(testContext(t), m); err != nil {
			t.Fatal(err)
		}
	}
	move(t, o)
	for _, client := range []string{"a", "b"} {
		if got := durable(to, client); !slices.Equal(got, want) {
			t.Errorf("%s received %v, want %v", client, got, want)
		}
	}
}

// A queue is not moved if a bridge at the new broker would forward its messages back to the old
// broker. A bridge to a third broker does not prevent the move.
func TestBridgeBackToTheOldBroker(t *testing.T) {
	from, to, o := startBrokers(t)
	for name, broker := range map[string]string{"back.>": "old", "on.>": "third"} {
		if _, err := to.client("").subscribe(testContext(t), &wire.ConsumerInfo{Destination: queue(name), BrokerPath: []*wire.BrokerID{{Value: broker}}}); err != nil {
			t.Fatal(err)
		}
	}
	from.fill(queue("back.q"), 2)
	from.fill(queue("on.q"), 2)
	left := move(t, o).Left
	if len(left) != 1 || left[0].Place != "queue://back.q" || !strings.Contains(left[0].Why, "network connector") {
		t.Errorf("Plan.Left = %v", left)
	}
	if stayed, moved := from.drain("back.q"), to.drain("on.q"); len(stayed) != 2 || len(moved) != 2 {
		t.Errorf("%v stayed, %v moved", stayed, moved)
	}
}

// If a moved message comes back to the old broker during the migration, the move of its queue
// stops. The message is counted once.
func TestMessageReturnsDuringTheRun(t *testing.T) {
	from, to, o := startBrokers(t)
	from.fill(queue("q"), 1)
	moved := 0
	o.Moved = func(_ string, messages, _ int) {
		moved += messages
		m := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("q")})[0].Message
		m.BrokerPath = []*wire.BrokerID{{Value: "new"}}
		if err := from.client("").Ask(testContext(t), m); err != nil {
			t.Fatal(err)
		}
	}
	if left := move(t, o).Left; moved != 1 || len(left) != 1 || left[0].Why != errForwarded.Error() || len(from.drain("q")) != 1 {
		t.Errorf("%d messages moved, Plan.Left = %v", moved, left)
	}
}

func TestScheduledID(t *testing.T) {
	waiting := &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:w", SessionID: 1, Value: 1}, ProducerSequenceID: 9}
	for job, want := range map[string]string{
		"ID:host-1-2-3:1:1:1:5": "ID:host-1-2-3:1:1:1:5", "ID:AMQP_ULONG:1": "ID:AMQP_ULONG:1", "ID:job-4": "ID:w:1:1:9", "ID:host-1-2-3:4": "ID:w:1:1:9", "7": "ID:w:1:1:9",
	} {
		if got := scheduledID(job, waiting).String(); got != want {
			t.Errorf("job %s: %s, want %s", job, got, want)
		}
	}
}

// The copies of a message that was sent to two topics share an identity. Each subscriber receives its copies.
func TestSubscriptionsWithMessageToTwoTopics(t *testing.T) {
	for batch := range 4 {
		t.Run(fmt.Sprint("interrupted in batch ", batch), func(t *testing.T) { moveMessageToTwoTopics(t, batch) })
	}
}

// moveMessageToTwoTopics interrupts the first migration after it has sent a batch, unless batch is 0.
func moveMessageToTwoTopics(t *testing.T, batch int) {
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	durable := func(s *testBroker, name string) []string {
		conn := s.client(name)
		defer conn.disconnect()
		return s.texts(conn, &wire.ConsumerInfo{Destination: topic(name), SubscriptionName: "s"})
	}
	want := map[string][]string{"t.a": {"list", "copy"}, "t.b": {"list", "copy"}, "u.>": {"copy", "copy"}}
	for name := range want {
		durable(from, name)
	}
	from.send(text(topic("t.a,t.b"), "list"))
	conn := from.client("")
	m := conn.assignID(text(nil, "copy"))
	for _, name := range []string{"t.a", "t.b", "u.a", "u.b"} { // a bridge delivers the copies in this way
		m.Destination = topic(name)
		if err := conn.Ask(testContext(t), m); err != nil {
			t.Fatal(err)
		}
	}
	if batch > 0 && !runUntilKilled(t, o, "sent", batch) {
		t.Fatal("the run was not interrupted")
	}
	move(t, o)
	for name, texts := range want {
		if got := durable(to, name); !slices.Equal(got, texts) {
			t.Errorf("the subscriber of %s received %v, want %v", name, got, texts)
		}
	}
}

// A bridge can forward a returned message again, and the cluster would drop its old identity as a resend.
func TestReverseMoveRenewsAForwardedMessage(t *testing.T) {
	cluster, old, o := startBrokers(t)
	o.To = old.asActiveMQ("old")
	forwarded := text(queue("q"), "1")
	forwarded.BrokerPath = []*wire.BrokerID{{Value: "hub"}}
	cluster.send(forwarded)
	move(t, o)
	if got := old.ids("q"); len(got) != 1 || got[0].Identity() == forwarded.MessageID.Identity() {
		t.Errorf("%s arrived as %v", forwarded.MessageID, got)
	}
}

// A bridge that the advisories do not show returns each moved message. The test plays that bridge.
func TestRollbackNoticesAReturnedMessage(t *testing.T) {
	for name, path := range map[string][]*wire.BrokerID{"local": nil, "forwarded": {{Value: "hub"}}} {
		t.Run(name, func(t *testing.T) {
			cluster, old, o := startBrokers(t)
			o.To = old.asActiveMQ("old")
			probe, err := o.To.connectAs(testContext(t), "probe")
			if err != nil {
				t.Fatal(err)
			}
			defer probe.disconnect()
			m := text(queue("q"), "1")
			m.BrokerPath = path
			cluster.send(m)
			rounds := 0
			o.interrupt = func(step string) error {
				if step != "committed" || rounds == 20 {
					return nil
				}
				rounds++
				bridge := cluster.client("")
				for _, d := range old.consumeAll(old.client(""), &wire.ConsumerInfo{Destination: queue("q")}) {
					back := *d.Message
					back.ProducerID, back.BrokerPath, back.MessageID = bridge.producer, probe.brokerPath(), back.MessageID.Untagged()
					if err := bridge.Ask(testContext(t), &back); err != nil {
						t.Fatal(err)
					}
				}
				return nil
			}
			if p := move(t, o); rounds > 2 {
				t.Errorf("the message has circled %d times; left: %v", rounds, p.Left)
			}
		})
	}
}

// ActiveMQ discards a message whose identity an earlier run has sent.
func TestIDReusedAcrossRollbacks(t *testing.T) {
	for _, place := range []*wire.Destination{queue("q"), topic("t")} {
		from, to, o := startBrokers(t)
		o.To = to.asActiveMQ("new")
		from.pending("c", "s", "t")
		first := text(place, "first")
		from.send(first)
		move(t, o)
		id, info := first.MessageID, &wire.ConsumerInfo{Destination: place, SubscriptionName: "s"}
		if place.Kind == wire.TypeQueue {
			id, info.SubscriptionName = id.Tagged("another connection"), "" // as the broker does for an application
		}
		from.sendWithID(text(place, "second"), id)
		move(t, o)
		if got := to.consumeAll(to.client("c"), info); len(got) != 2 || messageKey(got[0]) == messageKey(got[1]) {
			t.Errorf("%s has the identities %q", place.Name, joinKeys(got, messageKey))
		}
	}
}

// The record of an interrupted run does not prove the arrival of another message with the same id.
func TestIDReusedAfterInterruption(t *testing.T) {
	for _, asActiveMQ := range []bool{false, true} {
		from, to, o := startBrokers(t)
		o.asActiveMQ = asActiveMQ
		from.pending("c", "s", "t")
		first := text(topic("t"), "first")
		from.send(first)
		if !runUntilKilled(t, o, "committed", 1) {
			t.Fatal("the run was not interrupted")
		}
		from.sendWithID(text(topic("t"), "second"), first.MessageID)
		move(t, o)
		to.expectPending("c", "s", "t", "first", "second")
	}
}

func (s *testBroker) sendWithID(m *wire.Message, id *wire.MessageID) {
	s.t.Helper()
	conn := s.client("")
	conn.assignID(m).MessageID = id
	if err := conn.Ask(testContext(s.t), m); err != nil {
		s.t.Fatal(err)
	}
}

// Two interrupted runs leave two records with one key.
func TestIDReusedInTwoInterruptedRuns(t *testing.T) {
	from, to, o := startBrokers(t)
	from.pending("c", "s", "t")
	first := text(topic("t"), "first")
	from.send(first)
	interrupted := runUntilKilled(t, o, "sent", 1)
	from.sendWithID(text(topic("t"), "second"), first.MessageID)
	if !interrupted || !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("a run was not interrupted")
	}
	move(t, o)
	to.expectPending("c", "s", "t", "first", "second")
}

// A recent ActiveMQ forms a job id from the producer's id and its own counter, so it can equal the id of another message.
func TestJobIDIsNoMessageID(t *testing.T) {
	to := start(t, master.Config{})
	m := &mover{opt: &Options{}, from: to.client(""), to: to.client("")}
	staged := &wire.MessageDispatch{Message: m.to.assignID(text(stagingQueue, "job"))}
	staged.Message.OriginalDestination = queue("q")
	j := &job{id: "ID:host-1-2-3:1:1:1:5", delay: 3_600_000, listed: staged.Message}
	w, err := m.scheduledMessage(j, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if w.MessageID.String() == j.id {
		t.Error("the job id has become the message id")
	}
	if err := m.scheduleOne(testContext(t), j, map[content.Key]bool{content.NewKey(w.MessageID.String(), string(w.Content)): true}); err != nil || len(to.jobs()) != 1 {
		t.Errorf("the broker has %d of 1 jobs; %v", len(to.jobs()), err)
	}
}

func TestIDAndBodyReused(t *testing.T) {
	for _, together := range []bool{false, true} {
		from, to, o := startBrokers(t)
		from.pending("c", "s", "t")
		first, second := text(topic("t"), "m"), text(topic("t"), "m", wire.Property{Name: "order", Value: "2"})
		from.send(first)
		second.Timestamp = first.Timestamp
		if o.asActiveMQ = together; !together {
			second.Timestamp++
			runUntilKilled(t, o, "sent", 1)
		}
		from.sendWithID(second, first.MessageID)
		move(t, o)
		if n := len(from.pending("c", "s", "t")) + len(to.pending("c", "s", "t")); n != 2 {
			t.Errorf("together=%t: the brokers have %d of 2 messages", together, n)
		}
	}
}

func TestRollbackWarnsOfReusedIDs(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	from.fill(queue("a,b"), 1)
	warnings := 0
	o.Say = func(line string) { warnings += strings.Count(line, "reuses message ids") }
	if move(t, o); warnings != 1 {
		t.Errorf("got %d warnings, want 1", warnings)
	}
}

// A subscription that stays at ActiveMQ would discard the messages that it has had before.
func TestTopicIDsInReverseMove(t *testing.T) {
	old, cluster, o := startBrokers(t)
	o.From = old.asActiveMQ("old")
	old.pending("c", "s", "t")
	moved, forwarded, native := text(topic("t"), "moved"), text(topic("t"), "forwarded"), text(topic("t"), "native")
	forwarded.BrokerPath = []*wire.BrokerID{{Value: "hub"}}
	old.send(moved)
	move(t, o)
	cluster.send(forwarded, native)
	said := ""
	move(t, Options{From: o.To, To: o.From, Say: func(line string) { said += line }})
	if !strings.Contains(said, "reuses message ids") {
		t.Errorf("no warning of reused ids in %q", said)
	}
	got := old.consumeAll(old.client("c"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"})
	if len(got) != 3 {
		t.Fatalf("got %d of 3 messages", len(got))
	}
	for i, m := range []*wire.Message{moved, forwarded, native} {
		if id := got[i].Message.MessageID; (id.String() == m.MessageID.String()) != (m == native) {
			t.Errorf("message %d: %s arrived as %s", i, m.MessageID, id)
		}
	}
}
