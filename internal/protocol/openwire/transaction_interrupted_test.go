package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// beginWithSend begins a local transaction, and sends a message of the given session in it.
func (p *peer) beginWithSend(number, session int64) {
	p.t.Helper()
	p.finish(number, wire.Begin)
	m := p.message("shipments", "shipment")
	m.TransactionID, m.ProducerID.SessionID = p.transaction(number), session
	p.mustSucceed(m)
}

func (p *peer) commits(number int64) bool {
	p.t.Helper()
	_, ok := p.request(&wire.TransactionInfo{TransactionID: p.transaction(number), Step: wire.CommitOnePhase}).(*wire.Response)
	return ok
}

// A pool rolls back a listener's session from another thread, and the listener's send begins a new transaction.
func TestSendDuringARollback(t *testing.T) {
	nothing := func(*peer, *wire.MessageDispatch) {}
	report := func(p *peer, d *wire.MessageDispatch) { p.mustSucceed(ack(wire.AckRedelivered, d)) }
	for name, c := range map[string]struct {
		version       string
		before, after func(*peer, *wire.MessageDispatch) // the send
		session       int64
		commits       bool
	}{
		"no report":                {"6.3.3", nothing, nothing, 1, false},
		"a late report":            {"6.3.3", nothing, report, 1, false},
		"a report":                 {"6.3.3", report, nothing, 1, true},
		"another session":          {"6.3.3", nothing, nothing, 2, true},
		"a client without reports": {"5.15.16", nothing, nothing, 1, true},
		"the next user of the session": {"6.3.3", nothing, func(p *peer, _ *wire.MessageDispatch) {
			p.send("other", "2")
			p.consume("other", 2, 1)
			p.ackEach(2, p.receive("2")...)
		}, 1, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			options := javaOptions
			options.ProviderVersion = c.version
			p := loginWith(t, address, "c", options)
			p.send("q", "1")
			p.consume("q", 1, 1)
			order := p.receive("1")[0]
			p.ackAndFinish(1, wire.Rollback, order)
			c.before(p, order)
			p.beginWithSend(2, c.session)
			c.after(p, order)
			if got := p.commits(2); got != c.commits {
				t.Errorf("the send is committed: %v, want %v", got, c.commits)
			}
			if p.beginWithSend(3, c.session); !p.commits(3) {
				t.Error("the following transaction has failed")
			}
		})
	}
}

// After a reconnect, the rolled-back transaction has no acknowledgement, and so names no consumer.
func TestSendDuringARollbackAfterAReconnect(t *testing.T) {
	for name, c := range map[string]struct {
		pause                 time.Duration
		closes, acks, commits bool
	}{
		"at once":                  {},
		"later":                    {pause: 2 * rollbackGrace, commits: true},
		"after the close":          {closes: true, commits: true},
		"with the acknowledgement": {acks: true, commits: true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			p, _ := reconnected(t, "1")
			id := p.consume("q", 1, 10)
			p.finish(1, wire.Begin)
			p.send("other", "ends the replay")
			order := p.receive("1+1")[0]
			p.finish(1, wire.Rollback)
			if time.Sleep(c.pause); c.closes {
				p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
			}
			if p.beginWithSend(2, 1); c.acks {
				a := ack(wire.AckStandard, order)
				a.TransactionID = p.transaction(2)
				p.mustSucceed(a)
			}
			if got := p.commits(2); got != c.commits {
				t.Errorf("the send is committed: %v, want %v", got, c.commits)
			}
		})
	}
}

// While Spring recovers from a failover, a listener can still send and commit after the pool's complete rollback.
func TestSendAfterARollbackDuringRecovery(t *testing.T) {
	for name, c := range map[string]struct {
		sessions         int
		before, between  time.Duration // the rollback and the send
		newUser, commits bool
	}{
		"at once":          {sessions: 2},
		"a single session": {sessions: 1, commits: true},
		"a later rollback": {sessions: 2, before: recoveryPeriod, commits: true},
		"a later send":     {sessions: 2, between: 2 * rollbackGrace, commits: true},
		"a new listener":   {sessions: 2, newUser: true, commits: true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			options := javaOptions
			options.ProviderVersion = "6.3.3"
			p := loginWith(t, address, "c", options, failover(true))
			for range c.sessions {
				p.mustSucceed(&wire.SessionInfo{})
			}
			p.send("q", "1")
			id := p.consume("q", 1, 1)
			order := p.receive("1")[0]
			time.Sleep(c.before)
			p.ackAndFinish(1, wire.Rollback, order)
			p.mustSucceed(ack(wire.AckRedelivered, order))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
			if time.Sleep(c.between); c.newUser {
				p.consume("other", 2, 1)
			}
			if p.beginWithSend(2, 1); p.commits(2) != c.commits {
				t.Errorf("the send is committed: %v, want %v", !c.commits, c.commits)
			}
		})
	}
}
