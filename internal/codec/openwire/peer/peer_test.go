package peer_test

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func dial(t *testing.T, o openwire.Options) net.Conn {
	t.Helper()
	n := solo.Start(t, master.Config{})
	conn, err := net.Dial("tcp", n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, o) })) // the client observes any error
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestConversation(t *testing.T) {
	ctx, got := testContext(t), make(chan *wire.MessageDispatch, 1)
	p, err := peer.Open(ctx, dial(t, openwire.Options{BrokerName: "far"}), peer.Options{Handle: func(d wire.Data) {
		if d, ok := d.(*wire.MessageDispatch); ok {
			got <- d
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	if p.Broker().BrokerName != "far" || p.Offered().ProviderName != "Quorate" {
		t.Errorf("%+v, %+v", p.Broker(), p.Offered())
	}
	q := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}
	if err := p.Ask(ctx, &wire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: q, PrefetchSize: 1}); err != nil {
		t.Fatal(err)
	}
	if err := p.Ask(ctx, &wire.ConsumerInfo{ConsumerID: p.Consumer(2), Destination: q, Selector: "("}); !errors.As(err, new(*peer.Refused)) {
		t.Errorf("invalid selector: got %v, want a refusal", err)
	}
	m := &wire.Message{Kind: wire.TypeMessage, ProducerID: p.Producer(1), Destination: q, MessageID: &wire.MessageID{ProducerID: p.Producer(1), ProducerSequenceID: 7}}
	if err := p.Send(m, nil); err != nil {
		t.Fatal(err)
	}
	if d := <-got; d.Message.MessageID.ProducerSequenceID != 7 {
		t.Errorf("%+v", d.Message)
	}
	p.Close()
	if err := p.Ask(ctx, &wire.KeepAliveInfo{}); !errors.Is(err, peer.ErrClosed) || !errors.Is(p.Err(), peer.ErrClosed) {
		t.Errorf("after Close: %v, %v", err, p.Err())
	}
}

func TestLoginRefused(t *testing.T) {
	conn := dial(t, openwire.Options{Login: func(string, string, string) (string, error) { return "", errors.New("no") }})
	if _, err := peer.Open(testContext(t), conn, peer.Options{}); !errors.As(err, new(*peer.Refused)) {
		t.Errorf("got %v", err)
	}
}

// A stalledConn stops reading when stall is closed, and blocks until release is closed.
type stalledConn struct {
	net.Conn
	stall, release chan struct{}
}

func (s stalledConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	select {
	case <-s.stall:
		<-s.release
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

// If the broker stops reading, WaitWritable blocks the sender until the connection ends.
func TestRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := testContext(t)
		stall, release := make(chan struct{}), make(chan struct{})
		defer close(release)
		n := solo.Start(t, master.Config{})
		clientConn, brokerConn := net.Pipe()
		go func() {
			_ = openwire.Serve(ctx, stalledConn{brokerConn, stall, release}, n.Broker, openwire.Options{Inactivity: -1})
		}()
		p, err := peer.Open(ctx, clientConn, peer.Options{Inactivity: -1})
		if err != nil {
			t.Fatal(err)
		}
		close(stall)
		var sent atomic.Int64
		ended := make(chan error, 1)
		go func() {
			for {
				err := p.WaitWritable()
				if err == nil {
					err = p.Send(&wire.Message{Kind: wire.TypeBytesMessage, ProducerID: p.Producer(1), Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"},
						MessageID: &wire.MessageID{ProducerID: p.Producer(1)}, Content: make([]byte, 600<<10)}, nil)
				}
				if err != nil {
					ended <- err
					return
				}
				sent.Add(1)
			}
		}()
		synctest.Wait()
		if n := sent.Load(); n < 2 || n > 4 { // two are buffered, and up to two more are being written
			t.Errorf("%d messages of 600 kB were accepted, want 2 to 4", n)
		}
		cause := errors.New("enough")
		p.Break(cause)
		if err := <-ended; !errors.Is(err, cause) {
			t.Errorf("got %v", err)
		}
	})
}

// serveIdleBroker accepts a login and then sends as little as ActiveMQ does: nothing during the
// initial delay, and then three KeepAliveInfo commands per inactivity timeout.
func serveIdleBroker(conn net.Conn) {
	r, e := wire.NewReader(conn), wire.NewEncoder()
	send := func(d wire.Data) error {
		b, err := e.Append(nil, d)
		if err == nil {
			_, err = conn.Write(b)
		}
		return err
	}
	offer := wire.Options{Version: wire.Newest, MaxInactivityDuration: 3000, MaxInactivityDurationInitialDelay: 10_000}
	agreed := offer
	for loggedIn := false; !loggedIn; {
		d, err := r.Read()
		if err != nil {
			return
		}
		switch d := d.(type) {
		case *wire.WireFormatInfo:
			clientOffer, _ := d.Options()
			info, _ := offer.Info()
			_ = send(info)
			agreed = wire.Agree(offer, clientOffer)
			e.Use(agreed)
			r.Use(agreed)
			_ = send(&wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: "idle"}, BrokerName: "idle"})
		case *wire.ConnectionInfo:
			_ = send(&wire.Response{CorrelationID: d.CommandID})
			loggedIn = true
		}
	}
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	time.Sleep(time.Duration(agreed.MaxInactivityDurationInitialDelay) * time.Millisecond)
	for send(&wire.KeepAliveInfo{}) == nil {
		time.Sleep(time.Duration(agreed.MaxInactivityDuration) * time.Millisecond / 3)
	}
}

