package migrate

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/protocol/mqtt"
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

// subscribeMQTT subscribes the persistent session c.1 to t/+, and disconnects it.
func (s *testBroker) subscribeMQTT(virtual bool, qos byte) {
	s.t.Helper()
	ended := make(chan error, 1)
	conn, err := net.Dial("tcp", s.node.Serve(func(ctx context.Context, conn net.Conn) {
		ended <- mqtt.Serve(ctx, conn, s.node.Broker, mqtt.Options{VirtualTopics: virtual})
	}))
	if err != nil {
		s.t.Fatal(err)
	}
	const connect, subscribe = "\x10\x0f\x00\x04MQTT\x04\x00\x00\x00\x00\x03c.1", "\x82\x08\x00\x01\x00\x03t/+"
	acks := make([]byte, 9)
	if _, err = conn.Write(append([]byte(connect+subscribe), qos)); err == nil {
		_, err = io.ReadFull(conn, acks)
	}
	if err := errors.Join(err, conn.Close()); err != nil || acks[8] != qos {
		s.t.Fatalf("CONNACK and SUBACK: %x, %v", acks, err)
	}
	<-ended
}

func TestRollbackKeepsBacklogAfterChangedQoS(t *testing.T) {
	for name, virtual := range map[string]bool{"t.a": false, "VirtualTopic.t.a": true} {
		for history, want := range map[[3]byte]int{{1, 1, 2}: 0, {2, 2, 1}: 0, {1, 1, 0}: 0, {1, 2, 1}: 1, {2, 2, 2}: 1} {
			cfg := master.Config{Name: "old"}
			cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
			from, to, moved := start(t, cfg), start(t, master.Config{Name: "new"}), 0
			for _, qos := range history {
				from.subscribeMQTT(virtual, qos)
			}
			from.fill(topic(name), 1)
			left := move(t, Options{From: from.Broker, To: to.asActiveMQ("new"), Moved: func(_ string, n, _ int) { moved += n }}).Left
			if moved != want || len(left) != 1-want {
				t.Errorf("%s with QoS %v: moved %d messages, want %d; left: %v", name, history, moved, want, left)
			}
		}
	}
}

// leaveSession subscribes an MQTT 5 session that expires after the given number of seconds, and disconnects it.
// A client id that begins with "virtual" selects virtual topics.
func (s *testBroker) leaveSession(client, filter string, expiry byte) {
	s.t.Helper()
	near, far := net.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- mqtt.Serve(s.t.Context(), far, s.node.Broker, mqtt.Options{VirtualTopics: strings.HasPrefix(client, "virtual")})
	}()
	for _, p := range [][2]string{
		{"\x10", "\x00\x04MQTT\x05\x00\x00\x00\x05\x11\x00\x00\x00" + string([]byte{expiry, 0, byte(len(client))}) + client},
		{"\x82", "\x00\x01\x00\x00" + string([]byte{byte(len(filter))}) + filter + "\x01"},
	} {
		head := make([]byte, 2)
		_, err1 := near.Write([]byte(p[0] + string([]byte{byte(len(p[1]))}) + p[1]))
		_, err2 := io.ReadFull(near, head)
		_, err3 := io.ReadFull(near, make([]byte, head[1]))
		if err := errors.Join(err1, err2, err3); err != nil {
			s.t.Fatal(err)
		}
	}
	near.Close()
	<-ended
}

// expireSession is leaveSession for a session that has expired, and that no sweep has deleted yet.
func (s *testBroker) expireSession(client, filter string) {
	s.t.Helper()
	s.leaveSession(client, filter, 255)
	s.replaceNotes(client, "left ", session.Departure{At: 1, Expiry: 1}.Note())
}

