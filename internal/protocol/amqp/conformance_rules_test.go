package amqp

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The tests in this file check the rules of testdata/conformance.txt that no other test checks.

// openWith is like open, but sends the given Open.
func openWith(t *testing.T, address string, o *wire.Open) *peer {
	t.Helper()
	p := dial(t, address)
	p.raw([]byte(wire.ProtocolAMQP))
	p.write(o)
	p.write(&wire.Begin{IncomingWindow: 100})
	must[string](t)(p.r.Protocol())
	want[*wire.Begin](p)
	return p
}

func (p *peer) wantEOF() {
	p.t.Helper()
	if f, err := p.r.Read(); !errors.Is(err, io.EOF) {
		p.t.Errorf("got %+v, %v after the Close", f, err)
	}
}

func (p *peer) wantCondition(e *wire.Error, want wire.Symbol) {
	p.t.Helper()
	if e == nil || e.Condition != want {
		p.t.Errorf("got the error %v, want %s", e, want)
	}
}

func (p *peer) close() {
	p.t.Helper()
	p.write(&wire.Close{})
	want[*wire.Close](p)
}

func TestCloseIsTheLastFrame(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		fill(t, address, "q", repeated(50, text("x"))...)
		p := openWith(t, address, &wire.Open{ContainerID: "a", IdleTimeout: wire.Some[uint32](20)})
		p.consume(0, "q", 50)
		p.writeOn(5, &wire.Close{})
		f := p.next()
		for f.Body.Type() != wire.TypeClose {
			f = p.next()
		}
		if f.Channel != 0 || f.Body.(*wire.Close).Error != nil {
			t.Errorf("got %+v on channel %d", f.Body, f.Channel)
		}
		p.wantEOF()
	})
}

func TestFramesAfterAnErrorAreDiscarded(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		frames := wire.AppendFrame(nil, 0, &wire.Begin{}, nil) // the channel is in use
		frames = wire.AppendFrame(frames, 0, &wire.Transfer{DeliveryID: wire.Some[uint32](0)}, text("x"))
		p.raw(wire.AppendFrame(frames, 0, &wire.Close{}, nil))
		p.wantCondition(want[*wire.Close](p).Error, wire.NotAllowed)
		p.wantEOF()
		wantMessages(t, n, "q", 0)
	})
}

func TestIdleConnectionIsClosedWithError(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Inactivity: 50 * time.Millisecond})
		p := dial(t, address)
		p.raw(wire.AppendFrame([]byte(wire.ProtocolAMQP), 0, &wire.Open{ContainerID: "a"}, nil))
		must[string](t)(p.r.Protocol())
		began := time.Now()
		p.wantCondition(want[*wire.Close](p).Error, wire.ResourceLimitExceeded)
		if waited := time.Since(began); waited < 100*time.Millisecond { // virtual time
			t.Errorf("the connection was closed after %v, but ActiveMQ can wait for two timeouts", waited)
		}
		p.wantEOF()
	})
}

func TestFramingErrors(t *testing.T) {
	for name, frame := range map[string][]byte{
		"size":    wire.AppendFrame(nil, 0, &wire.Transfer{}, make([]byte, 600)),
		"channel": wire.AppendFrame(nil, channelMax+1, &wire.Begin{}, nil),
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{WithoutSASL: true, MaxFrame: 600})
			p := open(t, address, name)
			p.raw(frame)
			p.wantCondition(want[*wire.Close](p).Error, wire.FramingError)
		})
	}
}

// An error must fit the client's maximum frame size. The test's frame reader fails on an oversized
// frame, and on an error description that is truncated in the middle of a character.
func TestErrorFitsTheClientsFrame(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		for i, size := range []uint32{wire.MinMaxFrameSize, wire.MinMaxFrameSize + 1, 1 << 20} {
			p := openWith(t, address, &wire.Open{ContainerID: strings.Repeat("a", i+1), MaxFrameSize: wire.Some(size)})
			p.r.SetLimit(size)
			p.produce(0, "")
			p.send(0, wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{To: wire.Some("temp-queue://" + strings.Repeat("€", 3000))}}), 512, nil)
			if r, ok := p.outcomeOf(0).(*wire.Rejected); !ok || r.Error.Description == "" {
				t.Errorf("the message is answered by %+v", r)
			}
		}
	})
}

