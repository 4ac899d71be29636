package amqp

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// endings lists the frame sequences that end the link with handle 0.
var endings = map[string][]wire.Composite{
	"detach":           {&wire.Detach{Closed: true}},
	"end":              {&wire.End{}},
	"close":            {&wire.Close{}},
	"detach end":       {&wire.Detach{Closed: true}, &wire.End{}},
	"detach close":     {&wire.Detach{Closed: true}, &wire.Close{}},
	"end close":        {&wire.End{}, &wire.Close{}},
	"detach end close": {&wire.Detach{Closed: true}, &wire.End{}, &wire.Close{}},
}

// endWhileLogPaused sends the frames while log writes are paused, and waits until the broker has
// read them.
func endWhileLogPaused(t *testing.T, n *solo.Node, p *peer, frames []wire.Composite) {
	t.Helper()
	for _, f := range frames {
		p.write(f)
	}
	if frames[len(frames)-1].Type() == wire.TypeClose {
		if synctest.Wait(); n.Broker.HasClient("a") {
			t.Fatal("the client is still connected after its Close")
		}
		return
	}
	p.writeOn(7, &wire.Begin{})
	for f := p.next(); f.Body.Type() != wire.TypeBegin; f = p.next() {
		if kind := f.Body.Type(); kind == wire.TypeDetach || kind == wire.TypeEnd {
			t.Fatalf("the %v was answered before the earlier work was in the log", kind)
		}
	}
}

// The reply to a Detach, End or Close follows the outcomes of all earlier requests, and the replies
// keep the order of their requests.
func TestCloseRepliesFollowEarlierOutcomes(t *testing.T) {
	for work, start := range map[string]func(p *peer, id uint32) (role bool, last uint32){
		"send": func(p *peer, _ uint32) (bool, uint32) {
			p.write(&wire.Detach{})
			want[*wire.Detach](p)
			p.produce(0, "q")
			for range 20 {
				p.send(0, text("x"), 512, nil)
			}
			return wire.RoleReceiver, p.id - 1
		},
		"accept": func(p *peer, id uint32) (bool, uint32) {
			p.write(&wire.Disposition{Role: wire.RoleReceiver, First: id, State: accepted})
			return wire.RoleSender, id
		},
		"commit": func(p *peer, id uint32) (bool, uint32) {
			tx := p.declare(9)
			p.retire(id, tx, accepted, true)
			return wire.RoleReceiver, p.discharge(tx, false)
		},
	} {
		for name, frames := range endings {
			solo.Run(t, work+"/"+name, func(t *testing.T) {
				n, address := serve(t, master.Config{}, withoutSASL)
				fill(t, address, "q", text("x"))
				p := open(t, address, "a")
				p.consume(0, "q", 1)
				id := p.expect("x")
				n.Hold(true, false)
				role, last := start(p, id)
				endWhileLogPaused(t, n, p, frames)
				n.Hold(false, false)
				gotOutcome := false
				for left := frames; len(left) > 0; {
					switch f := p.next().Body.(type) {
					case *wire.Disposition:
						gotOutcome = gotOutcome || f.Role == role && f.Last.Or(f.First) == last && f.State.Type() == wire.TypeAccepted
					case *wire.Detach, *wire.End, *wire.Close:
						if !gotOutcome || f.Type() != left[0].Type() {
							t.Fatalf("got a %v while waiting for the %v; the outcome has arrived: %t", f.Type(), left[0].Type(), gotOutcome)
						}
						left = left[1:]
					}
				}
			})
		}
	}
}

// Detach, End and Close get no reply if the log loses an earlier acknowledgement.
func TestNoCloseReplyAfterUnknownOutcome(t *testing.T) {
	for _, transaction := range []bool{false, true} {
		for name, frames := range endings {
			solo.Run(t, name+map[bool]string{true: " beside a transaction"}[transaction], func(t *testing.T) {
				n, address := serve(t, master.Config{}, withoutSASL)
				fill(t, address, "q", text("1"), text("2"))
				p := open(t, address, "a")
				p.consume(0, "q", 2)
				id := p.expect("1", "2")
				if transaction {
					p.retire(id-1, p.declare(9), accepted, true)
				}
				n.Hold(true, false)
				p.settle(id, id, accepted)
				endWhileLogPaused(t, n, p, frames)
				n.Hold(false, true)
				for f, err := p.r.Read(); err == nil; f, err = p.r.Read() {
					if f.Body != nil && slices.Contains([]wire.Type{wire.TypeDetach, wire.TypeEnd, wire.TypeClose}, f.Body.Type()) {
						t.Fatalf("got a %v, want no reply", f.Body.Type())
					}
				}
			})
		}
	}
}

