package amqp

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

var withoutSASL = Options{WithoutSASL: true}

// limited is a policy by which a queue holds so many messages, and whoever sends more has to wait.
func limited(n int64) broker.Policies {
	p := broker.DefaultPolicy()
	p.QueueMessages = n
	return broker.Policies{Entries: []broker.Entry{{Pattern: "narrow", Policy: p}}}
}

// TestCredit: a consumer gets as many messages as it has credit for, and no more [AMQP 2.6.7].
func TestCredit(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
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
	// go-amqp drains with no credit, and counts what it has got.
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
		t.Errorf("the credit that is left does not come back: %+v", f)
	}
}

// TestDrainWithinMessage: the answer to a drain follows a message whose first frames have gone.
func TestDrainWithinMessage(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	p.produce(0, "q")
	p.send(0, text(strings.Repeat("x", 3<<20)), 1<<20, nil)
	p.consume(1, "q", 0)
	flow := func(window uint32, drain bool) {
		p.say(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: window, Handle: wire.Some[uint32](1), LinkCredit: wire.Some[uint32](1), Drain: drain})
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
				t.Fatal("the answer stands within the message")
			}
		}
	}
	for !want[*wire.Flow](p).Drain {
	}
}

// TestFirstCount: a client may begin to count its messages at any number [AMQP 2.6.7].
func TestFirstCount(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{WithoutSASL: true, Credit: 5})
	p := open(t, address, "a")
	const first = math.MaxUint32 - 2
	p.say(&wire.Attach{Name: "q", Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some("q")}, InitialDeliveryCount: wire.Some[uint32](first)})
	if f := want[*wire.Flow](p); f.DeliveryCount.Value != first || f.LinkCredit.Value != 5 {
		t.Fatalf("got %+v", f)
	}
	p.raw(many(p, 5))
	p.consume(1, "q", 5)
	for range 5 {
		p.transfer()
	}
}

// TestRanges: one disposition settles a range of deliveries, those of several links among them [AMQP 2.7.6].
func TestRanges(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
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
	p.settle(last, last-5, &wire.Accepted{}) // whose end comes first: nothing
	p.settle(last-5, last-1, &wire.Accepted{})
	p.settle(last, last, &wire.Released{})
	if id, _ := p.transfer(); id != last+1 {
		t.Errorf("the released message comes as delivery %d, want %d", id, last+1)
	}
	p.settle(last+1, last+100, &wire.Accepted{}) // beyond what there is
	p.say(&wire.End{})
	want[*wire.End](p)
	for _, q := range []string{"a", "b"} {
		if left, _, err := n.Broker.Count(t.Context(), q, broker.Question{}); err != nil || left != 0 {
			t.Errorf("%d messages are left in %s: %v", left, q, err)
		}
	}
}

// TestTransactions: what is sent and accepted in a transaction happens with its discharge, or not at all. Of what is
// rolled back, the client keeps the messages that it has not settled [AMQP 4.4].
func TestTransactions(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	p.say(&wire.Attach{Name: "tx", Handle: 9, Role: wire.RoleSender, Source: &wire.Source{}, Coordinator: &wire.Coordinator{}, InitialDeliveryCount: wire.Some[uint32](0)})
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
	p.say(&wire.Disposition{Role: wire.RoleReceiver, First: first + 1, State: &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}}})
	order(&wire.Discharge{TxnID: tx, Fail: true})
	if _, got := p.transfer(); got != "1" {
		t.Errorf("%q comes again, want what was settled", got)
	}
	tx = declare()
	p.settle(first+1, first+2, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
	if state, ok := order(&wire.Discharge{TxnID: tx}).(*wire.Accepted); !ok {
		t.Errorf("got %+v", state)
	}
	if r, ok := order(&wire.Discharge{TxnID: []byte("none")}).(*wire.Rejected); !ok || r.Error.Condition != wire.UnknownTransaction {
		t.Errorf("got %+v", r)
	}
}