// Unsettled messages are not delivered to other links until their link ends. They then return to
// the queue, regardless of the default outcome.
func TestUnsettledMessagesReturn(t *testing.T) {
	for name, ending := range map[string]wire.Composite{"suspend": &wire.Detach{}, "detach": &wire.Detach{Closed: true}, "end": &wire.End{}, "close": &wire.Close{}} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			fill(t, address, "q", text("x"))
			p, other := open(t, address, "a"), open(t, address, "b")
			link := receiver(0, wire.Source{Address: wire.Some("q"), DefaultOutcome: accepted})
			link.Unsettled, link.IncompleteUnsettled = wire.Map{{Key: []byte{9}, Value: accepted}}, true
			p.write(link)
			p.credit(0, 0, 1, false)
			id := p.expect("x")
			other.consume(0, "q", 0)
			if other.drain(0, 0, 1) != 0 {
				t.Fatal("another link gets the acquired message")
			}
			p.write(ending)
			if ending.Type() == wire.TypeDetach {
				p.settle(id, id, accepted)
			}
			other.credit(0, 1, 1, false)
			other.expect("x")
		})
	}
}

func TestLinksWithOneName(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.produce(1, "q")
		for handle := range uint32(2) {
			p.send(handle, text("x"), 512, nil)
			p.wantAccepted(p.id - 1)
		}
		link := receiver(2, wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled})
		p.write(link)
		want[*wire.Attach](p)
		link.Handle = 3
		p.write(link)
		if d := want[*wire.Detach](p); d.Handle != 3 || d.Error == nil {
			t.Errorf("got %+v, want the refusal of the second link", d)
		}
	})
}

func TestFramesForDetachedLinkAreIgnored(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.write(&wire.Attach{Name: "refused", Role: wire.RoleSender})
		for handle := range uint32(2) { // handle 1 was never attached
			p.send(handle, text("ignored"), 512, nil)
			p.credit(handle, 0, 1, false)
		}
		p.produce(2, "q")
		p.send(2, text("x"), 512, nil)
		p.wantAccepted(p.id - 1)
		wantMessages(t, n, "q", 1)
	})
}

func TestSettleModes(t *testing.T) {
	for name, mode := range map[string]uint8{"settled": wire.SendSettled, "unsettled": wire.SendUnsettled} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			second := wire.Some(wire.ReceiveSecond)
			p.write(&wire.Attach{Name: "s", Handle: 1, Role: wire.RoleSender, RcvSettleMode: second, Target: &wire.Target{Address: wire.Some("q")}})
			if a := want[*wire.Attach](p); a.RcvSettleMode.Or(wire.ReceiveFirst) != wire.ReceiveFirst {
				t.Errorf("the broker receives with mode %v", a.RcvSettleMode)
			}
			want[*wire.Flow](p)
			for range 2 {
				p.send(1, text("x"), 512, nil)
				if d := want[*wire.Disposition](p); !d.Settled {
					t.Errorf("got %+v, want a settlement", d)
				}
			}
			link := receiver(0, wire.Source{Address: wire.Some("q")})
			link.SndSettleMode, link.RcvSettleMode = wire.Some(mode), second
			p.write(link)
			p.credit(0, 0, 2, false)
			a, b := want[*wire.Transfer](p), want[*wire.Transfer](p)
			if a.Settled.Value != (mode == wire.SendSettled) || b.Settled.Value != a.Settled.Value || bytes.Equal(a.DeliveryTag, b.DeliveryTag) {
				t.Errorf("got %+v and %+v", a, b)
			}
			left := 0
			if mode == wire.SendUnsettled {
				left = 1
				p.write(&wire.Disposition{Role: wire.RoleSender, First: b.DeliveryID.Value, Settled: true, State: accepted}) // applies to the opposite direction, so it is ignored
				p.write(&wire.Disposition{Role: wire.RoleReceiver, First: a.DeliveryID.Value, State: accepted})
				if d := want[*wire.Disposition](p); d.Role != wire.RoleSender || d.First != a.DeliveryID.Value || !d.Settled {
					t.Errorf("got %+v, want a settlement", d)
				}
			}
			p.close()
			wantMessages(t, n, "q", left)
		})
	}
}

