package amqp

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

var withoutSASL = Options{WithoutSASL: true}

// limited returns policies under which the queue "narrow" holds n messages and then blocks
// producers.
func limited(n int64) policy.Set {
	p := policy.Default()
	p.QueueMessages = n
	return policy.Set{Entries: []policy.Entry{{Pattern: "narrow", Policy: p}}}
}

// TestCredit checks that a consumer receives exactly as many messages as it has credit for [AMQP
// 2.6.7].
func TestCredit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		for i := range 5 {
			p.send(0, text(fmt.Sprint(i)), 512, nil)
		}
		for d := want[*wire.Disposition](p); d.Last.Or(d.First) != 4; d = want[*wire.Disposition](p) {
		}
		p.consume(1, "q", 2)
		for i := range 2 {
			if _, got := p.transfer(); got != fmt.Sprint(i) {
				t.Fatalf("got %q, want %d", got, i)
			}
		}
		// go-amqp drains with zero credit and counts the messages that it has received.
		p.credit(1, 0, 0, true)
		if f := want[*wire.Flow](p); f.DeliveryCount.Value != 2 || f.LinkCredit.Value != 0 || !f.Drain {
			t.Errorf("got %+v", f)
		}
		p.credit(1, 2, 10, true)
		for i := 2; i < 5; i++ {
			if _, got := p.transfer(); got != fmt.Sprint(i) {
				t.Fatalf("got %q, want %d", got, i)
			}
		}
		if f := want[*wire.Flow](p); f.DeliveryCount.Value != 12 || f.LinkCredit.Value != 0 || !f.Drain {
			t.Errorf("the drain did not use up the remaining credit: %+v", f)
		}
	})
}

// TestDrainWithinMessage checks that the reply to a drain follows the last frame of a partly sent
// message.
func TestDrainWithinMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.send(0, blob(strings.Repeat("x", 3<<20), true), 1<<20, nil)
		p.consume(1, "q", 0)
		flow := func(window uint32, drain bool) {
			p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: window, Handle: wire.Some[uint32](1), LinkCredit: wire.Some[uint32](1), Drain: drain})
		}
		flow(1, false)
		want[*wire.Transfer](p)
		flow(1, true)
		flow(100, true)
		for more := true; more; {
			switch b := p.next().Body.(type) {
			case *wire.Transfer:
				more = b.More
			case *wire.Flow:
				if b.Drain {
					t.Fatal("the drain was answered before the last frame of the message")
				}
			}
		}
		for !want[*wire.Flow](p).Drain {
		}
	})
}

// TestInitialDeliveryCount checks that a client may start its delivery-count at any value [AMQP
// 2.6.7].
func TestInitialDeliveryCount(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Credit: 5})
		p := open(t, address, "a")
		const first = math.MaxUint32 - 2
		p.write(&wire.Attach{Name: "q", Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some("q")}, InitialDeliveryCount: wire.Some[uint32](first)})
		if f := want[*wire.Flow](p); f.DeliveryCount.Value != first || f.LinkCredit.Value != 5 {
			t.Fatalf("got %+v", f)
		}
		p.raw(transferBatch(p, 5))
		p.consume(1, "q", 5)
		for range 5 {
			p.transfer()
		}
	})
}

// TestRanges checks that one disposition can settle a range of deliveries across several links
// [AMQP 2.7.6].
func TestRanges(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "a")
		p.produce(1, "b")
		for i := range 6 {
			p.send(uint32(i%2), text("x"), 512, nil)
		}
		p.consume(2, "a", 0)
		p.consume(3, "b", 0)
		p.credit(2, 0, 10, false)
		p.credit(3, 0, 10, false)
		var last uint32
		for range 6 {
			last, _ = p.transfer()
		}
		p.settle(last, last-5, &wire.Accepted{}) // a reversed range settles nothing
		p.settle(last-5, last-1, &wire.Accepted{})
		p.settle(last, last, &wire.Released{})
		if id, _ := p.transfer(); id != last+1 {
			t.Errorf("the released message was redelivered with id %d, want %d", id, last+1)
		}
		p.settle(last+1, last+100, &wire.Accepted{}) // the range extends past the last delivery
		p.write(&wire.End{})
		want[*wire.End](p)
		for _, q := range []string{"a", "b"} {
			if left, _, err := n.Broker.Count(t.Context(), q, master.Question{}); err != nil || left != 0 {
				t.Errorf("%d messages are left in %s: %v", left, q, err)
			}
		}
	})
}

