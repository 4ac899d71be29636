package openwire

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestXAReplayDetection begins an XA branch after a reconnect, with various commands in between.
// Some of those commands show the broker that the client has finished replaying its state, so that
// the branch is new.
func TestXAReplayDetection(t *testing.T) {
	x, local, session := branchID("x"), &wire.LocalTransactionID{Value: 1}, &wire.SessionInfo{}
	begin := &wire.TransactionInfo{TransactionID: branchID("other"), Step: wire.Begin}
	for _, c := range []struct {
		name     string
		before   []wire.Data
		repeated bool
	}{
		{"nothing", nil, true},
		{"its sessions", []wire.Data{session, &wire.ProducerInfo{}, &wire.ConsumerInfo{}, session, &wire.KeepAliveInfo{}}, true},
		{"another branch", []wire.Data{session, begin, &wire.Message{TransactionID: branchID("other")}, &wire.RemoveInfo{ObjectID: &wire.ProducerID{}}}, true},
		{"a session after another branch", []wire.Data{begin, session}, false},
		{"a message outside of transactions", []wire.Data{&wire.Message{}}, false},
		{"an acknowledgement", []wire.Data{&wire.MessageAck{}}, false},
		{"a consumer that may receive", []wire.Data{session, &wire.ConsumerControl{}}, false},
		{"a commit in one phase", []wire.Data{&wire.TransactionInfo{TransactionID: local, Step: wire.CommitOnePhase}}, false},
		{"a rollback", []wire.Data{&wire.TransactionInfo{TransactionID: branchID("other"), Step: wire.Rollback}}, true},
		{"a rollback after a failed prepare", []wire.Data{&wire.TransactionInfo{TransactionID: branchID("refused"), Step: wire.Rollback}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := xaReplay{left: time.Hour}
			s.noteFailedPrepare(branchID("refused"))
			for _, d := range append(c.before, &wire.TransactionInfo{TransactionID: x, Step: wire.Begin}) {
				s.note(d)
			}
			if got := s.isUnreported(x); got != c.repeated {
				t.Errorf("repeated: %v, want %v", got, c.repeated)
			}
		})
	}
}

// TestJoinedBranchesAfterReconnect sends in branches that another connection completes, so no
// command ends the sender's replay. Retries must succeed long before the client's redelivery limit.
func TestJoinedBranchesAfterReconnect(t *testing.T) {
	for replayed, votes := range map[int][]string{0: {"100", "100", "vote 0"}, 1: {"100", "vote 0"}, maxHeldEnds + 2: {"100", "vote 0"}} {
		solo.Run(t, fmt.Sprint(replayed, " replayed"), func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			owner, sender := login(t, address, "owner"), login(t, address, "sender", failover(true))
			for i := range replayed {
				old := branchID(fmt.Sprint("old", i))
				sender.write(&wire.TransactionInfo{TransactionID: old, Step: wire.Begin}, &wire.TransactionInfo{TransactionID: old, Step: wire.End})
			}
			var x *wire.XATransactionID
			for i, vote := range votes {
				x = branchID(fmt.Sprint(i))
				owner.steps(x, wire.Begin, "done")
				m := sender.message("out", vote)
				m.TransactionID = x
				sender.write(&wire.TransactionInfo{TransactionID: x, Step: wire.Begin}, m) // the Java client waits only for End
				sender.steps(x, wire.End, "done")
				owner.steps(x, wire.End, "done", wire.Prepare, vote)
			}
			owner.steps(x, wire.CommitTwoPhase, "done")
			owner.consume("out", 1, 10)
			owner.receive("vote 0")
		})
	}
}

// The time that a large message takes to arrive does not make the next replayed branch a new one.
func TestSlowReplay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(true))
		m := p.message("out", "slow")
		m.TransactionID = &wire.LocalTransactionID{Value: 1}
		frame, err := p.e.Append(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		for i, part := range [][]byte{frame[:10], frame[10:]} {
			time.Sleep(time.Duration(i) * (replayWindow + time.Second))
			if _, err := p.conn.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		p.sendInBranch(branchID("old"), "lacks its acknowledgements")
		p.steps(branchID("old"), wire.Prepare, "100")
		time.Sleep(replayWindow) // a pause ends the replay
		p.sendInBranch(branchID("new"), "complete")
		p.steps(branchID("new"), wire.Prepare, "vote 0")
	})
}

func TestEndOfReplayReleasesResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, responses := xaReplay{left: replayWindow}, 0
		for _, c := range []struct {
			step   wire.TransactionStep
			branch string
			want   int
		}{
			{wire.Begin, "x", 1}, {wire.CommitTwoPhase, "x", 1}, {wire.Begin, "y", 2}, {wire.Begin, "y", 3},
			{wire.Begin, "z", 3}, {wire.CommitOnePhase, "y", 4}, {wire.Begin, "new", 5},
		} {
			s.note(&wire.TransactionInfo{TransactionID: branchID(c.branch), Step: c.step})
			if c.step == wire.Begin {
				s.pace(func() { responses++ })
			}
			if responses != c.want {
				t.Fatalf("after step %d of %s: %d responses, want %d", c.step, c.branch, responses, c.want)
			}
		}
	})
}

// TestManyRepeatedBranches checks that replayed branches do not count against the limit for new
// branches. For its whole lifetime, a client replays every branch that another of its connections
// has completed.
func TestManyRepeatedBranches(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(true))
		var replay []wire.Data
		for i := range 10_001 {
			replay = append(replay, &wire.TransactionInfo{TransactionID: branchID(fmt.Sprint(i)), Step: wire.Begin})
		}
		p.write(replay...)
		p.consume("out", 1, 10) // ends the replay
		p.sendInBranch(branchID("new"), "1")
		p.steps(branchID("new"), wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		p.receive("1")
	})
}

// TestReplayBehindBlockedCommit replays a branch while the resent commit of another branch waits for the
// transaction manager's recovery.
func TestReplayBehindBlockedCommit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p, x, y := login(t, address, "c", failover(false)), branchID("x"), branchID("y")
		p.send("out", "first")
		p.send("in", "1", "2")
		p.consume("in", 1, 10)
		for i, d := range p.receive("1", "2") {
			a := ack(wire.AckStandard, d)
			a.TransactionID = []*wire.XATransactionID{y, x}[i]
			p.mustSucceed(a)
		}
		result := p.message("out", "result of 2")
		result.TransactionID = x
		p.mustSucceed(result)
		p.steps(y, wire.End, "done", wire.Prepare, "vote 0")
		n.Failover()

		p, recovery := login(t, address, "c", failover(true)), login(t, address, "recovery")
		n.Hold(true, false)
		commit := &wire.TransactionInfo{TransactionID: y, Step: wire.CommitTwoPhase}
		recovery.write(commit)
		synctest.Wait()
		result.Head = wire.Head{}
		p.write(commit, &wire.TransactionInfo{TransactionID: x, Step: wire.Begin}, result, &wire.TransactionInfo{TransactionID: x, Step: wire.End},
			&wire.TransactionInfo{ResponseRequired: true, TransactionID: x, Step: wire.Prepare})
		time.Sleep(time.Second)
		n.Hold(false, false)
		if vote, ok := p.response().(*wire.IntegerResponse); ok {
			t.Fatalf("the branch was prepared without its acknowledgement: %+v", vote)
		}
		synctest.Wait() // the commit of y has no response
		p.steps(x, wire.Rollback, "done", wire.Recover, "0 branches")
		p.consume("in", 1, 10)
		p.receive("2+")
	})
}

func TestReplayedRollbackDoesNotEndTheReplay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, a, b := login(t, address, "c", failover(true)), branchID("a"), branchID("b")
		replay := []*wire.TransactionInfo{{TransactionID: a, Step: wire.Begin}, {TransactionID: a, Step: wire.Prepare}, {TransactionID: a, Step: wire.Rollback}, {TransactionID: b, Step: wire.Begin}}
		for _, command := range replay {
			command.ResponseRequired = true
			p.write(command)
			synctest.Wait()
		}
		for range replay {
			p.response()
		}
		p.steps(b, wire.Prepare, "100")
	})
}

func TestReplayedTransactionMayLackAcksOfAConnectionConsumer(t *testing.T) {
	for from, wantRefusal := range map[wire.Destination]bool{{Kind: wire.TypeQueue, Name: "in"}: true, {Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory.TempQueue"}: false} {
		solo.Run(t, from.Name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p, tx := login(t, address, "c", failover(true)), &wire.LocalTransactionID{Value: 1}
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: -1, Value: 1}, Destination: &from})
			m := p.message("out", "result")
			m.TransactionID = tx
			p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.Begin})
			p.mustSucceed(m)
			p.skipCommand()
			if _, refused := p.request(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase}).(*wire.ExceptionResponse); refused != wantRefusal {
				t.Errorf("the commit was refused: %v, want %v", refused, wantRefusal)
			}
		})
	}
}