// TestDischargeWithin: a transaction ends also if the order for that names it in its state.
func TestDischargeWithin(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	tx := p.declare(9)
	id := p.id
	p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx}}}), 512, &wire.TransactionalState{TxnID: tx})
	if d := want[*wire.Disposition](p); d.First != id || !d.Settled {
		t.Errorf("got %+v", d)
	}
}

// TestTornTransaction: a transaction is not committed without a message that was refused.
func TestTornTransaction(t *testing.T) {
	for name, refused := range map[string][]byte{"without a destination": text("x"), "too long": text(strings.Repeat("x", 2000))} {
		t.Run(name, func(t *testing.T) {
			n, address := serve(t, broker.Config{}, Options{WithoutSASL: true, MaxMessage: 1000})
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
			if got, _, err := n.Broker.Count(t.Context(), "q", broker.Question{}); err != nil || got != 1 {
				t.Errorf("%d messages are there, want the one that came before: %v", got, err)
			}
		})
	}
}

// TestAbandonedTransaction: a transaction ends with the link that controls it, and what was accepted in it comes again.
func TestAbandonedTransaction(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	tx := p.declare(9)
	p.produce(0, "q")
	p.consume(1, "q", 10)
	p.send(0, text("x"), 512, nil)
	id, _ := p.transfer()
	p.settle(id, id, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
	p.say(&wire.Detach{Handle: 9, Closed: true})
	if again, _ := p.transfer(); again != id+1 {
		t.Errorf("delivery %d comes, want %d", again, id+1)
	}
}

// TestUnsubscribeWithinTransaction: a durable subscription whose link is closed ends with the transaction that has its messages.
func TestUnsubscribeWithinTransaction(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	tx := p.declare(9)
	p.say(&wire.Attach{
		Name: "sub", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled}, Target: &wire.Target{},
	})
	want[*wire.Attach](p)
	p.credit(1, 0, 10, false)
	p.produce(0, "topic://t")
	p.send(0, text("x"), 512, nil)
	id, _ := p.transfer()
	p.settle(id, id, &wire.TransactionalState{TxnID: tx, Outcome: &wire.Accepted{}})
	p.say(&wire.Detach{Handle: 1, Closed: true})
	want[*wire.Detach](p)
	p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx}}}), 512, nil)
	for ctx := bounded(t); ; {
		_, err := n.Broker.BrowseDurable(ctx, "a", "sub", broker.Question{})
		if broker.KindOf(err) == broker.KindNotFound {
			return
		} else if ctx.Err() != nil {
			t.Fatalf("the subscription goes on: %v", err)
		}
	}
}

// TestSentAgain: after a failover Qpid JMS sends again what had no answer, over a link of the same name. Whoever else uses an
// identifier twice means two messages.
func TestSentAgain(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	const producer = "ID:0b5f3c:1:1:2"
	for name, all := range map[string]int{"qpid-jms:sender:" + producer + ":queue://": 1, "router": 2} {
		for range 2 {
			p := open(t, address, "a")
			p.say(&wire.Attach{Name: name, Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some(name)}, InitialDeliveryCount: wire.Some[uint32](0)})
			m := &wire.Message{Header: &wire.Header{Durable: wire.Some(true)}, Properties: &wire.Properties{MessageID: producer + "-7"}, Body: wire.Value{Value: "x"}}
			p.send(0, wire.AppendMessage(nil, m), 512, nil)
			if d := want[*wire.Disposition](p); d.State.Type() != wire.TypeAccepted {
				t.Errorf("%s: got %+v", name, d.State)
			}
			p.say(&wire.Close{})
			want[*wire.Close](p)
		}
		if got, _, err := n.Broker.Count(t.Context(), name, broker.Question{}); err != nil || got != all {
			t.Errorf("%s: %d messages, want %d: %v", name, got, all, err)
		}
	}
}

