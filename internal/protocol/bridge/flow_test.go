package bridge

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A pair is two brokers connected by in-memory flows, so that tests can use virtual time.
type pair struct {
	t         *testing.T
	near, far *master.Broker
	network   *Network
	demoted   atomic.Bool // near has lost its lease and sends no responses
}

func newPair(t *testing.T) *pair {
	p := &pair{t: t, near: solo.Start(t, master.Config{Name: "near"}).Broker, far: solo.Start(t, master.Config{Name: "far"}).Broker}
	p.network = New(Near{Name: "near", Logger: slog.New(slog.DiscardHandler), Durable: func() []Durable { return nil }})
	return p
}

// flow starts a flow from near to far. The function wrap can intercept far's end of the connection.
func (p *pair) flow(terms *Terms, wrap func(net.Conn) net.Conn) *flow {
	f := newFlow(&p.network.near, terms, false)
	f.remote = p.open(p.far, wrap, openwire.Options{BrokerName: "far"}, f.handleTarget)
	plain := func(c net.Conn) net.Conn { return c }
	f.join(p.open(p.near, plain, openwire.Options{BrokerName: "near", Leased: func() bool { return !p.demoted.Load() }}, f.handleDispatch), "", "", mark{})
	f.start()
	return f
}

func (p *pair) open(b *master.Broker, wrap func(net.Conn) net.Conn, o openwire.Options, handle func(wire.Data)) *peer.Peer {
	p.t.Helper()
	ours, theirs := net.Pipe()
	o.Inactivity = -1
	go func() { _ = openwire.Serve(context.Background(), wrap(theirs), b, o) }() // the flow sees the error
	c, err := peer.Open(p.t.Context(), ours, peer.Options{Inactivity: -1, Handle: handle, Budget: p.network.near.Budget, Stage: budget.Forward})
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// A broker that has lost leadership sends no responses, and its bridges stop without waiting for
// them.
func TestCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		f := p.flow(&Terms{Prefetch: 10}, func(c net.Conn) net.Conn { return c })
		synctest.Wait()
		p.demoted.Store(true)
		p.network.stop(errNotMaster)
		began := time.Now()
		_ = (&Bridge{near: &p.network.near}).watch(p.network.ctx, []*flow{f})
		if waited := time.Since(began); waited > 0 {
			t.Errorf("stopping took %v", waited)
		}
	})
}

// probingFlow returns a flow without connections, which probes an unneeded subscription at ActiveMQ.
func probingFlow() (*flow, *demand, *wire.ConsumerID) {
	f := newFlow(&Near{}, &Terms{}, true)
	f.mu.demands = newTable(f.terms, "near", "near-id", nil)
	d := f.mu.demands.new(&wire.ConsumerInfo{}, protocolDestination(topics("t")[0]), true)
	d.phase, d.exists, d.probing = open, true, true
	d.inFlight, d.scheduled = 1, true // these keep the flow from using its connections
	f.mu.byNumber[firstDemand] = d
	return f, d, &wire.ConsumerID{Value: firstDemand}
}

// A stopping flow skips a delivery. The source then answers an earlier probe, because the subscription has no
// undelivered message.
func TestProbeBesideSkippedMessage(t *testing.T) {
	f, d, id := probingFlow()
	f.mu.ending, d.idle = true, true
	if p, _ := f.track(&wire.MessageDispatch{ConsumerID: id, Destination: d.info.Destination}, false); p != nil {
		t.Fatal("the stopping flow forwards the message")
	}
	if f.onEmpty(id); d.drained {
		t.Error("the flow deletes the subscription with the skipped message")
	}
}

func TestActiveMQIsProbedTwice(t *testing.T) {
	f, d, id := probingFlow()
	d.round = 3 // those probes date from before the consumers left
	for i, want := range []bool{false, true} {
		d.probing = true
		if f.onEmpty(id); d.drained != want {
			t.Fatalf("after answer %d, drained is %t", i+1, d.drained)
		}
	}
}

