package bridge

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/client/endpoint"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// timeout limits every wait in a test.
const timeout = 5 * time.Minute

func TestMain(m *testing.M) {
	probeInterval, mirrorWait = 100*time.Millisecond, 2*timeout
	m.Run()
}

// A testBroker is a broker with an OpenWire port and bridges to other brokers.
type testBroker struct {
	*solo.Node
	t        *testing.T
	name     string
	cluster  atomic.Pointer[string]
	recovery atomic.Pointer[string]
	old      atomic.Bool // the broker states no lineage, like release 0.4
	address  string
	network  *Network
	inner    sync.WaitGroup
}

func start(t *testing.T, name string) *testBroker { return startSmall(t, name, 0, 0) }

// startOld starts a broker that other brokers know only by its name.
func startOld(t *testing.T, name string) *testBroker {
	s := start(t, name)
	s.old.Store(true)
	return s
}

func (s *testBroker) lineage() (lineage, recovery string) {
	if !s.old.Load() {
		lineage = *s.cluster.Load()
	}
	return lineage, *cmp.Or(s.recovery.Load(), new(""))
}

// lastCluster numbers the IDs of the clusters.
var lastCluster atomic.Int64

// startSmall starts a broker with the given maximum frame size and message size in bytes. Zero
// selects the default.
func startSmall(t *testing.T, name string, frame, body int) *testBroker {
	t.Helper()
	return startWith(t, master.Config{Name: name, Limits: master.Limits{MessageSize: body}}, frame)
}

func startWith(t *testing.T, cfg master.Config, frame int) *testBroker {
	t.Helper()
	name := cfg.Name
	cfg.Statistics.BrokerID = fmt.Sprint("cluster", lastCluster.Add(1))
	if cfg.Policies.Default == nil {
		cfg.Policies.Default = &policy.Entry{Policy: policy.Default()}
		cfg.Policies.Default.Policy.ReplayDelay = 0 // these tests run in real time
	}
	s := &testBroker{t: t, name: name, Node: solo.Start(t, cfg)}
	s.cluster.Store(&cfg.Statistics.BrokerID)
	s.address = s.Serve(func(ctx context.Context, conn net.Conn) {
		lineage, recovery := s.lineage()
		_ = openwire.Serve(ctx, conn, s.Broker, openwire.Options{BrokerName: name, ResourceID: *s.cluster.Load(), Lineage: lineage, Recovery: recovery, MaxFrame: frame}) // the client sees the error
	})
	s.resetNetwork()
	t.Cleanup(func() {
		s.network.Stop()
		s.inner.Wait()
	})
	return s
}

// resetNetwork replaces the network with an empty one, as a new master does.
func (s *testBroker) resetNetwork() {
	s.network = New(Near{Name: s.name, Cluster: *s.cluster.Load(), Lineage: s.lineage, Logger: slog.New(slog.DiscardHandler), Durable: s.durables, Dial: s.dial, Started: s.Broker.AdviseBridge, Ordinary: s.Broker.IsOrdinaryQueue,
		Exclusive: s.Broker.IsExclusiveQueue, FetchesReplies: s.Broker.FetchesReplies, Budget: s.Broker.Budget()})
}

func (s *testBroker) dial() net.Conn {
	near, far := net.Pipe()
	s.inner.Add(1)
	s.Handle(far, func(_ context.Context, far net.Conn) {
		defer s.inner.Done()
		lineage, recovery := s.lineage()
		_ = openwire.Serve(context.Background(), far, s.Broker, openwire.Options{BrokerName: s.name, Inactivity: -1, Steal: true, Inner: true, Lineage: lineage, Recovery: recovery})
	})
	return near
}

func (s *testBroker) durables() (all []Durable) {
	for _, d := range s.Broker.Destinations() {
		if d.Durable != nil {
			all = append(all, Durable{d.Durable.Client, d.Durable.Name, d.Durable.Topic, d.Durable.Selector, d.Durable.NoLocal})
		}
	}
	return all
}

// connect opens a networkConnector to another broker.
func (s *testBroker) connect(to *testBroker, change ...func(*Terms)) {
	c := connector(to, change...)
	s.network.Connect(c.Terms, c.Brokers)
}

func connector(to *testBroker, change ...func(*Terms)) Connector {
	terms := &Terms{Name: "NC", MessageTTL: 1, ConsumerTTL: 1, Prefetch: 100, Conduit: true, Temporary: true, OnceTopics: true,
		InitialDelay: time.Millisecond, MaxDelay: 50 * time.Millisecond, BackOff: 2}
	for _, f := range change {
		f(terms)
	}
	return Connector{terms, []Far{{URL: "tcp://" + to.address, Target: endpoint.Target{Addresses: []string{to.address}, OpenWire: true}}}}
}

