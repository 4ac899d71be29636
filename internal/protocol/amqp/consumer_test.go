package amqp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestLateMessage checks that a message goes to another consumer if the broker dispatches it to a
// link whose client has just revoked the credit.
func TestLateMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		all := make(chan *connection, 2)
		address := n.Serve(func(ctx context.Context, conn net.Conn) {
			c := newConnection(conn, n.Clients(), withoutSASL.withDefaults())
			defer context.AfterFunc(ctx, func() { c.End(nil) })()
			all <- c
			if c.handshake() {
				c.read()
			}
			<-c.Over
			c.CleanUp()
		})
		p := open(t, address, "without credit")
		p.write(&wire.Attach{Name: "q", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("q")}, Target: &wire.Target{}})
		want[*wire.Attach](p)
		p.produce(0, "q") // after the reply, the consumer has requested zero messages from the broker
		c := <-all
		c.mu.Lock()
		sub := c.mu.sessions[0].links[1].(*consumer).sub
		c.mu.Unlock()
		check(t, sub.Flow(1, noTimeout, func() {})) // simulate credit that the client has since revoked
		p.send(0, text("x"), 512, nil)
		want[*wire.Disposition](p)

		q := open(t, address, "with credit")
		q.consume(0, "q", 1)
		q.transfer()
	})
}

// TestUnlimitedWindowAndCredit checks that a client may use the maximum values for its window and
// credit.
func TestUnlimitedWindowAndCredit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.send(0, text("x"), 512, nil)
		p.consume(1, "q", 0)
		p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: math.MaxUint32, Handle: wire.Some[uint32](1), LinkCredit: wire.Some[uint32](math.MaxUint32)})
		p.transfer()
	})
}

// TestSettledInAnyOrder checks that an unsettled message that precedes a settled one is flagged as
// redelivered.
func TestSettledInAnyOrder(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		for _, s := range []string{"1", "2", "3"} {
			p.send(0, text(s), 512, nil)
		}
		p.consume(1, "q", 3)
		first, _ := p.transfer()
		p.transfer()
		last, _ := p.transfer()
		p.settle(last, last, accepted)
		p.settle(first, first, accepted)
		p.write(&wire.Detach{Handle: 1})
		want[*wire.Detach](p)
		p.consume(1, "q", 1)
		f := p.next()
		m := must[*wire.Message](t)(wire.DecodeMessage(f.Payload))
		if got := read(t, f.Payload); got != "2" || m.Header.DeliveryCount != 1 {
			t.Errorf("got message %s with delivery-count %d, want message 2 with 1", got, m.Header.DeliveryCount)
		}
	})
}

// TestUnsubscribeWithUnknownOutcome checks that an unsubscribe is not confirmed if its outcome is
// unknown.
func TestUnsubscribeWithUnknownOutcome(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.write(&wire.Attach{
			Name: "sub", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled}, Target: &wire.Target{},
		})
		want[*wire.Attach](p)
		n.Hold(false, true)
		p.write(&wire.Detach{Handle: 1, Closed: true})
		if f, err := p.r.Read(); !errors.Is(err, io.EOF) {
			t.Errorf("got %+v, %v", f.Body, err)
		}
	})
}