// TestTransactions checks that sends and acknowledgements in a transaction take effect on commit
// and not on rollback. After a rollback, the client keeps its unsettled messages [AMQP 4.4].
func TestTransactions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.write(&wire.Attach{Name: "tx", Handle: 9, Role: wire.RoleSender, Source: &wire.Source{}, Coordinator: &wire.Coordinator{}, InitialDeliveryCount: wire.Some[uint32](0)})
		order := func(v wire.Composite) wire.State {
			t.Helper()
			id := p.id
			p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: v}}), 512, nil)
			for {
				if d := want[*wire.Disposition](p); d.Role == wire.RoleReceiver && d.First <= id && id <= d.Last.Or(d.First) {
					return d.State
				}
			}
		}
		declare := func() []byte { return order(&wire.Declare{}).(*wire.Declared).TxnID }
		p.produce(0, "q")
		p.consume(1, "q", 10)

		tx := declare()
		p.send(0, text("never"), 512, &wire.TransactionalState{TxnID: tx})
		order(&wire.Discharge{TxnID: tx, Fail: true})
		tx = declare()
		p.send(0, text("1"), 512, &wire.TransactionalState{TxnID: tx})
		p.send(0, text("2"), 512, &wire.TransactionalState{TxnID: tx})
		if _, ok := order(&wire.Discharge{TxnID: tx}).(*wire.Accepted); !ok {
			t.Fatal("the transaction is not committed")
		}
		first, got := p.transfer()
		if second, then := p.transfer(); got != "1" || then != "2" || second != first+1 {
			t.Fatalf("got %q, %q", got, then)
		}

		tx = declare()
		p.settle(first, first, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
		p.write(&wire.Disposition{Role: wire.RoleReceiver, First: first + 1, State: &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}}})
		order(&wire.Discharge{TxnID: tx, Fail: true})
		if _, got := p.transfer(); got != "1" {
			t.Errorf("%q was redelivered, want the settled message", got)
		}
		tx = declare()
		p.settle(first+1, first+2, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
		if state, ok := order(&wire.Discharge{TxnID: tx}).(*wire.Accepted); !ok {
			t.Errorf("got %+v", state)
		}
		if r, ok := order(&wire.Discharge{TxnID: []byte("none")}).(*wire.Rejected); !ok || r.Error.Condition != wire.UnknownTransaction {
			t.Errorf("got %+v", r)
		}
	})
}

// TestDischargeWithTransactionalState checks that a discharge (a commit or rollback) completes even
// if the delivery state of the discharge message names the same transaction.
func TestDischargeWithTransactionalState(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		tx := p.declare(9)
		id := p.id
		p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx}}}), 512, &wire.TransactionalState{TxnID: tx})
		if d := want[*wire.Disposition](p); d.First != id || !d.Settled {
			t.Errorf("got %+v", d)
		}
	})
}

