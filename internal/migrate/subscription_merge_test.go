package migrate

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A watchedConn counts the writes that contain a text.
type watchedConn struct {
	net.Conn
	text   string
	writes *atomic.Int64
}

func (c watchedConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.text)) {
		c.writes.Add(1)
	}
	return c.Conn.Write(b)
}

// ActiveMQ can deliver a message twice after a consumer has received and returned it.
func TestRollbackDoesNotReceiveMovedMessages(t *testing.T) {
	const body = "the moved message"
	var deliveries atomic.Int64
	n := solo.Start(t, master.Config{Name: "new"})
	from, to := start(t, master.Config{Name: "old"}), &testBroker{t, Broker{URL: "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, watchedConn{conn, body, &deliveries}, n.Broker, openwire.Options{BrokerName: "new"}) // the client reports any error
	})}, n}
	from.pending("c", "s", "t")
	from.send(text(topic("t"), body))
	for run := range 2 {
		p := move(t, Options{From: from.Broker, To: to.Broker, asActiveMQ: true})
		if len(p.Left) > 0 || deliveries.Load() > 0 {
			t.Fatalf("run %d left %v and received the message %d times", run, p.Left, deliveries.Load())
		}
	}
	to.expectPending("c", "s", "t", body)
	if deliveries.Load() == 0 {
		t.Error("the delivery to the application was not counted")
	}
}

// An OpenWire producer chooses the identity of a message, and can use it again.
func TestRollbackOfMessagesWithOneIdentity(t *testing.T) {
	for _, between := range []int{0, 3 * maxPrefetch} {
		from, to, o := startBrokers(t)
		o.To = to.asActiveMQ("new")
		from.pending("c", "s", "t")
		first, last := text(topic("t"), "first"), text(topic("t"), "last")
		from.send(first)
		from.fill(topic("t"), between)
		conn := from.client("")
		conn.assignID(last).MessageID = first.MessageID
		if err := conn.Ask(testContext(t), last); err != nil {
			t.Fatal(err)
		}
		if p := move(t, o); between == 0 && len(p.Left) == 1 {
			from.expectPending("c", "s", "t", "first", "last")
			continue
		}
		var keys []string
		for _, d := range to.consumeAll(to.client("c"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}) {
			keys = append(keys, messageKey(d))
		}
		slices.Sort(keys)
		if n := len(slices.Compact(keys)); n != between+2 {
			t.Errorf("%d of %d messages have arrived with their own identity", n, between+2)
		}
	}
}

// selected is like pending, for the subscription s of a client to the topic t with a selector.
func (s *testBroker) selected(client, selector string) []string {
	conn := s.client(client)
	defer conn.disconnect()
	return s.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", Selector: selector})
}

// hideMessage gives a subscription a message that no pull returns, if the broker has a redelivery delay.
func (s *testBroker) hideMessage(sub *Subscription) {
	ctx, conn := testContext(s.t), s.client(sub.Client)
	defer conn.disconnect()
	r, err := sub.open(ctx, conn)
	if err != nil {
		s.t.Fatal(err)
	}
	s.send(text(topic(sub.Topic), "hidden"))
	b, err := r.nextBatch(ctx)
	if err != nil || len(b.messages) != 1 {
		s.t.Fatal(b, err)
	}
	reject := r.newAck(b.messages, nil)
	reject.AckType = wire.AckPoison
	if err := errors.Join(conn.Ask(ctx, reject), r.close(ctx)); err != nil {
		s.t.Fatal(err)
	}
}

func TestRollbackKeepsAHiddenBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		selector                         string
		consumed, scheduled, allowCopies bool
		pending, left                    int
	}{
		"needs the message":        {pending: 2},
		"could miss a job":         {scheduled: true, consumed: true, pending: 1, left: 2},
		"gets a copy and the job":  {scheduled: true, consumed: true, allowCopies: true, pending: 2},
		"needs message and job":    {scheduled: true, pending: 2},
		"rejects the message":      {selector: "k IS NULL", pending: 1},
		"has consumed the message": {selector: "other IS NULL", consumed: true, pending: 1, left: 2},
		"may get a copy":           {selector: "other IS NULL", consumed: true, allowCopies: true, pending: 2},
	} {
		t.Run(name, func(t *testing.T) {
			settings := policy.Default()
			settings.RedeliveryDelay = time.Hour
			from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", Policies: policy.Set{Default: &policy.Entry{Policy: settings}}})
			to.hideMessage(&Subscription{Client: "c", Name: "s", Topic: "t", Selector: c.selector})
			from.selected("c", c.selector)
			from.selected("d", "")
			from.send(text(topic("t"), "1", wire.Property{Name: "k", Value: true}))
			if c.scheduled {
				to.send(text(topic("t"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
			}
			if c.consumed {
				from.selected("c", c.selector)
			}
			if p := move(t, Options{From: from.Broker, To: to.asActiveMQ("new"), AllowCopies: c.allowCopies}); len(p.Left) != c.left {
				t.Errorf("Plan.Left = %v", p.Left)
			}
			p, err := Survey(testContext(t), Options{From: to.Broker})
			if err != nil || !slices.ContainsFunc(p.Subscriptions, func(s Subscription) bool { return s.Client == "c" && s.Messages == c.pending }) {
				t.Errorf("the new broker has %+v, %v; want %d messages for c", p, err, c.pending)
			}
		})
	}
}

func TestWarningOfHiddenSelectorBacklogs(t *testing.T) {
	from, to, direct := startBrokers(t)
	from.selected("c", "k = 1")
	from.selected("d", "")
	for _, c := range []struct {
		Options
		want int
	}{{direct, 0}, {Options{From: from.asActiveMQ("old"), To: to.Broker}, 0}, {Options{From: from.Broker, To: to.asActiveMQ("new")}, 1}} {
		said := ""
		c.Say = func(line string) { said += line }
		if move(t, c.Options); strings.Count(said, "can hide its backlog") != c.want {
			t.Errorf("want %d warnings in %q", c.want, said)
		}
	}
}

func TestRemovalWithoutSchedulerPublishesNoRequest(t *testing.T) {
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", NoScheduler: true})
	to.pending("watcher", "s", schedulerTopic.Name)
	to.pending("late", "s", "t")
	from.pending("early", "s", "t")
	from.send(text(topic("t"), "1"))
	from.pending("late", "s", "t")
	move(t, Options{From: from.Broker, To: to.asActiveMQ("new")})
	to.expectPending("early", "s", "t", "1")
	to.expectPending("late", "s", "t")
	to.expectPending("watcher", "s", schedulerTopic.Name)
}
