package openwire

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func branchID(name string) *wire.XATransactionID {
	return &wire.XATransactionID{FormatID: 4711, GlobalTransactionID: name, BranchQualifier: "branch"}
}

// step sends a transaction step for a branch and summarizes the response: a vote, the number of
// branches, "done" or an XA error code.
func (p *peer) step(step wire.TransactionStep, id *wire.XATransactionID) string {
	p.t.Helper()
	info := &wire.TransactionInfo{Step: step}
	if id != nil {
		info.TransactionID = id
	}
	switch r := p.request(info).(type) {
	case *wire.IntegerResponse:
		return fmt.Sprint("vote ", r.Result)
	case *wire.DataArrayResponse:
		return fmt.Sprint(len(r.Data), " branches")
	case *wire.ExceptionResponse:
		_, code, ok := strings.Cut(r.Exception.Message, "xaErrorCode:")
		if !ok || r.Exception.Class != "javax.transaction.xa.XAException" {
			p.t.Errorf("step %d: %+v", step, r.Exception)
		}
		return code
	case *wire.Response:
		return "done"
	default:
		p.t.Fatalf("step %d: %+v", step, r)
		return ""
	}
}

func (p *peer) steps(id *wire.XATransactionID, steps ...any) {
	p.t.Helper()
	for i := 0; i < len(steps); i += 2 {
		if got := p.step(steps[i].(wire.TransactionStep), id); got != steps[i+1] {
			p.t.Errorf("step %d of %s: %s, want %s", steps[i], id.GlobalTransactionID, got, steps[i+1])
		}
	}
}

// After a failover, the client acknowledges redelivered messages automatically. If their XA branch
// has ended, these acknowledgements have no transaction id.
func TestConfirmationOutsideBranch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2")
		id := p.consume("q", 1, 10)
		x, y := branchID("x"), branchID("y")
		p.steps(x, wire.Begin, "done", wire.End, "done")
		for _, d := range p.receive("1+1", "2+1") {
			p.mustSucceed(ack(wire.AckIndividual, d))
		}
		p.steps(x, wire.Rollback, "done")
		p.steps(y, wire.Begin, "done")
		handled := ack(wire.AckIndividual, old[0])
		handled.TransactionID = y
		p.mustSucceed(handled)
		p.steps(y, wire.End, "done", wire.CommitOnePhase, "done")
		p.closeAndExpect(id, "2+1")
	})
}

func TestConfirmationAfterABranchThatWasNotReplayed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1")
		id := p.consume("q", 1, 10)
		p.send("other", "ends the replay")
		p.steps(branchID("x"), wire.Begin, "done", wire.End, "done")
		p.mustSucceed(ack(wire.AckIndividual, p.receive("1+1")...))
		p.steps(branchID("x"), wire.Rollback, "done")
		p.closeAndExpect(id, "1+1")
	})
}

// A Java consumer that has missed the rollback acknowledges the messages of the branch when it closes. It can miss
// even a rollback that its own connection has sent, before or after the confirmation.
func TestOldCopyIsNotConsumedOutsideItsBranch(t *testing.T) {
	for _, confirmsFirst := range []bool{false, true} {
		solo.Test(t, func(t *testing.T) {
			p, old := reconnected(t, "1")
			id := p.consume("q", 1, 10)
			p.steps(branchID("x"), wire.Begin, "done")
			confirmation := ack(wire.AckDelivered, p.receive("1+1")...)
			confirmation.FirstMessageID = nil
			if confirmsFirst {
				p.mustSucceed(confirmation)
			}
			p.steps(branchID("x"), wire.End, "done", wire.Rollback, "done")
			if !confirmsFirst {
				p.mustSucceed(confirmation)
			}
			p.mustSucceed(ack(wire.AckStandard, old...))
			p.closeAndExpect(id, "1+")
		})
	}
}

