package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A testBroker is a broker with a listener for each protocol.
type testBroker struct {
	*solo.Node
	urls map[string]string // by scheme
}

func open(t testing.TB) *testBroker { return openWith(t, master.Config{}) }

func openWith(t testing.TB, cfg master.Config) *testBroker {
	n := solo.Start(t, cfg)
	h := &testBroker{Node: n}
	h.urls = map[string]string{
		"stomp": "stomp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = stomp.Serve(ctx, c, n.Broker, stomp.Options{}) }),
		"tcp":   "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) }),
	}
	return h
}

// A user is a client whose helper methods fail the test on any error.
type user struct {
	t   *testing.T
	ctx context.Context
	*client.Client
}

func (h *testBroker) dial(t *testing.T, scheme string, o client.Options) *user {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	o.DialTimeout, o.HeartBeat = time.Minute, [2]time.Duration{-1, -1} // no heart-beats, because a busy machine can pause
	c, err := client.Dial(ctx, "failover:("+h.urls[scheme]+")?maxReconnectDelay=20", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &user{t, ctx, c}
}

func (u *user) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// send sends texts to a destination.
func (u *user) send(to string, texts ...string) {
	u.t.Helper()
	for _, text := range texts {
		u.must(u.Send(u.ctx, &client.Message{Destination: to, Persistent: true, Text: true, Body: []byte(text)}))
	}
}

func (u *user) subscribe(spec client.Spec) *client.Subscription {
	u.t.Helper()
	s, err := u.Subscribe(u.ctx, spec)
	u.must(err)
	return s
}

// receive checks that the next deliveries have the given texts. The suffix "+" requires the
// redelivered flag, and "?" allows it.
func (u *user) receive(s *client.Subscription, texts ...string) (all []*client.Delivery) {
	u.t.Helper()
	for _, want := range texts {
		d, err := s.Receive(u.ctx)
		u.must(err)
		got := string(d.Body)
		if strings.HasSuffix(want, "?") {
			got += "?"
		} else if d.Redelivered() {
			got += "+"
		}
		if got != want {
			u.t.Fatalf("received %q, want %q", got, want)
		}
		all = append(all, d)
	}
	return all
}

// forEachProtocol runs a test with a STOMP client and with an OpenWire client, which must behave
// alike.
func forEachProtocol(t *testing.T, test func(t *testing.T, h *testBroker, u *user)) {
	for _, scheme := range []string{"stomp", "tcp"} {
		t.Run(scheme, func(t *testing.T) {
			h := open(t)
			test(t, h, h.dial(t, scheme, client.Options{ClientID: "app"}))
		})
	}
}

// TestNothingIsLostOrDuplicated repeatedly cuts the connection while a client sends. Each message
// must be confirmed, and enqueued once and in order.
func TestNothingIsLostOrDuplicated(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		const n = 2000
		var confirmed sync.WaitGroup
		for i := range n {
			confirmed.Add(1)
			m := &client.Message{Destination: "/queue/q", Persistent: true, Body: fmt.Append(nil, i)}
			u.must(u.SendAsync(u.ctx, m, func(err error) {
				if err != nil {
					t.Errorf("%d: %v", i, err)
				}
				confirmed.Done()
			}))
			if i%500 == 250 {
				h.Cut()
			}
		}
		confirmed.Wait()
		if s := u.Stats(); s.Confirmed != n || s.Connects < 2 {
			t.Errorf("%+v", s)
		}
		s := u.subscribe(client.Spec{Destination: "/queue/q"})
		for i := range n {
			u.must(u.receive(s, fmt.Sprint(i))[0].AckAsync(nil))
		}
		u.send("/queue/q", "last")
		u.receive(s, "last")
	})
}

// TestAcknowledging checks individual acknowledgement, cumulative acknowledgement, and Nack.
func TestAcknowledging(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a", "b", "c", "d", "e", "f")
		s := u.subscribe(client.Spec{Destination: "/queue/q"})
		u.must(u.receive(s, "a", "b")[1].Ack(u.ctx))
		u.must(s.Unsubscribe(u.ctx))
		s = u.subscribe(client.Spec{Destination: "/queue/q", Cumulative: true})
		u.must(u.receive(s, "a+", "c?")[1].Ack(u.ctx))
		u.must(u.receive(s, "d?")[0].Nack(u.ctx))
		dead := u.receive(u.subscribe(client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "d?")[0]
		if from := dead.Header("original-destination"); from != "/queue/q" {
			t.Errorf("the dead-lettered message has original-destination %q", from)
		}
		u.must(s.Unsubscribe(u.ctx))
		u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "e?", "f?")
	})
}

