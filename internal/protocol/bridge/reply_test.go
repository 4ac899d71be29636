package bridge

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestRequestFollowsItsReplyAddress(t *testing.T) {
	for _, kind := range []string{"queue", "topic"} {
		for _, route := range []string{"outward", "inward", "relayed", "one-way"} {
			t.Run(kind+" "+route, func(t *testing.T) {
				t.Parallel()
				a, b := start(t, "a"), start(t, "b")
				switch route {
				case "outward":
					a.connect(b, duplex)
				case "inward":
					b.connect(a, duplex)
				case "one-way":
					a.connect(b)
					b.connect(a)
					a.awaitConsumers("topic://"+advisories+"TempTopic", 1)
				default:
					relay := start(t, "relay")
					a.connect(relay, duplex, twoHops)
					b.connect(relay, duplex, twoHops)
				}
				asking, answering := a.client(), b.client()
				requests := b.consume(answering, client.Spec{Destination: "/queue/requests"})
				a.awaitConsumers("queue://requests", 1)
				for _, n := range numbers(1, 50) {
					name := fmt.Sprint("/temp-", kind, "/", n)
					replies := a.consume(asking, client.Spec{Destination: name})
					if err := asking.Send(a.ctx(), &client.Message{Destination: "/queue/requests", Body: []byte(n), Headers: headers("reply-to", name)}); err != nil {
						t.Fatal(err)
					}
					b.send(answering, b.receive(requests, n).Header("reply-to"), n)
					a.receive(replies, n)
				}
			})
		}
	}
}

func TestReplyTopicKeepsItsSubscriptionBetweenRequests(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b, duplex)
	asking, answering := a.client(), b.client()
	requests := b.consume(answering, client.Spec{Destination: "/queue/requests"})
	a.awaitConsumers("queue://requests", 1)
	for _, n := range numbers(1, 200) {
		replies := a.consume(asking, client.Spec{Destination: "/temp-topic/replies"})
		if err := asking.Send(a.ctx(), &client.Message{Destination: "/queue/requests", Body: []byte(n), Headers: headers("reply-to", "/temp-topic/replies")}); err != nil {
			t.Fatal(err)
		}
		b.send(answering, b.receive(requests, n).Header("reply-to"), n)
		a.receive(replies, n)
		if err := replies.Unsubscribe(a.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	mirrors := func() (n, subscriptions int) {
		for _, d := range b.Broker.Destinations() {
			if d.Destination.Kind == message.TempTopic {
				n, subscriptions = n+1, subscriptions+int(d.Consumers)
			}
		}
		return n, subscriptions
	}
	a.consume(asking, client.Spec{Destination: "/queue/barrier"}) // its advisory follows the removal
	b.awaitConsumers("queue://barrier", 1)
	if n, subscriptions := mirrors(); n != 1 || subscriptions != 1 {
		t.Errorf("%d mirrors have %d subscriptions, want one each", n, subscriptions)
	}
	if err := asking.Close(); err != nil {
		t.Fatal(err)
	}
	b.await("the end of the mirror", func() bool { n, _ := mirrors(); return n == 0 })
}

func TestWaitingRequestFollowsItsReplyAddress(t *testing.T) {
	for _, inward := range []bool{false, true} {
		a, b := start(t, "a"), start(t, "b")
		asking, answering := a.client(), b.client()
		requests := b.consume(answering, client.Spec{Destination: "/queue/requests"})
		replies := a.consume(asking, client.Spec{Destination: "/temp-topic/replies"})
		if err := asking.Send(a.ctx(), &client.Message{Destination: "/queue/requests", Body: []byte("?"), Headers: headers("reply-to", "/temp-topic/replies")}); err != nil {
			t.Fatal(err)
		}
		if inward {
			b.connect(a, duplex)
		} else {
			a.connect(b, duplex)
		}
		b.send(answering, b.receive(requests, "?").Header("reply-to"), "!")
		a.receive(replies, "!")
	}
}

// Each flow waits for a mirror that the other one makes.
func TestRequestsInBothDirections(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b, duplex)
	for from, to := range map[*testBroker]*testBroker{a: b, b: a} {
		t.Run(from.name, func(t *testing.T) {
			t.Parallel()
			asking, requests := from.client(), to.consume(to.client(), client.Spec{Destination: "/queue/" + to.name})
			for _, n := range numbers(1, 100) {
				if err := asking.Send(from.ctx(), &client.Message{Destination: "/queue/" + to.name, Body: []byte(n), Headers: headers("reply-to", "/temp-queue/"+n)}); err != nil {
					t.Fatal(err)
				}
			}
			to.receive(requests, numbers(1, 100)...)
		})
	}
}