// TestRefusedMessageFailsCommit checks that a commit fails if a message of the transaction was
// refused.
func TestRefusedMessageFailsCommit(t *testing.T) {
	for name, refused := range map[string][]byte{"without a destination": text("x"), "too long": text(strings.Repeat("x", 2000))} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{WithoutSASL: true, MaxMessage: 1000})
			p := open(t, address, "a")
			tx := &wire.TransactionalState{TxnID: p.declare(9)}
			p.produce(0, "")
			p.produce(1, "q")
			p.send(1, text("before"), 512, nil)
			want[*wire.Disposition](p)
			p.send(1, text("x"), 512, tx)
			p.send(0, refused, 512, tx)
			last := p.id
			p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx.TxnID}}}), 512, nil)
			d := want[*wire.Disposition](p)
			for d.First != last {
				d = want[*wire.Disposition](p)
			}
			if _, ok := d.State.(*wire.Rejected); !ok {
				t.Errorf("the commit is answered by %+v", d.State)
			}
			if got, _, err := n.Broker.Count(t.Context(), "q", master.Question{}); err != nil || got != 1 {
				t.Errorf("the queue has %d messages, want only the one sent before the transaction: %v", got, err)
			}
		})
	}
}

// TestAbandonedTransaction checks that closing the control link rolls back its transaction, and
// that messages accepted in the transaction are redelivered.
func TestAbandonedTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		tx := p.declare(9)
		p.produce(0, "q")
		p.consume(1, "q", 10)
		p.send(0, text("x"), 512, nil)
		id, _ := p.transfer()
		p.settle(id, id, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
		p.write(&wire.Detach{Handle: 9, Closed: true})
		if again, _ := p.transfer(); again != id+1 {
			t.Errorf("got delivery %d, want %d", again, id+1)
		}
	})
}

// TestUnsubscribeWithinTransaction checks that closing the link deletes a durable subscription even
// if a transaction holds its messages.
func TestUnsubscribeWithinTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		tx := p.declare(9)
		p.write(&wire.Attach{
			Name: "sub", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled}, Target: &wire.Target{},
		})
		want[*wire.Attach](p)
		p.credit(1, 0, 10, false)
		p.produce(0, "topic://t")
		p.send(0, text("x"), 512, nil)
		id, _ := p.transfer()
		p.settle(id, id, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
		p.write(&wire.Detach{Handle: 1, Closed: true})
		want[*wire.Detach](p)
		p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx}}}), 512, nil)
		for ctx := testContext(t); ; {
			_, err := n.Broker.BrowseDurable(ctx, "a", "sub", master.Question{})
			if broker.KindOf(err) == broker.KindNotFound {
				return
			} else if ctx.Err() != nil {
				t.Fatalf("the subscription still exists: %v", err)
			}
		}
	})
}

// TestResendDeduplication checks that a message that Qpid JMS resends on a link of the same name, as
// it does after a failover, is stored once. For other clients, a repeated message id yields two
// messages.
func TestResendDeduplication(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		const short = "ID:0b5f3c:1:1:2"
		long := "ID:" + strings.Repeat("x", maxKeptText) + ":1:1:2"
		for name, all := range map[string]int{"qpid-jms:sender:" + short + ":queue://": 1, "qpid-jms:sender:" + long + ":queue://": 1, "router": 2} {
			producer := short
			if len(name) > maxKeptText {
				producer = long
			}
			for range 2 {
				p := open(t, address, "a")
				p.write(&wire.Attach{Name: name, Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some(name)}, InitialDeliveryCount: wire.Some[uint32](0)})
				want[*wire.Flow](p)
				m := &wire.Message{Header: &wire.Header{Durable: wire.Some(true)}, Properties: &wire.Properties{MessageID: producer + "-7"}, Body: wire.Value{Value: "x"}}
				p.send(0, wire.AppendMessage(nil, m), 512, nil)
				if d := want[*wire.Disposition](p); d.State.Type() != wire.TypeAccepted {
					t.Errorf("%s: got %+v", name, d.State)
				}
				p.write(&wire.Close{})
				want[*wire.Close](p)
			}
			if got, _, err := n.Broker.Count(t.Context(), name, master.Question{}); err != nil || got != all {
				t.Errorf("%s: %d messages, want %d: %v", name, got, all, err)
			}
		}
	})
}