// TestBranchSteps sends the operations of a transaction manager in valid and invalid orders.
func TestBranchSteps(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("in", "1")
		p.consume("in", 1, 10)
		work := func(id *wire.XATransactionID, a *wire.MessageAck) {
			t.Helper()
			p.steps(id, wire.Begin, "done")
			if a != nil {
				a.TransactionID = id
				p.mustSucceed(a)
			}
			m := p.message("out", id.GlobalTransactionID)
			m.TransactionID = id
			p.mustSucceed(m)
			p.steps(id, wire.End, "done")
		}
		got := p.receive("1")
		x := branchID("x")
		work(x, ack(wire.AckStandard, got...))
		p.steps(x, wire.Prepare, "vote 0", wire.Recover, "1 branches", wire.Forget, "-6", wire.Rollback, "done", wire.Rollback, "-4")
		p.mustSucceed(ack(wire.AckRedelivered, got...)) // the client redelivers the message locally
		y := branchID("y")
		work(y, ack(wire.AckStandard, got...))
		p.steps(y, wire.CommitTwoPhase, "-6", wire.Prepare, "vote 0", wire.Prepare, "vote 0", wire.CommitTwoPhase, "done", wire.CommitTwoPhase, "done",
			wire.Rollback, "-6", wire.Recover, "0 branches")
		forgotten := branchID("forgotten")
		work(forgotten, nil)
		p.steps(forgotten, wire.Forget, "done", wire.CommitOnePhase, "-4", wire.Forget, "-4")
		z := branchID("z")
		work(z, nil)
		p.steps(z, wire.CommitOnePhase, "done", wire.CommitTwoPhase, "-4")
		p.steps(branchID("empty"), wire.Begin, "done", wire.End, "done", wire.Prepare, "vote 3", wire.Prepare, "-4")
		p.consume("out", 2, 10)
		p.receive("y", "z")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, LastDeliveredSequenceID: wire.DeliveredUnknown})
		p.send("in", "2")
		p.consume("in", 3, 10)
		p.receive("2")
	})
}

// TestRepeatedBranch replays the commands of XA branches without their acknowledgements, as a
// client does after a failover. A prepared branch stays prepared and returns the same vote. An
// unprepared branch is incomplete and is rolled back.
func TestRepeatedBranch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("in", "1", "2")
		p.consume("in", 1, 10)
		got := p.receive("1", "2")
		began := p.command
		work := func(p *peer, name string, take *wire.MessageDispatch) *wire.XATransactionID {
			t.Helper()
			id := branchID(name)
			p.steps(id, wire.Begin, "done")
			if take != nil {
				a := ack(wire.AckIndividual, take)
				a.TransactionID = id
				p.mustSucceed(a)
			} else {
				p.command++ // the client does not replay the acknowledgement
			}
			m := p.message("out", name)
			m.TransactionID = id
			p.mustSucceed(m)
			return id
		}
		work(p, "prepared", got[0])
		p.steps(branchID("prepared"), wire.Prepare, "vote 0")
		work(p, "open", got[1])
		p.conn.Close()

		p = login(t, address, "c", func(i *wire.ConnectionInfo) { i.FailoverReconnect = true })
		p.command = began
		id := work(p, "prepared", nil)
		p.steps(id, wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		id = work(p, "open", nil)
		p.steps(id, wire.Prepare, "100", wire.Rollback, "done")
		id = branchID("new")
		p.steps(id, wire.Begin, "done")
		m := p.message("out", "new")
		m.TransactionID = id
		p.mustSucceed(m)
		p.steps(id, wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		p.consume("out", 2, 10)
		p.receive("prepared", "new")
		p.consume("in", 3, 10)
		p.receive("2+1")
	})
}