// No mirror will come for a deleted queue, and no subscription for a topic without a subscriber.
func TestRequestWithoutAReaderOfItsReply(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	b.connect(a, duplex)
	asking := a.client()
	for _, to := range []string{"/remote-temp-queue/deleted", "/temp-topic/unread"} {
		if err := asking.Send(a.ctx(), &client.Message{Destination: "/queue/requests", Body: []byte("?"), Headers: headers("reply-to", to)}); err != nil {
			t.Fatal(err)
		}
	}
	b.receive(b.consume(b.client(), client.Spec{Destination: "/queue/requests"}), "?", "?")
}

// In a ring, a mirror that returned to its origin after the deletion would keep the other mirrors alive.
func TestMirrorFollowsTheRulesOfItsConsumer(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	p, err := peer.Open(b.ctx(), b.dial(), peer.Options{Broker: &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: "c"}, BrokerName: "c", NetworkConnection: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	mirror := func(name string, earlier ...string) {
		info := &wire.DestinationInfo{ConnectionID: p.ID(), Destination: &wire.Destination{Kind: wire.TypeTempQueue, Name: name}}
		for _, id := range append(earlier, "c") {
			info.BrokerPath = append(info.BrokerPath, &wire.BrokerID{Value: id})
		}
		if err := p.Ask(b.ctx(), info); err != nil {
			t.Fatal(err)
		}
	}
	has := func(name string) bool {
		return slices.ContainsFunc(a.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Destination.Name == name })
	}
	mirror("replayed", "a")
	mirror("first", "d")
	a.connect(b, func(t *Terms) { t.ConsumerTTL = 3 })
	a.await("the replayed mirror of another origin", func() bool { return has("first") })
	mirror("announced", "a")
	mirror("distant", "d", "e")
	mirror("last", "d")
	if a.await("the new mirror of another origin", func() bool { return has("last") }); has("replayed") || has("announced") {
		t.Error("a mirror has returned to its origin")
	}
	if has("distant") {
		t.Error("a mirror beyond consumerTTL confirms replies that no bridge fetches")
	}
	mirror("distant", "d")
	mirror("last", "d", "e")
	a.await("the mirrors to follow their moved clients", func() bool { return has("distant") && !has("last") })
}

func TestReplyOutlivesTheConnectionOfItsBridge(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b, duplex)
	asking := a.client()
	a.send(asking, "/temp-queue/replies", "0") // creates the queue, which has no consumer yet
	var name string
	mirrored := func() bool {
		for _, d := range b.Broker.Destinations() {
			if d.Destination.Kind == message.TempQueue {
				name = d.Destination.Name
				return true
			}
		}
		return false
	}
	b.await("the mirror", mirrored)
	b.send(b.client(), "/remote-temp-queue/"+name, "1", "2")
	a.network.Stop()
	b.await("the end of the mirror", func() bool { return !mirrored() })
	a.resetNetwork()
	a.connect(b, duplex)
	a.receive(a.consume(asking, client.Spec{Destination: "/temp-queue/replies"}), "0", "1", "2")
}

// The name of a lost mirror is free at once, but only a bridge of the same user gets the replies.
func TestParkedRepliesStayWithTheirUser(t *testing.T) {
	t.Parallel()
	guard := guardFor([]string{">"})
	b := startWith(t, master.Config{Name: "b", Access: func() *access.Guard { return guard }}, 0)
	d := &wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}
	asBridge := &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: "a"}, BrokerName: "a", NetworkConnection: true}
	create := func(user string, as *wire.BrokerInfo) *peer.Peer {
		p, err := peer.Open(b.ctx(), b.dial(), peer.Options{Broker: as, Login: wire.ConnectionInfo{UserName: user, Password: user}})
		if err == nil {
			t.Cleanup(p.Close)
			err = p.Ask(b.ctx(), &wire.DestinationInfo{ConnectionID: p.ID(), Destination: d})
		}
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	pending := func() (n int) {
		for _, o := range b.Broker.Destinations() {
			if o.Destination.Kind == message.TempQueue {
				n += int(o.Pending)
			}
		}
		return n
	}
	first := create("net", asBridge)
	b.send(b.app(""), "/remote-temp-queue/"+d.Name, "1")
	b.await("the reply", func() bool { return pending() == 1 })
	first.Close()
	for _, next := range []struct {
		user string
		as   *wire.BrokerInfo
		want int
	}{{"hr", nil, 0}, {"hr", asBridge, 0}, {"net", nil, 0}, {"net", asBridge, 1}} {
		p := create(next.user, next.as)
		if got := pending(); got != next.want {
			t.Errorf("%s, as a bridge: %v, finds %d replies, want %d", next.user, next.as != nil, got, next.want)
		}
		p.Close()
	}
}

