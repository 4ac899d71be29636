package bridge

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func (s *testBroker) receiveFlagged(sub *client.Subscription, text string, want bool) {
	s.t.Helper()
	if got := s.receive(sub, text).Redelivered(); got != want {
		s.t.Errorf("%q at %s: redelivered is %v, want %v", text, s.name, got, want)
	}
}

// sendRaw sends m with a fixed connection ID and message ID, as a client or as a bridge.
func (s *testBroker) sendRaw(user string, asBridge bool, to message.Destination, text string, m wire.Message) {
	s.t.Helper()
	o := peer.Options{Inactivity: -1, Login: wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "ID:app:1"}, UserName: user, Password: user}}
	if asBridge {
		o.Broker = &wire.BrokerInfo{BrokerName: "other", NetworkConnection: true}
	}
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	p, err := peer.Open(s.ctx(), conn, o)
	if err != nil {
		s.t.Fatal(err)
	}
	defer p.Break(peer.ErrClosed)
	m.Kind, m.Destination, m.Content = wire.TypeTextMessage, new(protocolDestination(to)), wire.AppendText(nil, []byte(text))
	m.ProducerID, m.MessageID = p.Producer(1), &wire.MessageID{ProducerID: p.Producer(1), ProducerSequenceID: 1}
	for _, c := range []wire.Command{&m, &wire.RemoveInfo{ObjectID: p.ID()}} {
		if err := p.Ask(s.ctx(), c); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Several users send a message with the same ID. One of them poses as a bridge and names another sender.
func TestUsersWithTheSameMessageID(t *testing.T) {
	t.Parallel()
	users := access.NewUsers()
	for _, name := range []string{"net", "ann", "bob", "eve"} {
		users.Add(name, name, name)
	}
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: ">", Read: []string{"net"}, Write: []string{"*"}, Admin: []string{"net"}},
		{Kind: access.Queue, Pattern: access.BridgeQueue, Write: []string{"*"}}}}}
	a, b, c := startWith(t, master.Config{Name: "a", Access: func() *access.Guard { return g }}, 0), start(t, "b"), start(t, "c")
	ann, err := a.Broker.Connect(broker.ConnInfo{User: "ann", Password: "ann"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	forged := wire.Message{Persistent: true}
	forged.SetSender(ann.Sender())
	ann.Close()

	a.post(queue("q"), "", "first")
	a.sendRaw("eve", true, queue("q"), "eve", forged)
	a.sendRaw("bob", false, queue("q"), "bob", forged)
	a.sendRaw("ann", false, queue("q"), "ann", wire.Message{Persistent: true})
	a.post(queue("q"), "", "last")
	a.Failover() // the senders are read from the store
	terms := func(t *Terms) {
		t.User, t.Password, t.MessageTTL, t.StaticOnly, t.Static = "net", "net", 2, true, []message.Destination{queue("q")}
	}
	a.connect(b, terms)
	b.connect(c, terms)
	sub := c.consume(c.client(), client.Spec{Destination: "/queue/q"})
	c.receive(sub, "first", "eve", "bob", "ann")
	c.receiveFlagged(sub, "last", false) // the failover flags no undelivered message

	forged.BrokerPath = []*wire.BrokerID{{Value: "a"}, {Value: "b"}}
	c.sendRaw("net", true, queue("q"), "a resend of ann's message", forged)
	a.post(queue("q"), "", "new")
	c.receiveFlagged(sub, "new", false)
}

// A failover makes the target forget its non-persistent messages, so it cannot drop their resends.
func TestUndetectedResendIsFlagged(t *testing.T) {
	t.Parallel()
	s := start(t, "target")
	for counter := range int32(2) {
		c := s.client()
		queued, published := s.consume(c, client.Spec{Destination: "/queue/q"}), s.consume(c, client.Spec{Destination: "/topic/t"})
		s.sendRaw("", true, queue("q,topic://t"), "m", wire.Message{RedeliveryCounter: counter})
		s.receiveFlagged(queued, "m", counter > 0)
		s.receiveFlagged(published, "m", counter > 0)
		c.Close()
		s.Failover()
	}
}

// A bridge ends without a confirmation, so the target may have the message that a local consumer receives.
func TestLocalDeliveryOfUnconfirmedMessageIsFlagged(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	target.consume(target.client(), client.Spec{Destination: "/queue/q"})
	source.post(queue("q"), "", "m")
	target.Hold(true, false)
	source.connect(target, func(t *Terms) { t.MaxAttempts, t.MinConnectTime = 1, timeout })
	source.await("the message in flight", func() bool { return source.network.Bridges()[0].UnderWay == 1 })
	target.Failover()
	source.receiveFlagged(source.consume(source.client(), client.Spec{Destination: "/queue/q"}), "m", true)
}

// A subscription applies to another broker from the time at which a bridge reports it there. A message
// is retained only by the broker to which it was published.
func TestSubscriptionBeginsWhenTheBridgeReportsIt(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		sub, here := l.target.resume("ann", "t"), l.source.client()
		retain := func(text string) {
			m := &client.Message{Destination: "/topic/t", Persistent: true, Text: true, Body: []byte(text), Headers: headers("ActiveMQ.Retain", "true")}
			if err := here.Send(l.source.ctx(), m); err != nil {
				t.Fatal(err)
			}
		}
		retain("early")
		l.up()
		l.source.awaitBridgeTopics("t")
		retain("reported")
		l.target.receive(sub, "reported")
		for s, want := range map[*testBroker]bool{l.source: true, l.target: false} {
			c, err := s.Broker.Connect(broker.ConnInfo{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Retained(topics("t")[0]) != nil; got != want {
				t.Errorf("%s has a retained message: %v, want %v", s.name, got, want)
			}
			c.Close()
		}
	})
}

func TestRefusedMessageWaitsForDurableSubscriber(t *testing.T) {
	t.Parallel()
	l := link{source: start(t, "source"), target: startSmall(t, "target", 0, 5)}
	l.target.subscribe("ann", "t", wire.ConsumerInfo{})
	l.up()
	l.source.awaitBridgeTopics("t")
	l.source.post(topics("t")[0], "", "too long")
	l.source.awaitTrouble("the limit for one message")
	l.down()
	cluster := l.target.cluster.Load()
	l.target = start(t, "target") // the same cluster with a higher limit
	l.target.cluster.Store(cluster)
	sub := l.target.resume("ann", "t")
	l.up()
	l.target.receive(sub, "too long")
}

// A flow can send on another flow's connection, whose failure leaves the outcome unknown too.
func TestFailureOfAnotherConnectionIsFlagged(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	target.consume(target.client(), client.Spec{Destination: "/queue/q"})
	source.post(queue("q"), "", "m")
	target.Hold(true, false)
	defer target.Hold(false, false)
	source.connect(target, func(t *Terms) { t.LowPriority, t.Priority = true, -5 })
	source.await("the message in flight", func() bool { return source.network.Bridges()[0].UnderWay == 1 })
	sub := source.consume(source.client(), client.Spec{Destination: "/queue/q"})
	f := source.network.near.registry.all()[0].lastFlow()
	f.mu.Lock()
	d := f.mu.byNumber[firstDemand]
	f.mu.Unlock()
	f.settled(&transfer{demand: d, dest: d.info.Destination}, net.ErrClosed)
	source.receiveFlagged(sub, "m", true)
	f.to.Break(net.ErrClosed)
}

// A tokenLogin takes the user from the password, as the OAuth 2 module does.
type tokenLogin struct{ *access.Users }

func (l tokenLogin) Login(a *access.Attempt) *access.Identity { return l.Find(a.Password) }

// Two connectors lead to one broker, and each login there may write only to the topic of its connector.
func TestEachConnectorUsesItsOwnLogin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ fetched, token bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		names, users, rights := []string{"a", "b"}, access.NewUsers(), &access.Permissions{}
		for _, name := range names {
			users.Add(name, name, name)
			rights.Entries = append(rights.Entries, access.Entry{Kind: access.Topic, Pattern: name, Read: []string{name}, Write: []string{name}, Admin: []string{name}})
		}
		rights.Entries = append(rights.Entries, access.Entry{Kind: access.Queue, Pattern: access.BridgeQueue, Write: names})
		g := &access.Guard{Login: users, Permissions: rights}
		if c.token {
			g.Login = tokenLogin{users}
		}
		l := link{start(t, "source"), startWith(t, master.Config{Name: "target", Access: func() *access.Guard { return g }}, 0), c.fetched}
		for i, name := range names {
			l.up(func(t *Terms) {
				t.Name, t.User, t.Password, t.RemoteUser, t.RemotePassword = name, name, name, name, name
				if c.token {
					t.User, t.RemoteUser = "token", "token"
				}
				t.StaticOnly, t.Static, t.ForceDurable = true, topics(name), topics(name)
			})
			l.source.awaitBridgeTopics(names[:i+1]...)
		}
		l.source.post(topics("b")[0], "", "m")
		var s State
		l.source.await("the target's response", func() bool {
			s = l.owner().network.Bridges()[1]
			return s.Forwarded+s.Fetched > 0 || s.Trouble != ""
		})
		if s.Trouble != "" {
			t.Errorf("%+v: %s", c, s.Trouble)
		}
	}
}