// TestBlockedProducer blocks a producer by flow control and lets it use all its remaining credit.
// Other links must keep working, and the acknowledgement that frees space must still be processed.
func TestBlockedProducer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const credit = 24 // the blocked messages are four times duplex.Waiting
		_, address := serve(t, master.Config{Policies: limited(2), Limits: master.Limits{SendTimeout: testTimeout}}, Options{WithoutSASL: true, Credit: credit})
		p := open(t, address, "a")
		p.produce(0, "narrow")
		big := blob(strings.Repeat("x", 200<<10), true)
		for range 2 {
			p.send(0, big, 1<<20, nil)
			want[*wire.Disposition](p) // the queue limit counts only messages that are in the log
		}
		for range credit - 2 {
			p.send(0, big, 1<<20, nil)
		}
		p.produce(1, "wide")
		p.send(1, text("passes"), 512, nil)
		want[*wire.Disposition](p)
		p.consume(2, "narrow", credit)
		for range credit {
			id, _ := p.rawTransfer()
			p.settle(id, id, &wire.Accepted{})
		}
		for got := uint32(0); got == 0; {
			p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 1000, Handle: wire.Some[uint32](0), Echo: true})
			if f := want[*wire.Flow](p); f.Handle.Value == 0 {
				got = f.LinkCredit.Value
			}
			if got > credit/4 {
				t.Errorf("got a credit of %d, which is too high for messages of 200 kB", got)
			}
		}
	})
}

// TestCommitBeforeDisconnect checks that the whole transaction is committed if the client disconnects
// right after the commit. This includes messages that are queued after a blocked message.
func TestCommitBeforeDisconnect(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Policies: limited(1), Limits: master.Limits{SendTimeout: testTimeout}}, withoutSASL)
		p := open(t, address, "a")
		tx := &wire.TransactionalState{TxnID: p.declare(9)}
		p.produce(0, "")
		p.produce(1, "second")
		p.produce(2, "token")
		p.send(2, text("x"), 512, nil)
		want[*wire.Disposition](p)
		p.consume(3, "token", 1)
		p.transfer()
		to := func(address string) []byte {
			return wire.AppendMessage(nil, &wire.Message{
				Header: &wire.Header{Durable: wire.Some(true)}, Properties: &wire.Properties{To: wire.Some(address)}, Body: wire.Value{Value: "x"},
			})
		}
		p.send(0, to("narrow"), 512, nil)
		want[*wire.Disposition](p)        // the queue limit counts only messages that are in the log
		p.send(0, to("narrow"), 512, nil) // blocked by flow control
		p.send(0, to("first"), 512, tx)
		p.send(1, text("x"), 512, tx)
		p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx.TxnID}}}), 512, nil)
		check(t, p.conn.CloseWrite())

		q := open(t, address, "b")
		q.consume(0, "token", 1)
		q.transfer() // redelivery of p's message shows that the broker has seen the disconnect
		q.consume(1, "narrow", 1)
		id, _ := q.transfer()
		q.settle(id, id, &wire.Accepted{})
		q.consume(2, "second", 1)
		q.transfer()
		q.consume(3, "first", 1)
		q.transfer()
	})
}

// TestConsumerDetachBeforeAttachReply detaches a link before its queue has been created. The Attach
// reply must precede the Detach reply, because clients close the connection on a Detach for an
// unknown link.
func TestConsumerDetachBeforeAttachReply(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		n.Hold(true, false)
		p.write(&wire.Attach{Name: "new", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("new")}, Target: &wire.Target{}})
		p.write(&wire.Detach{Handle: 1, Closed: true})
		p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 100, Echo: true})
		for attached := false; ; {
			switch p.next().Body.(type) {
			case *wire.Flow:
				n.Hold(false, false)
			case *wire.Attach:
				attached = true
			case *wire.Detach:
				if !attached {
					t.Error("the Detach was answered before the Attach")
				}
				return
			}
		}
	})
}