func TestLimitsOfTheWaitForAMirror(t *testing.T) {
	defer func(usual time.Duration) { mirrorWait = usual }(mirrorWait)
	mirrorWait = 100 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		mirror := &wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}
		near, far := net.Pipe()
		b := solo.Start(t, master.Config{Name: "b"})
		b.Handle(far, func(ctx context.Context, far net.Conn) {
			_ = openwire.Serve(ctx, far, b.Broker, openwire.Options{BrokerName: "b", Inactivity: -1})
		})
		p, err := peer.Open(t.Context(), near, peer.Options{Inactivity: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		f, back := newFlow(nil, nil, false), newFlow(nil, nil, true)
		f.reverse, f.to, back.to = back, p, p
		time.AfterFunc(mirrorWait/4, func() { close(back.started) })
		wantWait := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			if f.awaitMirror(mirror); time.Since(began) != want {
				t.Fatalf("%s, a request waits for %v, want %v", when, time.Since(began), want)
			}
		}
		wantWait("before the start of the reverse flow", mirrorWait/4)
		time.Sleep(100 * mirrorWait)
		wantWait("without a requested mirror", 0)
		back.mu.mirrored[*mirror] = true
		for range 2 {
			time.Sleep(100 * mirrorWait) // an idle flow saves up for one wait only
			wantWait("at first", mirrorWait)
			wantWait("after one failure", mirrorWait)
			wantWait("after two failures", 0)
			time.Sleep((vainShare-2)*mirrorWait - 1)
			wantWait("just before the end of the pause", 0)
			time.Sleep(time.Nanosecond)
			wantWait("after the pause", mirrorWait)
			wantWait("after another failure", 0)
		}
		time.Sleep(100 * mirrorWait)
		advise := func(operation uint8) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.noteReplyAddress(&wire.DestinationInfo{Destination: mirror, OperationType: operation})
		}
		for range 3 * vainShare {
			time.AfterFunc(mirrorWait/2, func() { advise(wire.AddDestination) })
			wantWait("with a late mirror", mirrorWait/2)
			wantWait("with a mirror", 0)
			advise(wire.RemoveDestination)
		}
		time.AfterFunc(mirrorWait/4, p.Close)
		wantWait("when the target disconnects", mirrorWait/4)
	})
}

// ActiveMQ's responses prove nothing about its advisories, so a request waits for a late one.
func TestRequestFromActiveMQWaitsForItsAdvisory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mirror := &wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}
		f, back := fakeActiveMQ(t, func(wire.Data) {}), newFlow(nil, nil, false)
		f.reverse, f.to, back.to = back, f.from, f.from
		close(back.started)
		if f.lacksAdvisories() {
			t.Error("a new connection counts as one without advisories")
		}
		f.mu.watchAnswered = time.Now().Add(-2 * mirrorWait)
		began := time.Now()
		if f.awaitMirror(mirror); time.Since(began) != 0 {
			t.Error("a request waits although ActiveMQ has sent no advisory")
		}
		f.mu.advisedOnce, back.mu.advisedOnce = true, true
		if f.awaitMirror(mirror); time.Since(began) != advisoryLag || !f.nextWait.IsZero() {
			t.Errorf("a departed client's request has waited for %v, and postponed other waits until %v", time.Since(began), f.nextWait)
		}
		time.AfterFunc(advisoryLag/2, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.noteReplyAddress(&wire.DestinationInfo{Destination: mirror})
		})
		if f.awaitMirrors(&wire.Destination{Kind: wire.TypeQueue, Name: "log,temp-queue://" + mirror.Name}); !f.canAnswer(*mirror) {
			t.Error("the request has overtaken a part of its reply address")
		}
	})
}

// Another connector has made the mirror, and has claimed the subscriber.
func TestRequestAwaitsTheSubscriptionOfASibling(t *testing.T) {
	d := &wire.Destination{Kind: wire.TypeTempTopic, Name: "ID:requester:1"}
	back := newFlow(nil, nil, true)
	back.mu.mirrored[*d] = false
	if back.noteReplyAddress(&wire.DestinationInfo{Destination: d}); back.fetchesReplies(*d) {
		t.Error("a request waits although the topic has no subscriber")
	}
	if back.noteReplyAddress(&wire.ConsumerInfo{Destination: d}); !back.fetchesReplies(*d) {
		t.Error("a request would overtake the subscription")
	}
}