// TestUnreadMessagesGoBackUnmarked checks that prefetched but unread messages return to the queue
// without the redelivered flag.
func TestUnreadMessagesGoBackUnmarked(t *testing.T) {
	u := open(t).dial(t, "tcp", client.Options{})
	u.send("/queue/q", "a", "b", "c")
	s := u.subscribe(client.Spec{Destination: "/queue/q"})
	u.receive(s, "a")
	u.must(s.Unsubscribe(u.ctx))
	u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a+", "b", "c")
}

// TestBrowser browses more messages than its prefetch, and checks that none is removed.
func TestBrowser(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a", "b", "c", "d")
		s := u.subscribe(client.Spec{Destination: "/queue/q", Browse: true, Prefetch: 2})
		u.must(u.receive(s, "a", "b", "c", "d")[0].Ack(u.ctx))
		if d, err := s.Receive(u.ctx); err != nil || !d.End {
			t.Errorf("%v %v instead of the end", d, err)
		}
		u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a", "b", "c", "d")
	})
}

func TestBrowserDoesNotStartAgain(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a", "b", "c")
		spec := client.Spec{Destination: "/queue/q", Browse: true, Prefetch: 1}
		begun, ended, unread := u.subscribe(spec), u.subscribe(spec), u.subscribe(spec)
		u.receive(begun, "a")
		u.receive(ended, "a", "b", "c", "")
		h.Cut()
		u.send("/queue/other", "the client is connected again")
		for _, s := range []*client.Subscription{begun, ended} {
			if d, err := s.Receive(u.ctx); !errors.Is(err, client.ErrLost) {
				t.Errorf("received %v, %v", d, err)
			}
		}
		u.receive(unread, "a", "b", "c")
	})
}

func TestTemporaryQueueIsCreatedAgainAtTheLogin(t *testing.T) {
	h := open(t)
	u, server := h.dial(t, "tcp", client.Options{}), h.dial(t, "tcp", client.Options{})
	u.must(u.Send(u.ctx, &client.Message{Destination: "/queue/requests", Persistent: true, Headers: []client.Header{{Name: "reply-to", Value: "/temp-queue/answers"}}}))
	h.Cut()
	u.send("/queue/other", "the client is connected again")
	server.send(server.receive(server.subscribe(client.Spec{Destination: "/queue/requests"}), "?")[0].Header("reply-to"), "!")
	u.receive(u.subscribe(client.Spec{Destination: "/temp-queue/answers"}), "!")
}

// TestDurableSubscription checks that a durable subscription stores messages while it has no
// consumer.
func TestDurableSubscription(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		spec := client.Spec{Destination: "/topic/t", Durable: "sub", Selector: "n > 1"}
		u.must(u.subscribe(spec).Unsubscribe(u.ctx))
		for n, text := range []string{"a", "b", "c"} {
			u.must(u.Send(u.ctx, &client.Message{Destination: "/topic/t", Persistent: true, Text: true, Body: []byte(text),
				Headers: []client.Header{{Name: "n", Value: fmt.Sprint(n)}}}))
		}
		u.receive(u.subscribe(spec), "c")
	})
}

// TestTemporaryDestination checks request and reply over a temporary queue, before and after a
// reconnect.
func TestTemporaryDestination(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		server := h.dial(t, "tcp", client.Options{})
		requests := server.subscribe(client.Spec{Destination: "/queue/requests"})
		answers := u.subscribe(client.Spec{Destination: "/temp-queue/answers"})
		for range 2 {
			u.must(u.Send(u.ctx, &client.Message{Destination: "/queue/requests", Text: true, Body: []byte("how much"),
				Headers: []client.Header{{Name: "reply-to", Value: "/temp-queue/answers"}}}))
			d := server.receive(requests, "how much")[0]
			u.must(d.Ack(u.ctx))
			server.send(d.Header("reply-to"), "!")
			d = u.receive(answers, "!")[0]
			if to := d.Header("destination"); to != "/temp-queue/answers" {
				t.Errorf("the reply has destination %q", to)
			}
			u.must(d.Ack(u.ctx))
			h.Cut()
			u.send("/queue/other", "both are connected again")
			server.send("/queue/other", "both are connected again")
		}
	})
}

// TestTemporaryNames checks that a queue and a topic can share a name, and that a list creates its parts.
func TestTemporaryNames(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		for _, list := range []string{"/temp-queue/x", "/temp-topic/x", "/temp-queue/a,/temp-topic/b", "/queue/q,/temp-queue/c"} {
			s, err := u.Subscribe(u.ctx, client.Spec{Destination: list})
			if err != nil {
				t.Errorf("subscribe to %s: %v", list, err)
				continue
			}
			for name := range strings.SplitSeq(list, ",") {
				u.send(name, "!")
				u.must(u.receive(s, "!")[0].Ack(u.ctx))
			}
		}
	})
}