// A client reconnects with an open branch, for example in a drain. The master then changes while the new connection stays open.
func TestReplayedBranchStaysRollbackOnly(t *testing.T) {
	for name, change := range map[string]func(*solo.Node){"no change": func(*solo.Node) {}, "transfer": (*solo.Node).Transfer, "failover": (*solo.Node).Crash} {
		t.Run(name, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			slave := n.AddEdge("slave")
			address := n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, slave, Options{}) })
			x := branchID("x")
			inBranch := func(p *peer, text string) *wire.Message {
				m := p.message("out", text)
				m.TransactionID = x
				return m
			}
			p := login(t, address, "c")
			p.steps(x, wire.Begin, "done")
			p.mustSucceed(inBranch(p, "first"))
			p.conn.Close()
			p = login(t, address, "c", func(i *wire.ConnectionInfo) { i.FailoverReconnect = true })
			p.steps(x, wire.Begin, "done")
			p.mustSucceed(inBranch(p, "first")) // the replay
			change(n)
			p.write(inBranch(p, "second"),
				&wire.TransactionInfo{TransactionID: x, Step: wire.End},
				&wire.TransactionInfo{ResponseRequired: true, TransactionID: x, Step: wire.CommitOnePhase})
			for { // a fix may refuse the commit or close the connection
				d, err := p.read()
				if err != nil || d.Type() == wire.TypeExceptionResponse {
					return
				}
				if d.Type() == wire.TypeResponse {
					break
				}
			}
			t.Log("the commit has succeeded")
			reader := login(t, address, "reader")
			reader.consume("out", 1, 10)
			reader.receive("first", "second")
		})
	}
}

func TestWorkUnderThePreparedIDIsNotConfirmed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		x, p := branchID("x"), login(t, address, "c")
		p.sendInBranch(x, "first")
		p.steps(x, wire.Prepare, "vote 0")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sendAndEnd(x, "second", "-6")
		p.steps(x, wire.Prepare, "vote 0") // a replay may wait for this answer

		p.send("in", "1")
		p.consume("in", 1, 10)
		a := ack(wire.AckStandard, p.receive("1")...)
		a.TransactionID = x
		for _, step := range []wire.TransactionStep{wire.Prepare, wire.CommitOnePhase} {
			p.mustSucceed(a)
			p.steps(x, wire.End, "done", step, "-6")
		}

		other := login(t, address, "other")
		m := other.message("out", "third")
		m.TransactionID = x
		if text := other.mustFail(m).Message; !strings.HasSuffix(text, "xaErrorCode:-6") {
			t.Errorf("got %q, want XAER_PROTO", text)
		}
		other.steps(x, wire.End, "-6", wire.CommitTwoPhase, "done")
		other.consume("out", 1, 10)
		other.receive("first")
	})
}

// The master keeps the ids of abandoned branches, so their size needs a limit.
func TestLongXid(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, begin := login(t, address, "c"), &wire.TransactionInfo{TransactionID: branchID(strings.Repeat("x", 1<<20))}
		begin.ResponseRequired = true
		p.write(begin)
		p.expect(wire.TypeConnectionError)
	})
}

// The transaction manager completes the second use of an id through a connection that has seen none of its work.
func TestReusedIDLeavesThePreparedBranch(t *testing.T) {
	for _, reconnected := range []bool{false, true} {
		for last, want := range map[wire.TransactionStep][]string{wire.CommitTwoPhase: {"first", "last"}, wire.Rollback: {"last"}} {
			solo.Run(t, fmt.Sprint(reconnected, last), func(t *testing.T) {
				n, address := serve(t, master.Config{}, Options{})
				x, p := branchID("x"), login(t, address, "c")
				p.sendInBranch(x, "first")
				p.steps(x, wire.Prepare, "vote 0")
				if reconnected {
					n.Failover()
					p = login(t, address, "c", failover(true))
				}
				p.send("in", "1")
				p.consume("in", 1, 10)
				a := ack(wire.AckStandard, p.receive("1")...)
				a.TransactionID = x
				p.request(a)
				p.steps(x, wire.End, "done")
				manager := login(t, address, "manager")
				manager.steps(x, wire.Prepare, "-6", wire.CommitOnePhase, "-6", wire.Rollback, "done", wire.Recover, "1 branches", last, "done")
				p.send("out", "last")
				p.consume("out", 2, 10)
				p.receive(want...)
			})
		}
	}
}

// A Begin that follows its branch's commit would open the branch again.
func TestBeginOvertakesABlockedCommand(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p, x := login(t, address, "c"), branchID("x")
		p.send("out", "creates the queue")
		n.Hold(true, false)
		m := p.message("out", "1")
		m.TransactionID = x
		p.write(&wire.DestinationInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "new"}}, &wire.TransactionInfo{TransactionID: x, Step: wire.Begin}, m)
		p.steps(x, wire.End, "done", wire.Rollback, "done")
		n.Hold(false, false)
		p.steps(x, wire.Prepare, "-4")
	})
}