// replaceNotes replaces the notes of a session that have a prefix.
func (s *testBroker) replaceNotes(client, prefix, note string) {
	s.t.Helper()
	conn, err := s.node.Broker.Connect(broker.ConnInfo{Protocol: "test"}, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	notes, err := conn.Notes(client)
	done := make(chan error, 2)
	conn.Forget(client, slices.DeleteFunc(notes, func(n string) bool { return !strings.HasPrefix(n, prefix) }), func(err error) { done <- err })
	if err := errors.Join(err, conn.Note(client, note, func(err error) { done <- err }), <-done, <-done); err != nil {
		s.t.Fatal(err)
	}
}

func TestUnfinishedQoS2DeliveryIsReported(t *testing.T) {
	at := session.Position{Queue: 9, Seq: 1, ID: 40000}
	for _, client := range []string{"dev", "virtual"} {
		from, _, o := startBrokers(t)
		from.leaveSession(client, "t", 255)
		for note, want := range map[string]int{at.SentNote(): 1, at.ReleasedNote(): 1, session.RetainedNote("t"): 0} {
			from.replaceNotes(client, "o", note) // the prefix of all three
			if left := move(t, o).Left; len(left) != want {
				t.Errorf("%s with the note %q: left %v", client, note, left)
			}
		}
	}
}

func TestExistingSessionDoubtsItsIdentifiers(t *testing.T) {
	from, to, o := startBrokers(t)
	from.leaveSession("known", "t", 255)
	from.leaveSession("new", "t", 255)
	to.leaveSession("known", "t", 255)
	move(t, o)
	if notes := to.node.Broker.Noted(""); !session.Parse(notes["known"]).Restored || len(notes["new"]) > 0 {
		t.Errorf("the sessions have the notes %q", notes)
	}
}

func TestConnectedSessionGetsNoNewQueue(t *testing.T) {
	from, to, o := startBrokers(t)
	from.leaveSession("virtual", "t", 255)
	conn, err := to.node.Broker.Connect(broker.ConnInfo{Protocol: "mqtt", ClientID: "virtual"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	connected := move(t, o).Left
	conn.Close()
	if offline := move(t, o).Left; len(connected) != 1 || len(offline) != 0 {
		t.Errorf("left %v while the client is connected, and %v afterwards", connected, offline)
	}
}

// A sharedStore has the members of every shared subscription.
type sharedStore struct {
	listStore
	members []string
}

func (s sharedStore) Members(string, string) ([]string, error) { return slices.Clone(s.members), nil }

func TestSharedSubscriptionWaitsForEveryMember(t *testing.T) {
	const filter = "$share/g/t"
	for _, backlog := range []int{0, 1} {
		from, to, o := startBrokers(t)
		from.expireSession("gone", filter)
		from.leaveSession("first", filter, 255)
		from.leaveSession("wörker \"2\"", filter, 255)
		if from.send(scheduledOrder(topic("t"))); backlog > 0 {
			from.fill(topic("t"), backlog)
		}
		stored := &content.Store{Reader: sharedStore{listStore{text(topic("t"), "salvaged")}, []string{"first", "wörker \"2\""}},
			Backlogs: []*content.Backlog{{Client: "$share/g", Name: "SHARED:t", Topic: "t", Messages: make([]content.Ref, backlog)}}}
		for i, member := range []string{"", "other", "first", "wörker \"2\""} {
			if member != "" {
				to.leaveSession(member, filter, 255)
			}
			complete := i == 3
			if left := move(t, o).Left; (len(left) == 0) != complete || (len(to.jobs()) == 1) != complete || !complete && len(left) != 1+backlog {
				t.Errorf("backlog %d, after %q has joined: left %v", backlog, member, left)
			}
			if all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{stored}}); err != nil || all[0].Complete() != complete {
				t.Errorf("backlog %d, after %q has joined: imported %+v, %v", backlog, member, all[0], err)
			}
		}
	}
}

func TestEmptySubscriptionDoesNotMoveIntoAnExpiredSession(t *testing.T) {
	from, to, o := startBrokers(t)
	from.expireSession("dev", "t") // the source may be in any state
	from.send(scheduledOrder(topic("t")))
	stored := &content.Store{Reader: listStore{}, Backlogs: []*content.Backlog{{Client: "dev", Name: "AT_LEAST_ONCE:t", Topic: "t"}}}
	to.expireSession("dev", "t")
	for _, expired := range []bool{true, false} {
		if !expired {
			to.leaveSession("dev", "t", 255)
		}
		if left := move(t, o).Left; (len(left) > 0) != expired || (len(to.jobs()) == 0) != expired {
			t.Errorf("expired %v: left %v", expired, left)
		}
		if all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{stored}}); err != nil || all[0].Complete() == expired {
			t.Errorf("expired %v: imported %+v, %v", expired, all[0], err)
		}
	}
}