// TestHalfClose checks that a client that half-closes the socket after its Close, as Proton does,
// still receives the reply.
func TestHalfClose(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.write(&wire.Close{})
		check(t, p.conn.CloseWrite())
		want[*wire.Close](p)
	})
}

// TestHalfCloseAfterBlockedMessage is like TestHalfClose with a message that is blocked by flow
// control. The reply is sent once that message has been stored.
func TestHalfCloseAfterBlockedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Policies: limited(1), Limits: master.Limits{SendTimeout: testTimeout}}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "narrow")
		p.produce(1, "token")
		p.send(1, text("x"), 512, nil)
		want[*wire.Disposition](p)
		p.consume(2, "token", 1)
		p.transfer()
		p.send(0, text("1"), 512, nil)
		want[*wire.Disposition](p) // the queue limit counts only messages that are in the log
		p.send(0, text("2"), 512, nil)
		p.write(&wire.Close{})
		check(t, p.conn.CloseWrite())

		q := open(t, address, "b")
		q.consume(0, "token", 1)
		q.transfer() // redelivery of p's message shows that the broker has read the Close
		q.consume(1, "narrow", 2)
		for _, s := range []string{"1", "2"} {
			id, got := q.transfer()
			if got != s {
				t.Errorf("got %q, want %q", got, s)
			}
			q.settle(id, id, accepted)
		}
		want[*wire.Close](p)
	})
}

// TestCloseWithUnknownOutcome checks that a Close is not answered if the outcome of an earlier
// settlement is unknown.
func TestCloseWithUnknownOutcome(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.send(0, text("x"), 512, nil)
		p.consume(1, "q", 1)
		id, _ := p.transfer()
		n.Hold(true, false)
		p.settle(id, id, accepted)
		endWhileLogPaused(t, n, p, []wire.Composite{&wire.Close{}})
		n.Hold(false, true)
		for {
			f, err := p.r.Read()
			if errors.Is(err, io.EOF) {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			if _, ok := f.Body.(*wire.Close); ok {
				t.Fatal("got a Close, want no reply")
			}
		}
	})
}

// TestProtocolViolations checks that each violation ends the link, session or connection with the
// matching error condition.
func TestProtocolViolations(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(p *peer)
		want wire.Symbol
	}{
		"a message that is too long": {func(p *peer) { p.produce(0, "q"); p.send(0, text(strings.Repeat("x", 2000)), 600, nil) }, wire.MessageSizeExceeded},
		"a handle in use":            {func(p *peer) { p.produce(0, "q"); p.write(&wire.Attach{Name: "other", Role: wire.RoleSender}) }, wire.HandleInUse},
		"no target":                  {func(p *peer) { p.write(&wire.Attach{Name: "x", Role: wire.RoleSender}) }, wire.InvalidField},
		"a second session":           {func(p *peer) { p.write(&wire.Begin{}) }, wire.NotAllowed},
		"no session":                 {func(p *peer) { p.raw(wire.AppendFrame(nil, 7, &wire.Flow{}, nil)) }, wire.NotAllowed},
		"no AMQP":                    {func(p *peer) { p.raw([]byte("GET / HTTP/1.1\r\n\r\n")) }, wire.FramingError},
		"nonsense":                   {func(p *peer) { p.raw([]byte{0, 0, 0, 12, 2, 0, 0, 0, 1, 2, 3, 4}) }, wire.DecodeError},
		"an unknown transaction": {func(p *peer) {
			p.produce(0, "q")
			p.consume(1, "q", 1)
			p.send(0, text("x"), 600, nil)
			id, _ := p.transfer()
			p.settle(id, id, &wire.TransactionalState{TxnID: []byte{1}})
		}, wire.UnknownTransaction},
		"a transfer the wrong way": {func(p *peer) { p.consume(1, "q", 1); p.send(1, text("x"), 600, nil) }, wire.NotAllowed},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Credit: 2, MaxMessage: 1000})
			p := open(t, address, name)
			c.do(p)
			for {
				var e *wire.Error
				switch b := p.next().Body.(type) {
				case *wire.Detach:
					e = b.Error
				case *wire.End:
					e = b.Error
				case *wire.Close:
					e = b.Error
				default:
					continue
				}
				if e == nil || e.Condition != c.want {
					t.Errorf("got %v, want %s", e, c.want)
				}
				return
			}
		})
	}
}