// A replay that counted as a reuse would make the rollback succeed and leave the branch prepared.
func TestReplayIsNoReuse(t *testing.T) {
	for name, c := range map[string]struct {
		before     func(*peer)
		vote, left string
	}{
		"a prompt replay":         {func(*peer) {}, "vote 0", "0 branches"},
		"a stalled replay":        {func(*peer) { time.Sleep(2 * replayWindow) }, "vote 0", "0 branches"},
		"a reuse after new work":  {func(p *peer) { time.Sleep(2 * replayWindow); p.send("other", "new") }, "-6", "1 branches"},
		"a reuse after some time": {func(*peer) { time.Sleep(2 * time.Minute) }, "-6", "1 branches"},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			x, p := branchID("x"), login(t, address, "c", failover(false))
			p.sendInBranch(x, "first")
			p.steps(x, wire.Prepare, "vote 0")
			n.Failover()
			p = login(t, address, "c", failover(true))
			c.before(p)
			p.step(wire.Begin, x) // the Java client does not wait for this response
			m := p.message("out", "first")
			m.TransactionID = x
			p.write(m)
			p.steps(x, wire.End, "-6", wire.Prepare, c.vote, wire.Rollback, "done", wire.Recover, c.left)
		})
	}
}

// The replay of the second use has no acknowledgements, so it looks like a replay of the first.
func TestReuseSurvivesAFailover(t *testing.T) {
	for last, want := range map[wire.TransactionStep][]string{wire.CommitTwoPhase: {"first", "last"}, wire.Rollback: {"last"}} {
		solo.Run(t, fmt.Sprint(last), func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			x, p := branchID("x"), login(t, address, "c")
			p.sendInBranch(x, "first")
			p.steps(x, wire.Prepare, "vote 0", wire.Begin, "-6", wire.End, "done")
			n.Failover()
			p = login(t, address, "c", failover(true))
			p.steps(x, wire.Begin, "done", wire.End, "done", wire.Prepare, "-6", wire.Rollback, "done", wire.Recover, "1 branches")
			n.Failover()
			p = login(t, address, "manager")
			p.steps(x, last, "done", wire.Recover, "0 branches")
			p.send("out", "last")
			p.consume("out", 1, 10)
			p.receive(want...)
		})
	}
}

// The .NET client replays its acknowledgements too. They neither reuse a prepared id nor end the replay.
func TestReplayedAcknowledgementsOfPreparedBranches(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := loginWith(t, address, "c", dotNetOptions, failover(false))
		p.send("in", "0", "1")
		p.consume("in", 1, 10)
		all := p.receive("0", "1")
		prepare := func() {
			for i, d := range all {
				x, a := branchID(fmt.Sprint(i)), ack(wire.AckStandard, d)
				a.TransactionID = x
				p.steps(x, wire.Begin, "done")
				p.mustSucceed(a)
				p.step(wire.End, x) // the client ignores a second response
				p.steps(x, wire.Prepare, "vote 0")
			}
		}
		prepare()
		n.Failover()
		time.Sleep(time.Second)
		p = loginWith(t, address, "c", dotNetOptions, failover(true))
		p.consume("in", 1, 10)
		prepare()
		p.steps(branchID("0"), wire.CommitTwoPhase, "done")
		p.steps(branchID("1"), wire.Rollback, "done", wire.Recover, "0 branches")
		p.receive("1+1")
	})
}

func TestLocalReplayContinuesAfterAnAcknowledgement(t *testing.T) {
	for _, kind := range []wire.AckType{wire.AckDelivered, wire.AckStandard, wire.AckIndividual} {
		solo.Run(t, fmt.Sprint(kind), func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			p := loginWith(t, address, "c", dotNetOptions, failover(false))
			p.send("in", "1")
			p.consume("in", 1, 10)
			a := ack(kind, p.receive("1")...)
			n.Failover()
			time.Sleep(time.Second)
			p = loginWith(t, address, "c", dotNetOptions, failover(true))
			p.consume("in", 1, 0)
			reply := p.messageTo(&wire.Destination{Kind: wire.TypeTempQueue, Name: "gone:1"}, "reply")
			a.TransactionID, reply.TransactionID = p.transaction(1), p.transaction(2)
			reply.ProducerID = &wire.ProducerID{ConnectionID: p.id, SessionID: 7}
			p.finish(1, wire.Begin)
			p.request(a)
			p.finish(2, wire.Begin)
			p.mustFail(reply)
			p.mustFail(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.CommitOnePhase})
			p.mustFail(&wire.TransactionInfo{TransactionID: reply.TransactionID, Step: wire.CommitOnePhase})
		})
	}
}