// fakeActiveMQ returns a flow whose source passes each command to seen. That source fails every pull, and confirms all other requests.
func fakeActiveMQ(t *testing.T, seen func(wire.Data)) *flow {
	ours, theirs := net.Pipe()
	go func() {
		in, out := wire.NewReader(theirs), wire.NewEncoder()
		for d, err := in.Read(); err == nil; d, err = in.Read() {
			if info, ok := d.(*wire.WireFormatInfo); ok {
				offer := wire.HandshakeOffer(time.Minute)
				offer.ProviderName = "ActiveMQ"
				own, _ := offer.Info()
				b, _ := out.Append(nil, own)
				_, _ = theirs.Write(b)
				_, _ = wire.CompleteHandshake(offer, info, out, in)
			}
			seen(d)
			var reply wire.Data = &wire.BrokerInfo{}
			_, pull := d.(*wire.MessagePull)
			switch c, ok := d.(wire.Command); {
			case pull && c.Header().ResponseRequired:
				reply = &wire.ExceptionResponse{CorrelationID: c.Header().CommandID}
			case pull:
				reply = &wire.ConnectionError{}
			case ok && c.Header().ResponseRequired:
				reply = &wire.Response{CorrelationID: c.Header().CommandID}
			}
			b, _ := out.Append(nil, reply)
			_, _ = theirs.Write(b)
		}
	}()
	source, err := peer.Open(t.Context(), ours, peer.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	f := newFlow(&Near{}, &Terms{}, false)
	f.from, f.mu.demands = source, newTable(f.terms, "near", "near-id", nil)
	return f
}

// ActiveMQ fails the pull of an empty subscription while its memory is above cursorMemoryHighWaterMark.
func TestFailedProbeKeepsTheConnection(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.probe(f.mu.demands.new(&wire.ConsumerInfo{}, protocolDestination(topics("t")[0]), true))
	if err := f.from.Ask(t.Context(), &wire.KeepAliveInfo{}); err != nil {
		t.Error(err)
	}
}

func TestTemporaryQueueLeavesNoSessionAtActiveMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sessions atomic.Int32
		f := fakeActiveMQ(t, func(c wire.Data) {
			switch c := c.(type) {
			case *wire.SessionInfo:
				sessions.Add(1)
			case *wire.RemoveInfo:
				if _, ok := c.ObjectID.(*wire.SessionID); ok {
					sessions.Add(-1)
				}
			}
		})
		f.dedup = &dedup{}
		d := f.mu.demands.new(&wire.ConsumerInfo{}, wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:requester:1"}, false)
		for _, static := range []bool{true, false} {
			f.update(d, func() { d.static = static })
			synctest.Wait()
			if n := sessions.Load(); (n > 1) != static {
				t.Errorf("%d sessions while the subscription is wanted: %t", n, static)
			}
		}
	})
}

// ActiveMQ ignores a subscription with the consumer ID of another one, even on another connection.
func TestTemporaryQueuesOfTwoBrokersAtActiveMQ(t *testing.T) {
	id := func(name string) wire.ConsumerID {
		f := fakeActiveMQ(t, func(wire.Data) {})
		d := f.mu.demands.new(&wire.ConsumerInfo{}, wire.Destination{Kind: wire.TypeTempQueue, Name: name}, false)
		d.number = firstDemand
		return *f.consumer(d)
	}
	if east, west := id("ID:east-1"), id("ID:west-1"); east == west {
		t.Errorf("both bridges use the consumer ID %v", east)
	}
}

// A source with too many durable subscriptions sends no list, so the flow cannot know whether it has a backlog there.
func TestStaticBacklogWaitsWithoutAList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, plain := newPair(t), func(c net.Conn) net.Conn { return c }
		f := newFlow(&p.network.near, &Terms{Duplex: true, Prefetch: 10, Static: topics("t"), ForceDurable: topics("t")}, true)
		f.remote = p.open(p.far, plain, openwire.Options{BrokerName: "far"}, f.handleDispatch)
		f.join(p.open(p.near, plain, openwire.Options{BrokerName: "near"}, f.handleTarget), "", "", mark{})
		defer f.close()
		f.start()
		for waits := range 2 {
			synctest.Wait()
			f.mu.Lock()
			if got := len(f.mu.byNumber); got != waits {
				t.Errorf("%d open subscriptions after %d waits", got, waits)
			}
			f.mu.Unlock()
			if !slices.ContainsFunc(p.far.Destinations(), func(d master.DestinationStats) bool { return d.Durable != nil }) {
				t.Errorf("the source stores no subscription after %d waits", waits)
			}
			time.Sleep(consumerWait)
		}
	})
}

// Only a second list shows a subscriber that has come and gone between the login and the subscription to the advisories.
func TestActiveMQIsAskedForASecondList(t *testing.T) {
	for lists := range 2 { // a broker that has sent no list is not asked again
		f := newFlow(&Near{}, &Terms{}, false)
		f.mu.Lock()
		f.mu.lists = lists
		f.relistAt(&peer.Peer{})
		f.mu.Unlock()
		if got := len(f.relist); got != lists {
			t.Errorf("%d requests after %d lists", got, lists)
		}
	}
}

func TestOnlyManyRefusalsSlowTheirRetries(t *testing.T) {
	var f flow
	if got := f.afterRefusal(maxRetryDelay); got != 2*minRetryDelay {
		t.Errorf("a single refusal waits for %v", got)
	}
	for range 10_000 {
		f.afterRefusal(0)
	}
	if got := f.afterRefusal(0); got <= 2*minRetryDelay || got > maxRetryDelay {
		t.Errorf("one of many refusals waits for %v", got)
	}
}