func duplex(t *Terms) { t.Duplex = true }

// client connects a client that reconnects after a failover.
func (s *testBroker) client(change ...func(*client.Options)) *client.Client {
	s.t.Helper()
	o := client.Options{DialTimeout: timeout, HeartBeat: [2]time.Duration{-1, -1}} // a busy machine can miss heartbeats
	for _, f := range change {
		f(&o)
	}
	var c *client.Client
	s.await("a login", func() (in bool) { // the broker may not have noticed yet that the previous connection with this client ID has closed
		var err error
		c, err = client.Dial(s.ctx(), "failover:(tcp://"+s.address+")", o)
		return err == nil
	})
	s.t.Cleanup(func() { c.Close() })
	return c
}

func (s *testBroker) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	s.t.Cleanup(cancel)
	return ctx
}

// send sends text messages and waits for their confirmation.
func (s *testBroker) send(c *client.Client, destination string, texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		if err := c.Send(s.ctx(), &client.Message{Destination: destination, Persistent: true, Text: true, Body: []byte(text)}); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *testBroker) consume(c *client.Client, spec client.Spec) *client.Subscription {
	s.t.Helper()
	sub, err := c.Subscribe(s.ctx(), spec)
	if err != nil {
		s.t.Fatal(err)
	}
	return sub
}

// receive receives messages and checks that they have these texts, in this order.
func (s *testBroker) receive(sub *client.Subscription, texts ...string) (last *client.Delivery) {
	s.t.Helper()
	for _, want := range texts {
		d, err := sub.Receive(s.ctx())
		if err != nil {
			s.t.Fatalf("waiting for %q: %v", want, err)
		}
		if string(d.Body) != want {
			s.t.Fatalf("received %q, want %q", d.Body, want)
		}
		if err := d.Ack(s.ctx()); err != nil {
			s.t.Fatal(err)
		}
		last = d
	}
	return last
}

// unsubscribe deletes a durable subscription.
func (s *testBroker) unsubscribe(client, name string) {
	s.t.Helper()
	var p *peer.Peer
	s.await("a login", func() bool { // retried as in testBroker.client
		conn, err := net.Dial("tcp", s.address)
		if err == nil {
			p, err = peer.Open(s.ctx(), conn, peer.Options{Login: wire.ConnectionInfo{ClientID: client}})
		}
		return err == nil
	})
	defer p.Close()
	if err := p.Ask(s.ctx(), &wire.RemoveSubscriptionInfo{ConnectionID: p.ID(), ClientID: client, SubscriptionName: name}); err != nil {
		s.t.Fatal(err)
	}
}

// awaitConsumers waits until a destination has at least the given number of consumers, including
// those of bridges. For zero, it waits until there are none.
func (s *testBroker) awaitConsumers(d string, consumers int) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d or more consumers of %s at %s", consumers, d, s.name), func() bool {
		for _, o := range s.Broker.Destinations() {
			if o.Destination.String() == d && o.Durable == nil {
				return o.Consumers == consumers || consumers > 0 && o.Consumers > consumers
			}
		}
		return consumers == 0
	})
}

// awaitTrouble waits until the status of the first bridge contains a text.
func (s *testBroker) awaitTrouble(text string) {
	s.t.Helper()
	s.await("the error "+text, func() bool { return strings.Contains(s.network.Bridges()[0].Trouble, text) })
}

// await polls until cond returns true.
func (s *testBroker) await(description string, cond func() bool) {
	s.t.Helper()
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for ctx := s.ctx(); !cond(); {
		select {
		case <-t.C:
		case <-ctx.Done():
			s.t.Fatalf("timed out waiting for %s", description)
		}
	}
}

// awaitWithMarks is like await for a broker whose log is held, but commits the marks that its deliveries need. One
// commit may not suffice: the marks end while a bridge waits before it opens a subscription again.
func (s *testBroker) awaitWithMarks(description string, cond func() bool) {
	s.t.Helper()
	s.await(description, func() bool {
		if cond() {
			return true
		}
		s.CommitMarks()
		return false
	})
}

func numbers(from, to int) (all []string) {
	for i := from; i <= to; i++ {
		all = append(all, fmt.Sprint(i))
	}
	return all
}

func queue(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

func headers(pairs ...string) (all []frame.Header) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, frame.Header{Name: pairs[i], Value: pairs[i+1]})
	}
	return all
}