// TestBlockedProducer: a message that is held back by flow control, with all behind it that its link has credit for, holds up
// neither what other links do nor the acknowledgement that makes room.
func TestBlockedProducer(t *testing.T) {
	const credit = 50
	_, address := serve(t, broker.Config{Policies: limited(2), Limits: broker.Limits{SendTimeout: patient}}, Options{WithoutSASL: true, Credit: credit})
	p := open(t, address, "a")
	p.produce(0, "narrow")
	big := text(strings.Repeat("x", 200<<10))
	for range 2 {
		p.send(0, big, 1<<20, nil)
		want[*wire.Disposition](p) // a queue counts what the log has
	}
	for range credit - 2 {
		p.send(0, big, 1<<20, nil)
	}
	p.produce(1, "wide")
	p.send(1, text("passes"), 512, nil)
	want[*wire.Disposition](p)
	p.consume(2, "narrow", credit)
	for range credit {
		id, _ := p.transfer()
		p.settle(id, id, &wire.Accepted{})
	}
	for got := uint32(0); got == 0; {
		p.say(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 1000, Handle: wire.Some[uint32](0), Echo: true})
		if f := want[*wire.Flow](p); f.Handle.Value == 0 {
			got = f.LinkCredit.Value
		}
		if got > credit/4 {
			t.Errorf("a credit of %d messages with 200 kB", got)
		}
	}
}

// TestCommitOfTheDeparted: a client that goes right after its commit has all of the transaction committed, what waits
// behind a message that is held back among it, and not only the rest.
func TestCommitOfTheDeparted(t *testing.T) {
	_, address := serve(t, broker.Config{Policies: limited(1), Limits: broker.Limits{SendTimeout: patient}}, withoutSASL)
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
	want[*wire.Disposition](p)        // a queue counts what the log has
	p.send(0, to("narrow"), 512, nil) // is held back
	p.send(0, to("first"), 512, tx)
	p.send(1, text("x"), 512, tx)
	p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx.TxnID}}}), 512, nil)
	check(t, p.conn.(*net.TCPConn).CloseWrite())

	q := open(t, address, "b")
	q.consume(0, "token", 1)
	q.transfer() // what p had: the broker has noticed
	q.consume(1, "narrow", 1)
	id, _ := q.transfer()
	q.settle(id, id, &wire.Accepted{})
	q.consume(2, "second", 1)
	q.transfer()
	q.consume(3, "first", 1)
	q.transfer()
}

// TestImpatientConsumer: a link that the client ends before its queue is there is answered in order: a client that knows nothing of
// a link gives the connection up when it hears of its end.
func TestImpatientConsumer(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	n.Hold(true, false)
	p.say(&wire.Attach{Name: "new", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("new")}, Target: &wire.Target{}})
	p.say(&wire.Detach{Handle: 1, Closed: true})
	p.say(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 100, Echo: true})
	for attached := false; ; {
		switch p.next().Body.(type) {
		case *wire.Flow:
			n.Hold(false, false)
		case *wire.Attach:
			attached = true
		case *wire.Detach:
			if !attached {
				t.Error("the end of the link is answered before its begin")
			}
			return
		}
	}
}

// TestCloseByHalf: a client that closes its half of the connection behind its Close, as Proton does, gets the answer.
func TestCloseByHalf(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	p.say(&wire.Close{})
	check(t, p.conn.(*net.TCPConn).CloseWrite())
	want[*wire.Close](p)
}

// TestCloseByHalfBehindMessage: a client that closes its half behind its Close gets the answer also if a message is held back, once that
// has arrived.
func TestCloseByHalfBehindMessage(t *testing.T) {
	_, address := serve(t, broker.Config{Policies: limited(1), Limits: broker.Limits{SendTimeout: patient}}, withoutSASL)
	p := open(t, address, "a")
	p.produce(0, "narrow")
	p.produce(1, "token")
	p.send(1, text("x"), 512, nil)
	want[*wire.Disposition](p)
	p.consume(2, "token", 1)
	p.transfer()
	p.send(0, text("1"), 512, nil)
	want[*wire.Disposition](p) // a queue counts what the log has
	p.send(0, text("2"), 512, nil)
	p.say(&wire.Close{})
	check(t, p.conn.(*net.TCPConn).CloseWrite())

	q := open(t, address, "b")
	q.consume(0, "token", 1)
	q.transfer() // what p had: the broker has read its Close
	q.consume(1, "narrow", 2)
	for _, s := range []string{"1", "2"} {
		id, got := q.transfer()
		if got != s {
			t.Errorf("got %q, want %q", got, s)
		}
		q.settle(id, id, accepted)
	}
	want[*wire.Close](p)
}