// sessionTargets has a client and a filter for each kind of recipient that ends with a session.
var sessionTargets = []struct {
	client, filter string
	target         content.Target
}{
	{"dev", "t", content.Target{Client: "dev", Name: "AT_LEAST_ONCE:t", Topic: "t"}},
	{"dev", "$share/g/t", content.Target{Client: "$share/g", Name: "SHARED:t", Topic: "t"}},
	{"virtual.a/b:c", "t", content.Target{Queue: "Consumer.virtual/a\u2024b:c:AT_LEAST_ONCE.VirtualTopic.t"}},
}

func startWithVirtualTopics(t *testing.T, name string) *testBroker {
	cfg := master.Config{Name: name}
	cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	return start(t, cfg)
}

// expectSuspended checks that the expiry of a session of leaveSession waits for its next connection.
func (s *testBroker) expectSuspended(client string) {
	s.t.Helper()
	stored, later := session.Parse(s.node.Broker.Noted("")[client]), time.Now().Add(time.Hour).UnixMilli()
	if stored.ExpiresAt(later) != math.MaxInt64 {
		s.t.Errorf("the session of %s is %+v", client, stored)
	}
}

func TestMoveSuspendsTheExpiryOfASession(t *testing.T) {
	for _, c := range sessionTargets {
		for _, how := range []string{"backlog", "excluded", "import", "empty import"} {
			t.Run(c.client+" "+c.filter+" "+how, func(t *testing.T) {
				from, to := startWithVirtualTopics(t, "old"), startWithVirtualTopics(t, "new")
				o, d := Options{From: from.Broker, To: to.Broker}, topic("t")
				if c.target.Queue != "" {
					d = queue(c.target.Queue)
				}
				from.leaveSession(c.client, c.filter, 255)
				to.leaveSession(c.client, c.filter, 255)
				switch how {
				case "backlog":
					from.fill(d, 1)
					if left := move(t, o).Left; len(left) > 0 {
						t.Errorf("left %v", left)
					}
				case "excluded":
					from.send(scheduledOrder(topic("t")))
					o.Takes = func(string) bool { return false }
					move(t, o)
				default:
					b := &content.Backlog{Target: c.target}
					if how == "import" {
						b.Messages = []content.Ref{{}}
					}
					all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{{Reader: listStore{text(d, "0")}, Backlogs: []*content.Backlog{b}}}})
					if err != nil || !all[0].Complete() {
						t.Errorf("imported %+v, %v", all, err)
					}
				}
				to.expectSuspended(c.client)
			})
		}
	}
}

func TestExpiredSessionGetsNoQueueAndNoJob(t *testing.T) {
	c := sessionTargets[2]
	from, to := startWithVirtualTopics(t, "old"), startWithVirtualTopics(t, "new")
	from.leaveSession(c.client, c.filter, 255)
	from.send(text(topic("VirtualTopic.t"), "0"), scheduledOrder(topic("VirtualTopic.t")))
	to.expireSession(c.client, c.filter)
	left := move(t, Options{From: from.Broker, To: to.Broker}).Left
	if len(left) != 2 || len(to.jobs()) > 0 || to.importOne(c.target) || len(to.drain(c.target.Queue)) > 0 {
		t.Errorf("left %v", left)
	}
}

func TestClientThatLeavesDuringAMoveKeepsItsSession(t *testing.T) {
	c := sessionTargets[2]
	from, to := startWithVirtualTopics(t, "old"), startWithVirtualTopics(t, "new")
	from.fill(queue(c.target.Queue), 1)
	w := &writer{conn: to.clientWithPrefix(connectionIDPrefix, ""), queue: queue(c.target.Queue)}
	if err := w.openTarget(testContext(t)); err != nil {
		t.Fatal(err)
	}
	to.leaveSession(c.client, c.filter, 255)
	all := from.consumeAll(from.client(""), &wire.ConsumerInfo{Destination: w.queue})
	if err := w.write(testContext(t), all, &record{name: newBatchName()}); err != nil {
		t.Fatal(err)
	}
	to.expectSuspended(c.client)
}