// TestTooManyPartialMessages checks that only the link that exceeds the limit on partly received
// messages is detached.
func TestTooManyPartialMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, MaxMessage: 1000})
		p := open(t, address, "a")
		var all [3]wire.Transfer
		var rest []byte
		for i := range all {
			p.produce(uint32(i), "q")
			all[i] = wire.Transfer{Handle: uint32(i), DeliveryID: wire.Some(uint32(i)), DeliveryTag: []byte{1}}
			var b []byte
			b, rest = wire.AppendTransfer(nil, 0, &all[i], text(strings.Repeat("x", 900)), 900)
			p.raw(b)
		}
		if d := want[*wire.Detach](p); d.Handle != 2 || d.Error.Condition != wire.ResourceLimitExceeded {
			t.Fatalf("got %+v", d)
		}
		for i := range 2 {
			b, _ := wire.AppendTransfer(nil, 0, &all[i], rest, 900)
			p.raw(b)
			for accepted := false; !accepted; {
				switch b := p.next().Body.(type) {
				case *wire.Detach:
					t.Fatalf("link %d was detached too: %v", i, b.Error)
				case *wire.Disposition:
					accepted = true
				}
			}
		}
	})
}

// TestSessionAfterViolation checks that a protocol violation ends only its session. Frames still in
// transit are dropped, and a new session may reuse the channel.
func TestSessionAfterViolation(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.write(&wire.Attach{Name: "other", Role: wire.RoleSender})
		p.send(0, text("dropped"), 512, nil)
		p.write(&wire.End{})
		p.write(&wire.Begin{IncomingWindow: 100})
		if e := want[*wire.End](p); e.Error == nil || e.Error.Condition != wire.HandleInUse {
			t.Errorf("got %+v", e)
		}
		want[*wire.Begin](p)
		p.produce(0, "q")
		p.send(0, text("arrives"), 512, nil)
		p.consume(1, "q", 1)
		if _, got := p.transfer(); got != "arrives" {
			t.Errorf("got %q", got)
		}
	})
}

// transferBatch encodes n messages for a single write, so that no new credit can arrive between
// them.
func transferBatch(p *peer, n int) (b []byte) {
	for range n {
		b, _ = wire.AppendTransfer(b, 0, &wire.Transfer{DeliveryID: wire.Some(p.id), DeliveryTag: []byte{1}}, text("x"), 512)
		p.id++
	}
	return b
}

// TestUnsupportedHandshake checks that an unsupported protocol header is answered with a supported
// one, and that large frames are refused before the Open.
func TestUnsupportedHandshake(t *testing.T) {
	for name, c := range map[string]struct{ say, want string }{
		"no SASL exchange":   {wire.ProtocolAMQP, wire.ProtocolSASL},
		"an earlier version": {"AMQP\x01\x01\x00\x0a", wire.ProtocolAMQP},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p := dial(t, address)
			p.raw([]byte(c.say))
			if got, err := p.r.Protocol(); err != nil || got != c.want {
				t.Errorf("got %q, %v, want %q", got, err, c.want)
			}
		})
	}
	solo.Run(t, "a large frame", func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := dial(t, address)
		p.raw([]byte(wire.ProtocolSASL + "\x00\x10\x00\x00\x02\x01\x00\x00"))
		data, err := io.ReadAll(p.conn)
		if len(data) > 200 || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the broker did not close the connection; it sent %q: %v", data, err)
		}
	})
}