// TestCloseInVain: a client that has settled messages is not told that all is well if nobody knows that.
func TestCloseInVain(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	p.produce(0, "q")
	p.send(0, text("x"), 512, nil)
	p.consume(1, "q", 1)
	id, _ := p.transfer()
	n.Hold(true, false)
	p.settle(id, id, accepted)
	p.say(&wire.Close{})
	for ctx := bounded(t); n.Broker.HasClient("a"); runtime.Gosched() { // it has read the Close
		check(t, ctx.Err())
	}
	n.Hold(false, true)
	for {
		f, err := p.r.Read()
		if errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		if _, ok := f.Body.(*wire.Close); ok {
			t.Fatal("the Close is answered")
		}
	}
}

// TestFaults: what a client must not do ends the link, the session or the connection, with the condition that says so.
func TestFaults(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{WithoutSASL: true, Credit: 2, MaxMessage: 1000})
	for name, c := range map[string]struct {
		do   func(p *peer)
		want wire.Symbol
	}{
		"a message that is too long": {func(p *peer) { p.produce(0, "q"); p.send(0, text(strings.Repeat("x", 2000)), 600, nil) }, wire.MessageSizeExceeded},
		"a handle in use":            {func(p *peer) { p.produce(0, "q"); p.say(&wire.Attach{Name: "other", Role: wire.RoleSender}) }, wire.HandleInUse},
		"no target":                  {func(p *peer) { p.say(&wire.Attach{Name: "x", Role: wire.RoleSender}) }, wire.InvalidField},
		"a second session":           {func(p *peer) { p.say(&wire.Begin{}) }, wire.NotAllowed},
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
		t.Run(name, func(t *testing.T) {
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

// TestManyHalves: whoever begins one message too many at the same time loses that link, and the others go on.
func TestManyHalves(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{WithoutSASL: true, MaxMessage: 1000})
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
				t.Fatalf("link %d has to suffer: %v", i, b.Error)
			case *wire.Disposition:
				accepted = true
			}
		}
	}
}

// TestSessionAfterFault: a fault ends its session alone. What the client had on its way is dropped, and another session
// may take the channel.
func TestSessionAfterFault(t *testing.T) {
	_, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	p.produce(0, "q")
	p.say(&wire.Attach{Name: "other", Role: wire.RoleSender})
	p.send(0, text("dropped"), 512, nil)
	p.say(&wire.End{})
	p.say(&wire.Begin{IncomingWindow: 100})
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
}

// many are messages that go at once, so that no credit can come between them.
func many(p *peer, n int) (b []byte) {
	for range n {
		b, _ = wire.AppendTransfer(b, 0, &wire.Transfer{DeliveryID: wire.Some(p.id), DeliveryTag: []byte{1}}, text("x"), 512)
		p.id++
	}
	return b
}

// TestStrangers: before the Open a client may send little, and one that does not speak as it should is told what is served.
func TestStrangers(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	for name, c := range map[string]struct{ say, want string }{
		"no SASL exchange":   {wire.ProtocolAMQP, wire.ProtocolSASL},
		"an earlier version": {"AMQP\x01\x01\x00\x0a", wire.ProtocolAMQP},
	} {
		t.Run(name, func(t *testing.T) {
			p := dial(t, address)
			p.raw([]byte(c.say))
			if got, err := p.r.Protocol(); err != nil || got != c.want {
				t.Errorf("got %q, %v, want %q", got, err, c.want)
			}
		})
	}
	t.Run("a large frame", func(t *testing.T) {
		p := dial(t, address)
		p.raw([]byte(wire.ProtocolSASL + "\x00\x10\x00\x00\x02\x01\x00\x00"))
		said, err := io.ReadAll(p.conn)
		if len(said) > 200 || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the broker goes on with %q: %v", said, err)
		}
	})
}