// A connection that is idle from the start stays open.
func TestIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientConn, brokerConn := net.Pipe()
		var broker sync.WaitGroup
		broker.Go(func() { serveIdleBroker(brokerConn) })
		defer broker.Wait()
		p, err := peer.Open(t.Context(), clientConn, peer.Options{})
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-p.Over():
			t.Error(p.Err())
		case <-time.After(time.Minute):
		}
		p.Break(peer.ErrClosed)
	})
}

// With the cache, ActiveMQ 5.15.3 and 6.3.3 cannot encode a list of 600 durable subscriptions.
func TestListIsRequestedWithoutTheCache(t *testing.T) {
	ours, theirs := net.Pipe()
	defer theirs.Close()
	go func() { // fails when the test closes the pipe
		_, _ = peer.Open(t.Context(), ours, peer.Options{Broker: &wire.BrokerInfo{NetworkProperties: "syncDurableSubs=true\n"}})
	}()
	first, err := wire.NewReader(theirs).Read()
	if err != nil {
		t.Fatal(err)
	}
	if offer, err := first.(*wire.WireFormatInfo).Options(); err != nil || offer.Cache {
		t.Errorf("%+v, %v", offer, err)
	}
}

// frozenConn discards its output once frozen is set.
type frozenConn struct {
	net.Conn
	frozen *atomic.Bool
}

func (c frozenConn) Write(b []byte) (int, error) {
	if c.frozen.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// A peer leaves a silent broker when ActiveMQ's Java client does, unless it has a timeout of its own.
func TestSilentBroker(t *testing.T) {
	for _, c := range []struct{ own, broker, want time.Duration }{
		{own: 0, broker: 0, want: 6 * time.Second},
		{own: 0, broker: 30 * time.Second, want: 30 * time.Second},
		{own: time.Second, broker: 0, want: time.Second},
		{own: 20 * time.Second, broker: 0, want: 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			clientConn, brokerConn := net.Pipe()
			var frozen atomic.Bool
			n.Handle(frozenConn{Conn: brokerConn, frozen: &frozen}, func(ctx context.Context, conn net.Conn) {
				_ = openwire.Serve(ctx, conn, n.Broker, openwire.Options{Inactivity: c.broker})
			})
			p, err := peer.Open(t.Context(), clientConn, peer.Options{Inactivity: c.own})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Break(nil)
			frozen.Store(true)
			began := time.Now()
			if <-p.Over(); time.Since(began) != c.want {
				t.Errorf("own timeout %v, broker's %v: %v after %v, want after %v", c.own, c.broker, p.Err(), time.Since(began), c.want)
			}
		})
	}
}
