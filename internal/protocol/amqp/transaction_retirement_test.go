package amqp

import (
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// retire gives a delivery an outcome in a transaction.
func (p *peer) retire(id uint32, tx []byte, outcome wire.State, settled bool) {
	p.t.Helper()
	p.write(&wire.Disposition{Role: wire.RoleReceiver, First: id, Settled: settled, State: &wire.TransactionalState{TxnID: tx, Outcome: outcome}})
}

// control sends a message to the coordinator on handle 9, and returns its delivery id.
func (p *peer) control(v wire.Composite) uint32 {
	p.t.Helper()
	p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: v}}), 512, nil)
	return p.id - 1
}

func (p *peer) discharge(tx []byte, fail bool) uint32 {
	p.t.Helper()
	return p.control(&wire.Discharge{TxnID: tx, Fail: fail})
}

// outcomeOf waits for the outcome of a message that the client has sent.
func (p *peer) outcomeOf(id uint32) wire.State {
	p.t.Helper()
	for {
		if d := want[*wire.Disposition](p); d.Role == wire.RoleReceiver && d.First <= id && id <= d.Last.Or(d.First) {
			return d.State
		}
	}
}

func (p *peer) wantAccepted(id uint32) {
	p.t.Helper()
	if state := p.outcomeOf(id); state.Type() != wire.TypeAccepted {
		p.t.Fatalf("delivery %d is answered by %+v", id, state)
	}
}

// wantMessages checks how many messages a queue has.
func wantMessages(t *testing.T, n *solo.Node, queue string, want int) {
	t.Helper()
	if got, _, err := n.Broker.Count(t.Context(), queue, master.Question{}); err != nil || got != want {
		t.Errorf("%s has %d messages, want %d: %v", queue, got, want, err)
	}
}

// inTransaction returns a client with an open transaction, and one delivery from the queue q on handle 0.
func inTransaction(t *testing.T) (n *solo.Node, p *peer, tx []byte, id uint32) {
	t.Helper()
	n, address := serve(t, master.Config{}, withoutSASL)
	fill(t, address, "q", text("work"))
	p = open(t, address, "a")
	tx = p.declare(9)
	p.consume(0, "q", 10)
	return n, p, tx, p.expect("work")
}

// The client sends the outcome of a delivery in one frame and settles the delivery in a second
// frame. The test varies the position of the second frame relative to the commit or rollback.
func TestSettlementInSecondFrame(t *testing.T) {
	for _, end := range []string{"commit", "rollback"} {
		for _, when := range []string{"before", "crossing", "after"} {
			for _, with := range []string{"no state", "the same state", "the bare outcome"} {
				if end == "rollback" && when != "before" && with == "the bare outcome" {
					continue // this would be a new outcome outside the transaction
				}
				solo.Run(t, end+"/"+when+"/"+with, func(t *testing.T) {
					n, p, tx, id := inTransaction(t)
					state := map[string]wire.State{"the same state": &wire.TransactionalState{TxnID: tx, Outcome: accepted}, "the bare outcome": accepted}[with]
					settleIf := func(now string) {
						if when == now {
							p.settle(id, id, state)
						}
					}
					p.retire(id, tx, accepted, false)
					settleIf("before")
					n.Hold(true, false)
					order := p.discharge(tx, end == "rollback")
					settleIf("crossing")
					p.write(&wire.Flow{IncomingWindow: 100, Echo: true})
					if end == "commit" {
						p.awaitEcho()
					}
					n.Hold(false, false)
					p.wantAccepted(order)
					settleIf("after")
					if end == "rollback" {
						again := p.expect("work")
						p.settle(again, again, accepted)
					}
					p.write(&wire.End{})
					if e := want[*wire.End](p); e.Error != nil {
						t.Errorf("the session ends with %v", e.Error)
					}
					wantMessages(t, n, "q", 0)
				})
			}
		}
	}
}

// awaitEcho reads until the reply to a session-level Flow.
func (p *peer) awaitEcho() {
	p.t.Helper()
	for want[*wire.Flow](p).Handle.Set {
	}
}