// A client replays a branch whose commit it has repeated. It waits only for the answer to the commit.
func TestReplayOfACommittedBranch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		x, p := branchID("x"), login(t, address, "c")
		p.sendInBranch(x, "once")
		p.steps(x, wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		p.conn.Close()
		p = login(t, address, "c", func(i *wire.ConnectionInfo) { i.FailoverReconnect = true })
		p.sendInBranch(x, "once")
		p.steps(x, wire.Prepare, "100", wire.CommitTwoPhase, "done")
		p.sendInBranch(x, "under a reused id")
		p.steps(x, wire.CommitOnePhase, "100")
		p.send("out", "last")
		p.consume("out", 1, 10)
		p.receive("once", "last")
	})
}

func TestIDOfAPreparedBranchIsRefusedAfterTheReplay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		x, p := branchID("x"), login(t, address, "c")
		p.sendInBranch(x, "once")
		p.steps(x, wire.Prepare, "vote 0")
		p.conn.Close()
		p = login(t, address, "c", func(i *wire.ConnectionInfo) { i.FailoverReconnect = true })
		p.sendAndEnd(x, "once", "-6")
		p.send("out", "ends the replay")
		p.steps(x, wire.Begin, "-6", wire.CommitTwoPhase, "done")
		p.consume("out", 1, 10)
		p.receive("ends the replay", "once")
	})
}

func TestBridgeCannotBeginABranch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := dial(t, address, wire.Options{})
		p.write(&wire.BrokerInfo{BrokerName: "other", NetworkConnection: true})
		p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "b"}, ClientID: "b"})
		p.steps(branchID("x"), wire.Begin, "-3")
	})
}

// sendInBranch begins a branch, sends a message in it and ends the branch.
func (p *peer) sendInBranch(x *wire.XATransactionID, text string) {
	p.t.Helper()
	p.sendAndEnd(x, text, "done")
}

// sendAndEnd is sendInBranch with the expected response to End.
func (p *peer) sendAndEnd(x *wire.XATransactionID, text, ended string) {
	p.t.Helper()
	p.steps(x, wire.Begin, "done")
	m := p.message("out", text)
	m.TransactionID = x
	p.mustSucceed(m)
	p.steps(x, wire.End, ended)
}

// TestSharedBranch has two connections join one XA branch. Either one connection fails and replays
// its own part, or the master changes and only one connection reconnects. In both cases the prepare
// must fail.
func TestSharedBranch(t *testing.T) {
	for name, change := range map[string]func(n *solo.Node, c, d *peer){
		"the first one breaks":  func(_ *solo.Node, c, _ *peer) { c.conn.Close() },
		"the second one breaks": func(_ *solo.Node, _, d *peer) { d.conn.Close() },
		"failover":              func(n *solo.Node, _, _ *peer) { n.Failover() },
	} {
		for _, step := range []wire.TransactionStep{wire.Prepare, wire.CommitOnePhase} {
			solo.Run(t, fmt.Sprint(name, step), func(t *testing.T) {
				n, address := serve(t, master.Config{}, Options{})
				c, d, x := login(t, address, "c", failover(false)), login(t, address, "d", failover(false)), branchID("x")
				began := c.command
				c.sendInBranch(x, "1")
				d.sendInBranch(x, "2")
				change(n, c, d)
				id := c.id
				if name == "the second one breaks" {
					id = d.id
				}
				c = login(t, address, id, failover(true))
				c.command = began
				c.sendInBranch(x, "1")
				c.steps(x, step, "100", wire.Rollback, "done")
				c.sendInBranch(branchID("next"), "3")
				c.steps(branchID("next"), wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
				c.consume("out", 1, 10)
				c.receive("3")
			})
		}
	}
}

// The first connection replays the branch, because it has not seen the commit of the second.
func TestResentOnePhaseCommitReportsNoRollback(t *testing.T) {
	for _, replayed := range []bool{false, true} {
		solo.Run(t, fmt.Sprint("replayed ", replayed), func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			c, d, x := login(t, address, "c", failover(false)), login(t, address, "d", failover(false)), branchID("x")
			began := c.command
			c.sendInBranch(x, "1")
			d.steps(x, wire.CommitOnePhase, "done")
			n.Failover()
			if c = login(t, address, "c", failover(true)); replayed {
				c.command = began
				c.sendInBranch(x, "1")
			}
			d = login(t, address, "d", failover(true))
			d.steps(x, wire.CommitOnePhase, "-7")
			d.consume("out", 1, 10)
			d.receive("1")
		})
	}
}