// TestForbiddenTemporaryDestination checks that the refusal leaves an OpenWire connection open. Each
// new connection would repeat the request.
func TestForbiddenTemporaryDestination(t *testing.T) {
	users, all := access.NewUsers(), []string{"all"}
	users.AllowAnonymous("anonymous", "all")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Default: &access.Entry{Write: all, Admin: all}, Temp: &access.Entry{}}}
	connected, lost := context.WithCancel(t.Context())
	defer lost()
	u := openWith(t, master.Config{Access: func() *access.Guard { return guard }}).dial(t, "tcp", client.Options{Changed: func(e client.Event) {
		if e.Err != nil {
			lost()
		}
	}})
	var refused *client.ServerError
	if _, err := u.Subscribe(connected, client.Spec{Destination: "/temp-queue/a"}); !errors.As(err, &refused) {
		t.Errorf("subscribe: %v", err)
	}
	u.must(u.Send(connected, &client.Message{Destination: "/queue/q", Headers: []client.Header{{Name: "reply-to", Value: "/temp-queue/b"}}}))
}

// TestRefusals checks that the client keeps working after the broker refuses a request.
func TestRefusals(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		var refused *client.ServerError
		if _, err := u.Subscribe(u.ctx, client.Spec{Destination: "/queue/q", Selector: "a ="}); !errors.As(err, &refused) {
			t.Errorf("invalid selector: %v", err)
		}
		if err := u.Send(u.ctx, &client.Message{Destination: "/queue/"}); err == nil {
			t.Error("a destination without a name was accepted")
		}
		u.send("/queue/q", "a")
		u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a")
	})
}

// deleting makes Unsubscribe delete a drill queue.
var deleting = []client.Header{{Name: frame.HeaderDelete, Value: "true"}}

func TestDeletedQueue(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		const queue = "/queue/" + frame.DrillQueues + "x"
		u.send(queue, "a")
		s := u.subscribe(client.Spec{Destination: queue, Headers: deleting})
		u.must(u.receive(s, "a")[0].Ack(u.ctx))
		u.must(s.Unsubscribe(u.ctx))
		for _, d := range h.Broker.Destinations() {
			if "/queue/"+d.Destination.Name == queue {
				t.Errorf("%s still exists", queue)
			}
		}
	})
}

// TestHeadersAreTheSameWithBothProtocols sends with each protocol and receives with each.
func TestHeadersAreTheSameWithBothProtocols(t *testing.T) {
	h := open(t)
	for _, from := range []string{"stomp", "tcp"} {
		for _, text := range []bool{true, false} {
			m := &client.Message{Destination: "/topic/t", Persistent: true, Text: text, Body: []byte("a\u00e9\U0001f600"), Headers: []client.Header{
				{Name: "priority", Value: "7"}, {Name: "expires", Value: "99999999999999"}, {Name: "correlation-id", Value: "c"},
				{Name: "type", Value: "T"}, {Name: "JMSXGroupID", Value: "g"}, {Name: "JMSXGroupSeq", Value: "3"},
				{Name: "reply-to", Value: "/topic/answers"}, {Name: "colour", Value: "r\u00f6d: yes"}, {Name: "ack", Value: "forged"}, {Name: "transaction", Value: "forged"},
				{Name: "original-destination", Value: "/queue/first"},
			}}
			var got []string
			var subs []*client.Subscription
			receivers := []*user{h.dial(t, "stomp", client.Options{}), h.dial(t, "tcp", client.Options{})}
			for _, u := range receivers {
				subs = append(subs, u.subscribe(client.Spec{Destination: "/topic/t"}))
			}
			sender := h.dial(t, from, client.Options{Login: "me"})
			sender.must(sender.Send(sender.ctx, m))
			for i, u := range receivers {
				d, err := subs[i].Receive(u.ctx)
				u.must(err)
				got = append(got, describe(d))
			}
			if got[0] != got[1] {
				t.Errorf("sent with %s, text %v; received with STOMP:\n%s\nreceived with OpenWire:\n%s", from, text, got[0], got[1])
			}
			if !strings.Contains(got[1], "colour: r\u00f6d: yes\n") || !strings.HasSuffix(got[1], string(m.Body)) {
				t.Errorf("%q", got[1])
			}
		}
	}
}