func TestCommitSettlesWithTheClientsOutcome(t *testing.T) {
	for _, outcome := range []wire.State{accepted, &wire.Released{}, &wire.Rejected{}, &wire.Modified{DeliveryFailed: true, MessageAnnotations: wire.Map{{Key: "k", Value: "v"}}}} {
		solo.Run(t, outcome.Type().String(), func(t *testing.T) {
			_, p, tx, id := inTransaction(t)
			p.retire(id, tx, outcome, false)
			p.discharge(tx, false)
			d := want[*wire.Disposition](p)
			for d.Role != wire.RoleSender || !d.Settled {
				d = want[*wire.Disposition](p)
			}
			if d.First != id || d.State.Type() != outcome.Type() {
				t.Errorf("delivery %d is settled with %v", d.First, d.State.Type())
			}
			if m, ok := d.State.(*wire.Modified); ok && (!m.DeliveryFailed || m.MessageAnnotations != nil) { // no limit counts annotations
				t.Errorf("the transaction has kept the outcome %+v", m)
			}
		})
	}
}

func TestOutcomeInTwoTransactions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, id := inTransaction(t)
		second := p.outcomeOf(p.control(&wire.Declare{})).(*wire.Declared).TxnID
		p.retire(id, tx, accepted, false)
		p.retire(id, second, accepted, false)
		if state := p.outcomeOf(p.discharge(second, false)); state.Type() != wire.TypeRejected {
			t.Errorf("the second transaction is answered by %+v", state)
		}
		p.wantAccepted(p.discharge(tx, false))
		wantMessages(t, n, "q", 0)
	})
}

// When a link ends during an open transaction, messages without an outcome in the transaction
// return to the queue immediately. The commit or rollback determines the outcome of the other
// messages.
func TestDetachWithinTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		outcome     wire.State
		fail, again bool
	}{
		"commit":            {accepted, false, false},
		"rollback":          {accepted, true, true},
		"committed release": {&wire.Released{}, false, true},
	} {
		for kind, source := range map[string]wire.Source{
			"queue":   {Address: wire.Some("q")},
			"durable": {Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled},
		} {
			solo.Run(t, name+"/"+kind, func(t *testing.T) {
				_, address := serve(t, master.Config{}, withoutSASL)
				p := open(t, address, "a")
				tx := p.declare(9)
				attach := func() {
					p.write(receiver(0, source))
					want[*wire.Attach](p)
					p.credit(0, 0, 10, false)
				}
				attach()
				fill(t, address, source.Address.Value, text("1"), text("2"))
				p.retire(p.expect("1"), tx, c.outcome, true)
				p.expect("2")
				p.write(&wire.Detach{})
				want[*wire.Detach](p)
				attach()
				p.expect("2")
				p.wantAccepted(p.discharge(tx, c.fail))
				if c.again {
					p.expect("1")
				} else if n := p.drain(0, 1, 10); n != 0 {
					t.Error("the consumed message arrives again")
				}
			})
		}
	}
}

// A transaction commits even if the subscription that it consumed from has been deleted.
func TestCommitAfterSubscriptionHasEnded(t *testing.T) {
	for name, durable := range map[string]uint32{"durable": wire.DurableUnsettled, "not durable": wire.DurableNone} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			tx := p.declare(9)
			p.write(receiver(0, wire.Source{Address: wire.Some("topic://t"), Durable: durable}))
			want[*wire.Attach](p)
			p.credit(0, 0, 10, false)
			fill(t, address, "topic://t", text("x"))
			p.retire(p.expect("x"), tx, accepted, true)
			p.produce(1, "result")
			p.send(1, text("y"), 512, &wire.TransactionalState{TxnID: tx})
			p.write(&wire.Detach{Closed: true})
			want[*wire.Detach](p)
			if _, err := n.Broker.BrowseDurable(t.Context(), "a", "link 0", master.Question{}); broker.KindOf(err) != broker.KindNotFound {
				t.Errorf("the subscription outlives the Detach: %v", err)
			}
			p.wantAccepted(p.discharge(tx, false))
			wantMessages(t, n, "result", 1)
		})
	}
}