func TestDetachWithErrorFollowsEarlierOutcomes(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{WithoutSASL: true, MaxMessage: 1000})
		fill(t, address, "q", text("x"))
		p := open(t, address, "a")
		p.produce(0, "q")
		n.Hold(true, false)
		p.send(0, text("x"), 512, nil)
		p.send(0, text(strings.Repeat("x", 2000)), 512, nil)
		endWhileLogPaused(t, n, p, []wire.Composite{&wire.Flow{}})
		n.Hold(false, false)
		p.wantAccepted(0)
		if d := want[*wire.Detach](p); !d.Closed || d.Error.Condition != wire.MessageSizeExceeded {
			t.Errorf("got %+v", d)
		}
	})
}

func TestDetachIsAnsweredInKind(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		for _, closed := range []bool{false, true} {
			p.consume(0, "q", 0)
			p.write(&wire.Detach{Closed: closed})
			if d := want[*wire.Detach](p); d.Closed != closed || d.Error != nil {
				t.Errorf("a Detach with closed=%t is answered by %+v", closed, d)
			}
		}
	})
}

func TestTemporaryDestinationEndsWithItsLink(t *testing.T) {
	for _, kind := range []wire.Symbol{"temporary-queue", "temporary-topic"} {
		for _, ending := range []string{"detach", "end"} {
			solo.Run(t, string(kind)+"/"+ending, func(t *testing.T) {
				_, address := serve(t, master.Config{}, withoutSASL)
				p := open(t, address, "a")
				p.write(&wire.Attach{Name: "creator", Role: wire.RoleSender, Target: &wire.Target{Dynamic: true, Capabilities: []wire.Symbol{kind}}})
				temp := want[*wire.Attach](p).Target.Address.Value
				p.consume(1, temp, 1)
				p.write(endings[ending][0])
				if ending == "end" {
					want[*wire.End](p)
				} else {
					d, other := want[*wire.Detach](p), want[*wire.Detach](p)
					if other.Handle == 1 { // the two links may end in either order
						d = other
					}
					if d.Handle != 1 || d.Error.Condition != wire.ResourceDeleted {
						t.Errorf("got %+v, want the end of the consumer", d)
					}
				}
				q := open(t, address, "b")
				q.write(&wire.Attach{Name: "late", Role: wire.RoleSender, Target: &wire.Target{Address: wire.Some(temp)}})
				if a := want[*wire.Attach](q); a.Target != nil {
					t.Fatal("a sender could attach to the deleted destination")
				}
				if d := want[*wire.Detach](q); d.Error.Condition != wire.NotFound {
					t.Errorf("the sender is refused with %v", d.Error)
				}
			})
		}
	}
}

func TestSettlementWithoutOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		outcome wire.State
		left    int
	}{"no default": {nil, 1}, "default accepted": {accepted, 0}} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, withoutSASL)
			fill(t, address, "q", text("x"))
			p := open(t, address, "a")
			p.write(receiver(0, wire.Source{Address: wire.Some("q"), DefaultOutcome: c.outcome}))
			p.credit(0, 0, 1, false)
			id := p.expect("x")
			p.write(&wire.Disposition{Role: wire.RoleReceiver, First: id, State: &wire.Received{}}) // not an outcome
			p.settle(id, id, nil)
			p.settle(id, id, accepted) // too late to change the outcome
			p.write(&wire.Close{})
			want[*wire.Close](p)
			wantMessages(t, n, "q", c.left)
		})
	}
}

// Neither a presettled nor an aborted message gets a disposition, and only the presettled one is stored.
func TestPresettledAndAbortedTransfers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{DeliveryID: wire.Some[uint32](0), DeliveryTag: []byte{1}, Settled: wire.Some(true)}, text("x")))
		p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{DeliveryID: wire.Some[uint32](1), DeliveryTag: []byte{2}, More: true}, text("y")))
		p.write(&wire.Transfer{Aborted: true})
		p.write(&wire.Close{})
		for f := p.next(); f.Body.Type() != wire.TypeClose; f = p.next() {
			if f.Body.Type() == wire.TypeDisposition {
				t.Errorf("got %+v", f.Body)
			}
		}
		wantMessages(t, n, "q", 1)
	})
}
