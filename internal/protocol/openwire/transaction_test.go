package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestCommitFindsAllWork(t *testing.T) {
	for name, send := range map[string]func(*peer, *wire.Message){
		"a message without a producer": func(p *peer, m *wire.Message) {
			m.ProducerID = nil
			p.mustSucceed(m)
		},
		"a refused step": func(p *peer, m *wire.Message) {
			p.mustSucceed(m)
			p.mustFail(&wire.TransactionInfo{TransactionID: m.TransactionID, Step: wire.CommitTwoPhase})
		},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p, tx := login(t, address, "c"), &wire.LocalTransactionID{Value: 1}
			first, second := p.message("q", "1"), p.message("q", "2")
			first.TransactionID, second.TransactionID = tx, tx
			p.mustSucceed(first)
			send(p, second)
			p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
			p.send("q", "last")
			p.consume("q", 1, 10)
			p.receive("1", "2", "last")
		})
	}
}

func TestTransactionBeyondTheLimitCannotCommit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		var all []wire.Data
		for i := range int64(maxTransactions + 1) {
			m := p.message("q", "")
			m.TransactionID = &wire.LocalTransactionID{Value: i}
			all = append(all, m)
		}
		p.write(append(all, &wire.TransactionInfo{TransactionID: &wire.LocalTransactionID{}, Step: wire.Rollback},
			&wire.TransactionInfo{ResponseRequired: true, TransactionID: &wire.LocalTransactionID{Value: maxTransactions}, Step: wire.CommitOnePhase})...)
		p.expect(wire.TypeConnectionError)
		if d, err := p.read(); err == nil {
			t.Errorf("the commit was answered by %v", d.Type())
		}
	})
}

// Another user's branch has the id during the first send only.
func TestBranchWithARefusedSendCannotEnd(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		users := access.NewUsers()
		users.Add("ann", "secret", "users")
		users.Add("bob", "secret", "users")
		g := &access.Guard{Login: users}
		_, address := serve(t, master.Config{Access: func() *access.Guard { return g }}, Options{})
		user := func(name string) *peer {
			return login(t, address, name, func(i *wire.ConnectionInfo) { i.UserName, i.Password = name, "secret" })
		}
		ann, bob, x := user("ann"), user("bob"), branchID("x")
		bob.steps(x, wire.Begin, "done")
		m := ann.message("out", "1")
		m.TransactionID = x
		ann.write(m)
		ann.expect(wire.TypeConnectionError)
		bob.steps(x, wire.Rollback, "done")
		ann.sendAndEnd(x, "2", "-6")
	})
}

func TestCommitOfAnUnknownTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.finish(1, wire.Begin)
		p.finish(1, wire.CommitOnePhase) // empty
		p.finish(2, wire.Begin)
		m := p.message("q", "rolled back")
		m.TransactionID = p.transaction(2)
		p.mustSucceed(m)
		p.finish(2, wire.Rollback)
		for n := range int64(3) {
			got := p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(n), Step: wire.CommitOnePhase})
			if want := "javax.jms.JMSException"; got.Class != want {
				t.Errorf("commit %d failed with %s, want %s", n, got.Class, want)
			}
			p.finish(n, wire.Rollback)
		}
	})
}