// A transaction is rolled back if one of its messages was transferred only in part.
func TestIncompleteMessageFailsTransaction(t *testing.T) {
	part := func(p *peer, tx []byte, payload ...byte) {
		p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{Handle: 1, DeliveryID: wire.Some(p.id), DeliveryTag: []byte{1}, More: true, State: &wire.TransactionalState{TxnID: tx}}, payload))
		p.id++
	}
	for name, do := range map[string]func(p *peer, tx []byte){
		"partial":              func(p *peer, tx []byte) { part(p, tx, 0) },
		"empty first frame":    func(p *peer, tx []byte) { part(p, tx) },
		"partial and detached": func(p *peer, tx []byte) { part(p, tx, 0); p.write(&wire.Detach{Handle: 1}) },
		"on a refused link": func(p *peer, tx []byte) {
			p.write(&wire.Attach{Name: "refused", Handle: 2, Role: wire.RoleSender})
			p.send(2, text("x"), 512, &wire.TransactionalState{TxnID: tx})
		},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n, p, tx, id := inTransaction(t)
			p.retire(id, tx, accepted, true)
			p.produce(1, "result")
			do(p, tx)
			if r, ok := p.outcomeOf(p.discharge(tx, false)).(*wire.Rejected); !ok || r.Error.Condition != wire.TransactionRollback {
				t.Errorf("the commit is answered by %+v", r)
			}
			if name == "partial" {
				if d := want[*wire.Detach](p); d.Handle != 9 || d.Error.Condition != wire.TransactionRollback {
					t.Errorf("got %+v, want the end of the control link", d)
				}
			}
			wantMessages(t, n, "q", 1)
		})
	}
}

func TestCoordinatorErrors(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p, tx, _ := inTransaction(t)
		rejected := func(id uint32, want wire.Symbol) {
			t.Helper()
			if r, ok := p.outcomeOf(id).(*wire.Rejected); !ok || r.Error.Condition != want {
				t.Errorf("got %+v, want %s", r, want)
			}
		}
		rejected(p.control(&wire.Declare{GlobalID: "xid"}), wire.NotImplemented)
		p.wantAccepted(p.discharge(tx, true))
		rejected(p.discharge(tx, false), wire.UnknownTransaction)
		p.produce(1, "q")
		p.send(1, text("late"), 512, &wire.TransactionalState{TxnID: tx})
		rejected(p.id-1, wire.UnknownTransaction)
	})
}

func TestPostedMessageHasTransactionalOutcome(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, _ := inTransaction(t)
		p.produce(1, "q")
		p.send(1, text("x"), 512, &wire.TransactionalState{TxnID: tx})
		if s, ok := p.outcomeOf(p.id - 1).(*wire.TransactionalState); !ok || string(s.TxnID) != string(tx) || s.Outcome.Type() != wire.TypeAccepted {
			t.Errorf("the message is answered by %+v", s)
		}
		wantMessages(t, n, "q", 1)
		p.wantAccepted(p.discharge(tx, false))
		wantMessages(t, n, "q", 2)
	})
}

// The message is back in its queue, so the transaction must not commit its result.
func TestRetirementAfterADetach(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p, tx, id := inTransaction(t)
		p.write(&wire.Detach{Handle: 0, Closed: true})
		p.retire(id, tx, accepted, true)
		if state := p.outcomeOf(p.discharge(tx, false)); state.Type() != wire.TypeRejected {
			t.Errorf("the commit has the outcome %v", state.Type())
		}
	})
}

// The broker ends a session and drops its frames, which belong to a transaction of another session.
func TestEndedSessionFailsItsTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		tx := p.declare(9)
		second := func(body wire.Composite, payload []byte) { p.raw(wire.AppendFrame(nil, 1, body, payload)) }
		second(&wire.Begin{IncomingWindow: 100, OutgoingWindow: 100}, nil)
		second(&wire.Disposition{Role: wire.RoleReceiver, State: &wire.TransactionalState{TxnID: []byte("unknown"), Outcome: accepted}}, nil)
		second(&wire.Transfer{DeliveryID: wire.Some[uint32](0), DeliveryTag: []byte{0}, Settled: wire.Some(true), State: &wire.TransactionalState{TxnID: tx}}, text("m"))
		if state := p.outcomeOf(p.discharge(tx, false)); state.Type() != wire.TypeRejected {
			t.Errorf("the commit has the outcome %v", state.Type())
		}
	})
}