// ActiveMQ deletes the mirror when another connector that has created it too disconnects.
func TestMirrorIsRestoredAtActiveMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		created := make(chan wire.Destination, 2)
		back := fakeActiveMQ(t, func(c wire.Data) {
			if info, ok := c.(*wire.DestinationInfo); ok {
				created <- *info.Destination
			}
		})
		f := newFlow(back.near, back.terms, false)
		f.reverse, f.to = back, back.from
		close(f.joined)
		live, deleted := wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}, wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:2"}
		back.mu.temps[live], back.mu.temps[deleted], back.mu.deletedTemps[deleted] = original{path: []*wire.BrokerID{{}}}, original{path: []*wire.BrokerID{{}}}, struct{}{}
		f.mu.demands = newTable(f.terms, "near", "near-id", nil)
		subscription := &demand{info: wire.ConsumerInfo{Destination: &live}}
		subscription.phase, back.mu.demands.byName[live] = opening, []*demand{subscription}
		for _, d := range []wire.Destination{deleted, live} {
			f.handleTarget(&wire.MessageDispatch{Message: &wire.Message{MessageID: &wire.MessageID{}, DataStructure: &wire.DestinationInfo{Destination: &d, OperationType: wire.RemoveDestination}}})
		}
		if synctest.Wait(); len(created) != 1 || <-created != live {
			t.Error("the flow has not restored exactly the mirror of the existing queue")
		}
		if !subscription.mustClose {
			t.Error("later brokers do not learn of the subscription again")
		}
	})
}

// With permissions, only the requester's user gets a parked mirror, together with the replies that wait in it.
func TestRequesterFailsOverToItsParkedMirror(t *testing.T) {
	t.Parallel()
	guard := guardFor([]string{">"})
	guard.Permissions.Entries[0].Write = []string{"net"}
	guard.Login.(*access.Users).Add("other", "other", "hr")
	login := func(t *Terms) { t.User, t.Password, t.RemoteUser, t.RemotePassword = "net", "net", "net", "net" }
	for _, route := range []string{"duplex from west", "duplex from east", "two hops"} {
		t.Run(route, func(t *testing.T) {
			guarded := func(name string) *testBroker {
				return startWith(t, master.Config{Name: name, Access: func() *access.Guard { return guard }, Limits: master.Limits{Reconnect: timeout}}, 0)
			}
			west, east := guarded("west"), guarded("east")
			switch route {
			case "duplex from west":
				west.connect(east, duplex, login)
			case "duplex from east":
				east.connect(west, duplex, login)
			default:
				hub := guarded("hub")
				hub.connect(west, duplex, twoHops, login)
				east.connect(hub, duplex, twoHops, login)
			}
			testFailoverToMirror(t, west, east)
		})
	}
}

func testFailoverToMirror(t *testing.T, west, east *testBroker) {
	id, d := &wire.ConnectionID{Value: "ID:requester"}, &wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}
	create := func(at *testBroker, user string) (*peer.Peer, error) {
		p, err := peer.Open(at.ctx(), at.dial(), peer.Options{Login: wire.ConnectionInfo{ConnectionID: id, UserName: user, Password: user}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p, p.Ask(at.ctx(), &wire.DestinationInfo{ConnectionID: id, Destination: d})
	}
	exists := func() bool {
		return slices.ContainsFunc(east.Broker.Destinations(), func(o master.DestinationStats) bool { return o.Destination.Name == d.Name })
	}
	if _, err := create(west, "hr"); err != nil {
		t.Fatal(err)
	}
	east.await("the mirror", exists)
	responder := east.app("")
	east.send(responder, "/remote-temp-queue/"+d.Name, "1")
	disconnect(east, west)
	east.await("the mirror to be parked", func() bool { return !exists() })

	other, err := create(east, "other")
	if err == nil {
		t.Fatal("another user has taken the name")
	}
	other.Close()
	east.await("the end of that connection", func() bool { return !east.Broker.HasClient(id.Value) })
	if _, err := create(east, "hr"); err != nil {
		t.Fatal(err)
	}
	east.send(responder, "/remote-temp-queue/"+d.Name, "2")
	east.awaitDepth("temp-queue://"+d.Name, 2)
}