func TestTransferFlags(t *testing.T) {
	for name, c := range map[string]struct {
		first, second wire.Transfer
		stored        int
	}{
		"settled in the first frame": {wire.Transfer{Settled: wire.Some(true)}, wire.Transfer{}, 1},
		"settled in the last frame":  {wire.Transfer{}, wire.Transfer{Settled: wire.Some(true)}, 1},
		"aborted with more":          {wire.Transfer{}, wire.Transfer{Aborted: true, More: true}, 0},
		"resumed":                    {wire.Transfer{Resume: true}, wire.Transfer{}, 0},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			p.produce(0, "q")
			c.first.DeliveryID, c.first.DeliveryTag, c.first.More = wire.Some[uint32](0), []byte{0}, true
			p.raw(wire.AppendFrame(nil, 0, &c.first, text("x")[:3]))
			p.raw(wire.AppendFrame(nil, 0, &c.second, text("x")[3:]))
			p.id++
			p.send(0, text("next"), 512, nil)
			if d := want[*wire.Disposition](p); d.First != 1 || d.State.Type() != wire.TypeAccepted {
				t.Errorf("got %+v, want only the outcome of the next message", d)
			}
			p.close()
			wantMessages(t, n, "q", c.stored+1)
		})
	}
}

func TestModified(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		fill(t, address, "q", text("x"))
		p := open(t, address, "a")
		p.consume(0, "q", 2)
		id := p.expect("x")
		p.settle(id, id, &wire.Modified{DeliveryFailed: true, MessageAnnotations: wire.Map{{Key: wire.Symbol("x-opt-note"), Value: true}}})
		f := p.next()
		for f.Body.Type() != wire.TypeTransfer {
			f = p.next()
		}
		if !bytes.Equal(wire.WithoutHeader(f.Payload), wire.WithoutHeader(text("x"))) {
			t.Errorf("the message has become %q", f.Payload)
		}
		p.settle(id+1, id+1, &wire.Modified{UndeliverableHere: true})
		p.consume(1, "ActiveMQ.DLQ", 1)
		p.expect("x")
	})
}

func TestControlLink(t *testing.T) {
	attach := func(t *testing.T, outcomes ...wire.Symbol) *peer {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, t.Name())
		p.write(&wire.Attach{Name: "tx", Handle: 9, Role: wire.RoleSender, Source: &wire.Source{Outcomes: outcomes}, Coordinator: &wire.Coordinator{}})
		if c := want[*wire.Attach](p).Coordinator; c == nil || !slices.Contains(c.Capabilities, "amqp:local-transactions") {
			t.Errorf("the coordinator is %+v", c)
		}
		return p
	}
	presettle := func(p *peer, v wire.Composite) {
		p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{Handle: 9, DeliveryID: wire.Some(p.id), Settled: wire.Some(true)}, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: v}})))
	}
	solo.Run(t, "other sections", func(t *testing.T) {
		p := attach(t)
		p.send(9, wire.AppendMessage(nil, &wire.Message{Header: &wire.Header{}, Properties: &wire.Properties{MessageID: "m"}, Body: wire.Value{Value: &wire.Declare{}}}), 512, nil)
		if d, ok := p.outcomeOf(0).(*wire.Declared); !ok || len(d.TxnID) > 32 {
			t.Errorf("got %+v", d)
		}
	})
	solo.Run(t, "presettled declare", func(t *testing.T) {
		p := attach(t)
		presettle(p, &wire.Declare{})
		p.wantCondition(want[*wire.Detach](p).Error, wire.IllegalState)
	})
	solo.Run(t, "presettled discharge", func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, t.Name())
		tx := p.declare(9)
		p.produce(0, "q")
		p.send(0, text("x"), 512, &wire.TransactionalState{TxnID: tx})
		presettle(p, &wire.Discharge{TxnID: tx})
		p.close()
		wantMessages(t, n, "q", 1)
	})
	for condition, order := range map[wire.Symbol]wire.Composite{wire.NotImplemented: &wire.Declare{GlobalID: "x"}, wire.UnknownTransaction: &wire.Discharge{TxnID: []byte{1}}} {
		solo.Run(t, "without rejected/"+string(condition), func(t *testing.T) {
			p := attach(t, "amqp:accepted:list")
			p.control(order)
			for f := p.next(); ; f = p.next() {
				if d, ok := f.Body.(*wire.Detach); ok {
					p.wantCondition(d.Error, condition)
					return
				} else if f.Body.Type() == wire.TypeDisposition {
					t.Fatalf("got %+v", f.Body)
				}
			}
		})
	}
}