// work consumes deliveries and sends a result in a new transaction. It reports whether that committed.
func (p *peer) work(first, last uint32) bool {
	tx := p.outcomeOf(p.control(&wire.Declare{})).(*wire.Declared).TxnID
	p.write(&wire.Disposition{Role: wire.RoleReceiver, First: first, Last: wire.Some(last), Settled: true, State: &wire.TransactionalState{TxnID: tx, Outcome: accepted}})
	p.send(5, text("result"), 512, &wire.TransactionalState{TxnID: tx})
	return p.outcomeOf(p.discharge(tx, false)).Type() == wire.TypeAccepted
}

func TestRetirementAfterADetachAndARollback(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, id := inTransaction(t)
		p.produce(5, "result")
		p.retire(id, tx, accepted, false)
		p.write(&wire.Detach{Handle: 0, Closed: true})
		time.Sleep(100 * time.Millisecond)
		p.wantAccepted(p.discharge(tx, true))
		if p.work(id, id) {
			t.Error("the transaction has committed")
		}
		wantMessages(t, n, "q", 1)
	})
}

func TestRetirementOfADetachedPrefetch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		fill(t, address, "q", slices.Repeat([][]byte{text("work")}, 200)...)
		p := open(t, address, "a")
		p.declare(9)
		p.produce(5, "result")
		p.consume(0, "q", 200)
		p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 1000, OutgoingWindow: 1000})
		var ids []uint32
		for range 200 {
			ids = append(ids, p.expect("work"))
		}
		p.write(&wire.Detach{Handle: 0, Closed: true})
		for _, id := range ids {
			if p.work(id, id) {
				t.Fatalf("the transaction of delivery %d has committed", id)
			}
		}
		wantMessages(t, n, "q", 200)
		wantMessages(t, n, "result", 0)
	})
}

// The client has settled delivery 1 of the closed link. A later range spans it.
func TestRetirementSpansAReleasedDelivery(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.declare(9)
		p.produce(5, "result")
		p.consume(0, "q", 10)
		p.consume(1, "other", 10)
		fill(t, address, "q", text("a"))
		a := p.expect("a")
		fill(t, address, "other", text("b"))
		b := p.expect("b")
		fill(t, address, "q", text("c"))
		c := p.expect("c")
		p.write(&wire.Detach{Handle: 1, Closed: true})
		p.settle(b, b, &wire.Released{})
		if !p.work(a, c) {
			t.Error("the commit was refused")
		}
	})
}

func TestSecondTransactionAfterDetach(t *testing.T) {
	for name, detach := range map[string]bool{"attached": false, "detached": true} {
		solo.Run(t, name, func(t *testing.T) {
			n, p, tx, id := inTransaction(t)
			p.produce(5, "result")
			p.retire(id, tx, accepted, false)
			if detach {
				p.write(&wire.Detach{Handle: 0, Closed: true})
			}
			time.Sleep(100 * time.Millisecond)
			tx2 := p.outcomeOf(p.control(&wire.Declare{})).(*wire.Declared).TxnID
			p.retire(id, tx2, accepted, true)
			p.send(5, text("result"), 512, &wire.TransactionalState{TxnID: tx2})
			p.wantAccepted(p.discharge(tx, true))
			if p.outcomeOf(p.discharge(tx2, false)).Type() == wire.TypeAccepted {
				t.Error("the second transaction has committed")
			}
			wantMessages(t, n, "q", 1)
			wantMessages(t, n, "result", 0)
		})
	}
}

func TestReceivedStateIsNoOutcome(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, p, tx, id := inTransaction(t)
		p.retire(id, tx, &wire.Received{}, false)
		p.retire(id, tx, accepted, true)
		p.wantAccepted(p.discharge(tx, false))
		wantMessages(t, n, "q", 0)
	})
}