// The target refuses some of the pipelined messages, because it is full. No later one overtakes them.
func TestOrderAtAFullTarget(t *testing.T) {
	t.Parallel()
	for _, spec := range []client.Spec{{Destination: "/queue/d"}, {Destination: "/topic/d", Durable: "d"}} {
		for _, fetched := range []bool{false, true} {
			t.Run(fmt.Sprint(spec.Destination, " fetched ", fetched), func(t *testing.T) {
				t.Parallel()
				cfg, p := master.Config{Name: "target", Limits: master.Limits{SendTimeout: 200 * time.Millisecond}}, policy.Default()
				p.QueueMessages = 10
				cfg.Policies.Entries = []policy.Entry{{Pattern: "d", Policy: p}}
				l := link{start(t, "source"), startWith(t, cfg, 0), fetched}
				sub := l.target.consume(l.target.client(func(o *client.Options) { o.ClientID = "ann" }), spec)
				if spec.Durable != "" {
					l.up()
					l.source.awaitBridgeTopics("d")
					l.down()
				}
				l.source.send(l.source.client(), spec.Destination, numbers(1, 30)...)
				l.up()
				l.owner().awaitTrouble("is Full")
				l.target.receive(sub, numbers(1, 30)...)
			})
		}
	}
}

func TestFullQueueDelaysNoOtherDestination(t *testing.T) {
	t.Parallel()
	for _, fetched := range []bool{false, true} {
		t.Run(fmt.Sprint("fetched ", fetched), func(t *testing.T) {
			t.Parallel()
			cfg, p := master.Config{Name: "target", Limits: master.Limits{SendTimeout: 2 * timeout}}, policy.Default()
			p.QueueMessages = 10
			cfg.Policies.Entries = []policy.Entry{{Pattern: "full", Policy: p}}
			l := link{start(t, "source"), startWith(t, cfg, 0), fetched}
			full := l.target.consume(l.target.client(), client.Spec{Destination: "/queue/full"})
			others := map[string]*client.Subscription{
				"/queue/q": l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"}),
				"/topic/t": l.target.resume("ann", "t"),
			}
			l.up()
			l.source.awaitBridgeTopics("t")
			l.source.send(l.source.client(), "/queue/full", numbers(1, 30)...)
			l.target.await("a blocked send", func() bool { return len(l.target.Broker.Blocked()) > 0 })
			for name, sub := range others {
				l.source.send(l.source.client(), name, "m")
				l.target.receive(sub, "m")
			}
			l.target.receive(full, numbers(1, 30)...)
		})
	}
}