// The user loses the permission while the Detach waits for an acknowledgement.
func TestRefusedUnsubscribe(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		guard.Store(&access.Guard{Login: access.Modules{{Check: access.Guest{User: "guest"}}}})
		n, address := serve(t, master.Config{Access: guard.Load}, withoutSASL)
		p := open(t, address, "a")
		p.join(0, "audit", wire.DurableUnsettled)
		p.credit(0, 0, 1, false)
		bc := must[broker.FullConn](t)(n.Broker.Connect(broker.ConnInfo{}, solo.Idle{}))
		if err := bc.Send(broker.Producer{}, &message.Message{Destination: message.Destination{Kind: message.Topic, Name: "prices"}, Format: message.Text, Body: []byte("1"), Persistent: true}, nil, nil); err != nil {
			t.Fatal(err)
		}
		p.transfer()
		n.Hold(true, false)
		p.write(&wire.Disposition{Role: wire.RoleReceiver, Settled: true, State: &wire.Accepted{}})
		p.write(&wire.Detach{Closed: true})
		synctest.Wait()
		guard.Store(guard.Load().WithoutPermissions())
		n.Broker.AccessChanged()
		n.Hold(false, false)
		if err := want[*wire.Detach](p).Error; err == nil || err.Condition != conditions[broker.KindSecurity] {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

// trickle sends the numbers 0 to all-1 to queue q and keeps the queue nearly empty. It stays at
// most ahead messages ahead of the reader of the returned channel.
func trickle(t *testing.T, n *solo.Node, all, ahead int) <-chan int {
	bc := must[broker.FullConn](t)(n.Broker.Connect(broker.ConnInfo{}, solo.Idle{}))
	sent := make(chan int, ahead)
	var sending sync.WaitGroup
	sending.Go(func() {
		for i := range all {
			select {
			case sent <- i:
			case <-t.Context().Done():
				return
			}
			m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Format: message.Text, Body: []byte(strconv.Itoa(i))}
			if err := bc.Send(broker.Producer{}, m, nil, nil); err != nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(func() {
		sending.Wait()
		bc.Close()
	})
	return sent
}

// TestOrderWithSmallCredit checks message order for a consumer that renews its credit after each
// message, as Proton does. Deliveries that arrive after a renewal must not be treated as exceeding
// the credit.
func TestOrderWithSmallCredit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const window, all = 10, 3000
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.consume(1, "q", window)
		sent := trickle(t, n, all, 2*window)
		for i := range all {
			id, got := p.transfer()
			if got != strconv.Itoa(i) {
				t.Fatalf("got %q, want %d", got, i)
			}
			<-sent
			b := wire.AppendFrame(nil, 0, &wire.Disposition{Role: wire.RoleReceiver, First: id, Settled: true, State: accepted}, nil)
			p.raw(wire.AppendFrame(b, 0, &wire.Flow{
				NextIncomingID: wire.Some(id + 2), IncomingWindow: 100, Handle: wire.Some[uint32](1), DeliveryCount: wire.Some(uint32(i + 1)), LinkCredit: wire.Some[uint32](window),
			}, nil))
		}
	})
}

// TestOrderWithDrains checks message order for a consumer that grants one credit and then drains
// it. Qpid JMS does this for receive(timeout) without prefetch.
func TestOrderWithDrains(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const all = 1000
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.consume(1, "q", 0)
		sent := trickle(t, n, all, 3)
		next, count := uint32(1), uint32(0)
		for i := 0; i < all; {
			for _, drain := range []bool{false, true} {
				p.write(&wire.Flow{NextIncomingID: wire.Some(next), IncomingWindow: 100, Handle: wire.Some[uint32](1), DeliveryCount: wire.Some(count), LinkCredit: wire.Some[uint32](1), Drain: drain})
			}
			for drained := false; !drained; {
				f := p.next()
				switch b := f.Body.(type) {
				case *wire.Transfer:
					if got := read(t, f.Payload); got != strconv.Itoa(i) {
						t.Fatalf("got %q, want %d", got, i)
					}
					i++
					next++
					<-sent
					p.settle(b.DeliveryID.Value, b.DeliveryID.Value, accepted)
				case *wire.Flow:
					count, drained = b.DeliveryCount.Value, b.Drain
				}
			}
		}
	})
}

// TestUnsettled checks that delivery to a client that never settles stops at Options.Unsettled, and
// that another consumer receives the remaining messages.
func TestUnsettled(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Unsettled: 4})
		p := open(t, address, "hoarder")
		p.produce(0, "q")
		for i := range 8 {
			p.send(0, text(fmt.Sprint(i)), 512, nil)
		}
		p.consume(1, "q", 1000)
		var last uint32
		for range 4 {
			last, _ = p.transfer()
		}
		q := open(t, address, "other")
		q.consume(0, "q", 1)
		if _, got := q.transfer(); got != "4" {
			t.Errorf("got %q, want 4", got)
		}
		p.settle(last-3, last, accepted)
		for i := 5; i < 8; i++ {
			if _, got := p.transfer(); got != fmt.Sprint(i) {
				t.Errorf("got %q, want %d", got, i)
			}
		}
	})
}

// TestQueueRecreated checks that a consumer that attaches while its queue is being deleted receives
// messages from the recreated queue.
func TestQueueRecreated(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.consume(1, "q", 0) // creates the queue
		p.write(&wire.Detach{Handle: 1, Closed: true})
		want[*wire.Detach](p)
		n.Hold(true, false)
		deleted := make(chan error, 2)
		for range 2 {
			go func() { deleted <- n.Broker.Delete(t.Context(), "q") }()
		}
		if err := <-deleted; broker.KindOf(err) != broker.KindInUse { // the other Delete waits for the log
			t.Fatal(err)
		}
		p.consume(1, "q", 10)
		n.Hold(false, false)
		check(t, <-deleted)
		p.produce(0, "q")
		p.send(0, text("x"), 512, nil)
		if _, got := p.transfer(); got != "x" {
			t.Errorf("got %q", got)
		}
	})
}

func TestSimultaneousDrainsOfAnEmptyQueue(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.consume(0, "q", 0)
		p.consume(1, "q", 0)
		began := time.Now()
		for round := range uint32(20) {
			var both []byte
			for handle := range uint32(2) {
				both = wire.AppendFrame(both, 0, &wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 100, Handle: wire.Some(handle),
					DeliveryCount: wire.Some(round), LinkCredit: wire.Some[uint32](1), Drain: true}, nil)
			}
			p.raw(both)
			for answers := 0; answers < 2; {
				f, err := p.r.Read()
				if err != nil || time.Since(began) > time.Second {
					t.Fatalf("round %d: %d answers after %v: %v", round, answers, time.Since(began), err)
				}
				if flow, ok := f.Body.(*wire.Flow); ok && flow.Drain {
					answers++
				}
			}
		}
	})
}