// A transaction may include a message that is sent on another session. The broker reports the
// outcome of that message before the outcome of the commit, even if the client commits without
// waiting.
func TestTransactionSpansSessions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, _ := inTransaction(t)
		p.writeOn(1, &wire.Begin{IncomingWindow: 100})
		p.writeOn(1, &wire.Attach{Name: "s", Role: wire.RoleSender, Target: &wire.Target{Address: wire.Some("result")}})
		for f := p.next(); f.Channel != 1 || f.Body.Type() != wire.TypeFlow; {
			f = p.next()
		}
		p.raw(wire.AppendFrame(nil, 1, &wire.Transfer{DeliveryID: wire.Some[uint32](0), State: &wire.TransactionalState{TxnID: tx}}, text("x")))
		commit := p.discharge(tx, false)
		if d := want[*wire.Disposition](p); d.State.Type() != wire.TypeTransactionalState {
			t.Errorf("got %+v before the outcome of the message", d)
		}
		p.wantAccepted(commit)
		wantMessages(t, n, "result", 1)
	})
}

func TestTransactionEndsWithItsControlLink(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, id := inTransaction(t)
		p.produce(1, "result")
		p.send(1, text("x"), 512, &wire.TransactionalState{TxnID: tx})
		p.retire(id, tx, accepted, true)
		p.write(&wire.Detach{Handle: 9, Closed: true})
		want[*wire.Detach](p)
		p.expect("work")
		p.send(1, text("late"), 512, &wire.TransactionalState{TxnID: tx})
		if r, ok := p.outcomeOf(p.id - 1).(*wire.Rejected); !ok || r.Error.Condition != wire.UnknownTransaction {
			t.Errorf("the late message is answered by %+v", r)
		}
		wantMessages(t, n, "result", 0)
	})
}

// A refused presettled message makes a commit fail, but not a rollback.
func TestRollbackAfterRefusedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, fail := range []bool{false, true} {
			_, p, tx, _ := inTransaction(t)
			p.produce(1, "") // anonymous relay; the message has no address
			p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{Handle: 1, DeliveryID: wire.Some(p.id), Settled: wire.Some(true), State: &wire.TransactionalState{TxnID: tx}}, text("x")))
			p.id++
			if fail {
				p.wantAccepted(p.discharge(tx, true))
			} else if r, ok := p.outcomeOf(p.discharge(tx, false)).(*wire.Rejected); !ok || r.Error.Condition != wire.TransactionRollback {
				t.Errorf("the commit is answered by %+v", r)
			}
		}
	})
}

func TestTransactionalAcquisitionIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p, tx, _ := inTransaction(t)
		p.write(&wire.Flow{IncomingWindow: 100, Handle: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](10), Properties: wire.Map{{Key: wire.Symbol("txn-id"), Value: tx}}})
		p.wantCondition(want[*wire.Detach](p).Error, wire.NotImplemented)
	})
}