// TestAbandonedBranch closes the connection that began a branch. The other connection continues,
// but it cannot prepare the incomplete branch. It still holds the message that it acknowledged in
// the branch.
func TestAbandonedBranch(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		c, d, x := login(t, address, "c"), login(t, address, "d"), branchID("x")
		d.send("in", "1")
		d.consume("in", 1, 10)
		got := d.receive("1")
		c.sendInBranch(x, "out 1")
		take := func(id *wire.XATransactionID) {
			t.Helper()
			a := ack(wire.AckStandard, got...)
			a.TransactionID = id
			d.mustSucceed(a)
		}
		take(x)
		login(t, address, "c") // the takeover ends the first connection
		d.sendInBranch(x, "out 2")
		d.steps(x, wire.Prepare, "100")
		d.mustSucceed(ack(wire.AckRedelivered, got...))
		take(branchID("y"))
		d.steps(branchID("y"), wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		d.send("in", "last")
		d.receive("last")
	})
}

// A failure or withdrawal may still be on its way, and the transaction manager may commit through another node.
func TestEndWaitsForTheMaster(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, _ := serve(t, master.Config{}, Options{})
		slave := n.AddEdge("slave")
		p := login(t, n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, slave, Options{}) }), "id")
		x := branchID("x")
		p.steps(x, wire.Begin, "done")
		slave.LoseRequests()
		p.write(&wire.TransactionInfo{ResponseRequired: true, TransactionID: x, Step: wire.End})
		if d, err := p.read(); err == nil && d.Type() == wire.TypeResponse {
			t.Error("End was confirmed without the master")
		}
	})
}

// A Java consumer repeats the messages of an unresolved branch in its next acknowledgement. That range
// looks the same if the application has processed those messages again, so the branch must not commit.
func TestRangeWithTheMessageOfAnotherBranchFails(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2")
		p.consume("q", 1, 10)
		got, x, y := p.receive("1", "2"), branchID("x"), branchID("y")
		for i, id := range []*wire.XATransactionID{x, y} {
			a := ack(wire.AckStandard, got[:i+1]...)
			a.TransactionID = id
			p.mustSucceed(a)
		}
		p.steps(x, wire.Prepare, "vote 0")
		text := p.mustFail(&wire.TransactionInfo{Step: wire.Prepare, TransactionID: y}).Message
		if !strings.Contains(text, "transactedIndividualAck") || !strings.HasSuffix(text, "xaErrorCode:100") {
			t.Errorf("got %q, want a rollback with its remedy", text)
		}
	})
}

// A planned transfer returns the message of an open branch to its queue, but the client redelivers its own copy
// after the rollback. Only one of the two consumers may commit it.
func TestAbandonedBranchKeepsNoNonPersistentMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		if n.KeepClients(); !n.ThroughEdge() {
			t.Skip("the transfer closes a direct connection")
		}
		p, other, x := login(t, address, "c"), login(t, address, "d"), branchID("x")
		m := p.message("q", "1")
		m.Persistent = false
		p.mustSucceed(m)
		p.consume("q", 1, 1)
		a := ack(wire.AckStandard, p.receive("1")...)
		other.consume("q", 1, 1)
		a.TransactionID = x
		p.mustSucceed(a)
		n.Transfer()
		other.receive("1+")
		p.steps(x, wire.Rollback, "done")
		a.TransactionID = p.transaction(1)
		p.mustSucceed(a)
		p.mustFail(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.CommitOnePhase})
	})
}