// A refused message returns to the source even if the pause ends before the later messages are confirmed.
func TestPauseEndsWhileMessagesAreInFlight(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), startSmall(t, "target", 0, 5)
	sub := target.consume(target.client(), client.Spec{Destination: "/queue/q"})
	source.send(source.client(), "/queue/q", "too long", "m")
	target.Hold(true, false)
	source.connect(target)
	source.awaitTrouble("the limit for one message")
	f := source.network.near.registry.all()[0].lastFlow()
	source.await("the end of the pause", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		d := f.mu.byNumber[firstDemand]
		return d == nil || !d.paused
	})
	target.Hold(false, false)
	target.receive(sub, "m")
	source.receive(source.consume(source.client(), client.Spec{Destination: "/queue/q"}), "too long")
}

// The only consumer restarts while its old subscription at the source still holds messages.
func TestNewSubscriptionWaitsForTheOld(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	first, producer := target.client(), source.client()
	target.consume(first, client.Spec{Destination: "/queue/q"})
	source.connect(target, func(t *Terms) { t.Conduit = false })
	source.awaitConsumers("queue://q", 1)
	f := source.network.near.registry.all()[0].lastFlow()
	awaitDemands := func(description string, cond func(all []*demand) bool) {
		source.await(description, func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return cond(f.mu.demands.byName[protocolDestination(queue("q"))])
		})
	}
	target.Hold(true, false)
	source.send(producer, "/queue/q", "1")
	awaitDemands("a message in flight", func(all []*demand) bool { return all[0].inFlight == 1 })
	first.Close()
	awaitDemands("the end of the demand", func(all []*demand) bool { return all[0].ending() })
	source.send(producer, "/queue/q", "2")
	awaitDemands("a skipped delivery", func(all []*demand) bool { return all[0].mustClose })
	sub := target.consume(target.client(), client.Spec{Destination: "/queue/q"})
	awaitDemands("the new demand", func(all []*demand) bool { return len(all) == 2 && all[1].phase != opening })
	source.send(producer, "/queue/q", numbers(3, 20)...)
	target.Hold(false, false)
	target.receive(sub, numbers(1, 20)...)
}

func (b *Bridge) lastFlow() *flow {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.flows[len(b.mu.flows)-1]
}

// A non-durable subscription gets the retroactive buffer at each reconnect.
func TestRetroactiveMessageOfANonDurableSubscriptionIsFlagged(t *testing.T) {
	t.Parallel()
	cfg, p := master.Config{Name: "source"}, policy.Default()
	p.Recovery, p.RecoverySize = policy.RecoverCount, 2
	cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
	l := link{startWith(t, cfg, 0), start(t, "target"), false}
	sub := l.target.consume(l.target.client(), client.Spec{Destination: "/topic/t", Headers: headers("activemq.retroactive", "true")})
	l.outage("t", []string{"earlier"})
	l.target.receiveFlagged(sub, "earlier", true)
	l.source.sendNames("t")
	l.target.receiveFlagged(sub, "t", false)
}

func TestApplicationSetsNoBrokerPath(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	properties, err := wire.AppendProperties(nil, []wire.Property{{Name: message.BrokerPath, Value: "[b]"}}, "")
	if err != nil {
		t.Fatal(err)
	}
	a.sendRaw("", false, queue("q"), "m", wire.Message{Properties: properties})
	a.connect(b, func(*Terms) {})
	b.receive(b.consume(b.client(), client.Spec{Destination: "/queue/q"}), "m")
}