// describe formats the headers and body of a delivery, without the connection-specific headers.
func describe(d *client.Delivery) string {
	var lines []string
	for _, h := range d.Headers {
		if h.Name != "ack" && h.Name != "subscription" {
			lines = append(lines, h.Name+": "+h.Value+"\n")
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "") + string(d.Body)
}

func TestDeleteKeepsOtherQueues(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		const drill = "/queue/" + frame.DrillQueues + "x"
		u.send("/queue/q,"+drill, "a")
		for _, name := range []string{"/queue/q", drill + ",/queue/q", "/queue/" + frame.DrillQueues + ">"} {
			var refused *client.ServerError
			if err := u.subscribe(client.Spec{Destination: name, Headers: deleting}).Unsubscribe(u.ctx); !errors.As(err, &refused) {
				t.Errorf("deleting %s returns %v", name, err)
			}
		}
		for _, name := range []string{"/queue/q", drill} {
			u.send(name, "b")
			u.receive(u.subscribe(client.Spec{Destination: name}), "a?", "b")
		}
	})
}

// The messages of an ended subscription are back in their queue, the unread ones without the redelivered flag.
func TestEndedSubscriptionHoldsNoMessages(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a", "b", "c")
		s := u.subscribe(client.Spec{Destination: "/queue/q", Prefetch: 2})
		held := u.receive(s, "a")[0]
		u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "c") // b has arrived too
		u.must(s.Unsubscribe(u.ctx))
		if d, err := s.Receive(u.ctx); !errors.Is(err, client.ErrUnsubscribed) {
			t.Errorf("Receive returns %v, %v", d, err)
		}
		if err := held.Ack(u.ctx); !errors.Is(err, client.ErrUnsubscribed) {
			t.Errorf("Ack returns %v", err)
		}
	})
}

// A header that protects messages has the same spellings with both protocols.
func TestHeaderSpellings(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		send := func(h client.Header) error {
			return u.Send(u.ctx, &client.Message{Destination: "/queue/q", Headers: []client.Header{h}, Body: []byte("a")})
		}
		s := u.subscribe(client.Spec{Destination: "/queue/q"})
		for _, h := range []client.Header{{Name: "persistent", Value: "True"}, {Name: "persistent", Value: "1"}, {Name: "JMSDeliveryMode", Value: "PERSISTENT"}} {
			if u.must(send(h)); u.receive(s, "a")[0].Header("persistent") != "true" {
				t.Errorf("a message with %v is not persistent", h)
			}
		}
		if send(client.Header{Name: "persistent", Value: "always"}) == nil {
			t.Error("an invalid value was accepted")
		}
		for _, spec := range []client.Spec{
			{Destination: "/queue/browsed", Headers: []client.Header{{Name: "browser", Value: "True"}}},
			{Destination: "/topic/t", Headers: []client.Header{{Name: "durable-subscription-name", Value: "d"}}},
		} {
			u.must(u.subscribe(spec).Unsubscribe(u.ctx))
			u.send(spec.Destination, "kept")
			s := u.subscribe(spec)
			u.send(spec.Destination, "later")
			u.must(u.receive(s, "kept")[0].Ack(u.ctx))
			u.must(s.Unsubscribe(u.ctx))
		}
		u.receive(u.subscribe(client.Spec{Destination: "/queue/browsed"}), "kept")
	})
}

func TestLargeHeadersArriveOverSTOMP(t *testing.T) {
	h := open(t)
	m := &client.Message{Destination: "/queue/q", Body: []byte("a"), Headers: []client.Header{{Name: "trace", Value: strings.Repeat(":", 60_000)}}}
	for i := range 1000 {
		m.Headers = append(m.Headers, client.Header{Name: fmt.Sprint("p", i), Value: "v"})
	}
	u := h.dial(t, "tcp", client.Options{})
	u.must(u.Send(u.ctx, m))
	ctx, lost := context.WithCancel(u.ctx)
	defer lost()
	u = h.dial(t, "stomp", client.Options{Changed: func(e client.Event) {
		if e.Err != nil {
			lost()
		}
	}})
	u.ctx = ctx
	u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a")
}

func TestExclusiveIgnoresCase(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		spec := client.Spec{Destination: "/queue/q?consumer.exclusive=True"}
		first := u.subscribe(spec)
		u.subscribe(spec)
		u.send("/queue/q", "a", "b", "c", "d")
		u.receive(first, "a", "b")
	})
}

// TestCoveredAckKeepsTheConnection acknowledges deliveries that a cumulative Ack has covered.
func TestCoveredAckKeepsTheConnection(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a", "b", "c", "d")
		all := u.receive(u.subscribe(client.Spec{Destination: "/queue/q", Cumulative: true}), "a", "b", "c", "d")
		u.must(all[2].Ack(u.ctx))
		u.must(all[0].AckAsync(nil))
		if err := all[1].Ack(u.ctx); !errors.As(err, new(*client.ServerError)) {
			u.must(err)
		}
		u.must(all[3].Ack(u.ctx))
	})
}
