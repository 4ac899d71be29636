package openwire

import (
	"cmp"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A leakScene has a silent consumer that holds the message "1", and another consumer that has received "2".
type leakScene struct {
	*peer
	silent        *wire.ConsumerID
	held, working *wire.MessageDispatch
}

func newLeakScene(t *testing.T, version string, reconnected bool, selector string) *leakScene {
	_, address := serve(t, master.Config{}, Options{})
	o := javaOptions
	o.ProviderVersion = version
	s := &leakScene{peer: loginWith(t, address, "c", o, failover(reconnected))}
	s.send("q", "1", "2")
	s.silent = s.consume("q", 1, 1)
	s.held = s.receive("1")[0]
	s.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1}, Destination: s.held.Destination, PrefetchSize: 1, Selector: selector})
	s.working = s.receive("2")[0]
	return s
}

func (s *leakScene) step(number int64, step wire.TransactionStep) {
	s.mustSucceed(&wire.TransactionInfo{TransactionID: &wire.LocalTransactionID{Value: number, ConnectionID: wire.ConnectionID{Value: s.id}}, Step: step})
}

func (s *leakScene) commit() {
	s.step(1, wire.Begin)
	s.ackAndFinish(1, wire.CommitOnePhase, s.working)
}

// closedWithin sends a command after each pause, and reports whether the broker closes the silent consumer meanwhile.
func (s *leakScene) closedWithin(pauses int, pause time.Duration) bool {
	for range pauses {
		time.Sleep(pause)
		if control, ok := s.request(&wire.ControlCommand{}).(*wire.ConsumerControl); ok {
			if !control.Close || *control.ConsumerID != *s.silent {
				s.t.Fatalf("received %+v", control)
			}
			s.response()
			return true
		}
	}
	return false
}

func TestLeakedConsumerIsClosed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newLeakScene(t, "6.4.1", true, "")
		s.commit()
		if s.closedWithin(20, time.Second) || !s.closedWithin(15, time.Second) {
			t.Fatal("the leaked consumer was not closed after 20 to 35 seconds")
		}
		s.mustSucceed(&wire.RemoveInfo{ObjectID: s.silent, LastDeliveredSequenceID: wire.NothingDelivered})
		s.receive("nothing", "1")
	})
}

// reuseSession commits a message of a new consumer in the session of the silent one.
func (s *leakScene) reuseSession() {
	s.send("other", "3")
	s.consume("other", 2, 1)
	s.step(3, wire.Begin)
	s.ackAndFinish(3, wire.CommitOnePhase, s.receive("3")...)
}

func TestConsumerIsClosedAfterItsSessionIsReused(t *testing.T) {
	for name, c := range map[string]struct {
		version string
		act     func(s *leakScene)
	}{
		"a Begin has no end":             {"6.4.1", func(s *leakScene) { s.step(2, wire.Begin) }},
		"a rollback has skipped a close": {"6.4.1", func(s *leakScene) { s.mustSucceed(ack(wire.AckRedelivered, s.held)) }},
		"the same with an old client":    {"5.15.3", func(s *leakScene) { s.step(2, wire.Begin); s.step(2, wire.Rollback) }},
	} {
		solo.Run(t, name, func(t *testing.T) {
			s := newLeakScene(t, c.version, true, "")
			c.act(s)
			s.commit()
			if s.reuseSession(); !s.closedWithin(35, time.Second) {
				t.Error("the leaked consumer was not closed")
			}
		})
	}
}

func TestSlowConsumerIsNotClosed(t *testing.T) {
	for name, c := range map[string]struct {
		version, selector string
		firstConnection   bool
		act               func(s *leakScene)
	}{
		"it works in a transaction":           {act: func(s *leakScene) { s.step(2, wire.Begin); s.commit() }},
		"it works after its session's commit": {act: func(s *leakScene) { s.commit(); s.reuseSession(); s.step(4, wire.Begin) }},
		"its session works on another queue": {act: func(s *leakScene) {
			s.commit()
			s.reuseSession()
			s.send("other", "4")
			s.receive("4")
		}},
		"its session waits for a reply": {act: func(s *leakScene) {
			s.mustSucceed(ack(wire.AckDelivered, s.held))
			s.consume("replies", 2, 1)
			s.commit()
		}},
		"it awaits a redelivery":               {act: func(s *leakScene) { s.mustSucceed(ack(wire.AckRedelivered, s.held)); s.commit() }},
		"it awaits an unreported redelivery":   {version: "5.15.3", act: func(s *leakScene) { s.step(2, wire.Begin); s.step(2, wire.Rollback); s.commit() }},
		"it has only rejected a duplicate":     {act: func(s *leakScene) { s.mustSucceed(duplicateAck(s.held)); s.commit() }},
		"the application uses no transactions": {act: func(s *leakScene) { s.mustSucceed(ack(wire.AckStandard, s.working)) }},
		"the application is stopped":           {act: func(*leakScene) {}},
		"the other consumer has a selector":    {selector: "JMSPriority >= 0", act: (*leakScene).commit},
		"the client has never reconnected":     {firstConnection: true, act: (*leakScene).commit},
	} {
		solo.Run(t, name, func(t *testing.T) {
			s := newLeakScene(t, cmp.Or(c.version, "6.4.1"), !c.firstConnection, c.selector)
			if c.act(s); s.closedWithin(120, time.Second) {
				t.Error("the consumer was closed")
			}
		})
	}
}

func TestPausedClientKeepsItsConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newLeakScene(t, "6.4.1", true, "")
		s.commit()
		if s.closedWithin(1, 50*time.Second) || s.closedWithin(10, time.Second) {
			t.Error("the consumer was closed")
		}
	})
}

// restoreRivals restores two consumers of an empty queue in different sessions. The second one is asked to pull.
func restoreRivals(t *testing.T) (p *peer, first, second *wire.ConsumerID) {
	_, address := serve(t, master.Config{}, Options{})
	p = login(t, address, "c", failover(true))
	first, second = p.consume("q", 1, 1000), &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1}
	if got := p.requestControl(&wire.ConsumerInfo{ConsumerID: second, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 1000}); got != 0 {
		t.Fatalf("the client was sent prefetch %d, want 0", got)
	}
	return p, first, second
}

// expectPrefetches reads one ConsumerControl for each consumer.
func (p *peer) expectPrefetches(want map[wire.ConsumerID]int32) {
	p.t.Helper()
	got := map[wire.ConsumerID]int32{}
	for range want {
		control := p.expect(wire.TypeConsumerControl).(*wire.ConsumerControl)
		got[*control.ConsumerID] = control.Prefetch
	}
	if !maps.Equal(got, want) {
		p.t.Fatalf("the client was sent the prefetches %v, want %v", got, want)
	}
	synctest.Wait()
}

// recipients sends four messages, and returns the number of consumers that receive them.
func (p *peer) recipients() int {
	p.t.Helper()
	all := map[wire.ConsumerID]bool{}
	for range 4 {
		p.send("q", "m")
		all[*p.receive("m")[0].ConsumerID] = true
	}
	return len(all)
}

func TestConsumerThatDoesNotPollGetsNoMessage(t *testing.T) {
	for name, resume := range map[string]func(p *peer, first, second *wire.ConsumerID){
		"it polls later": func(p *peer, first, _ *wire.ConsumerID) {
			p.write(&wire.MessagePull{ConsumerID: first, Timeout: 1000})
		},
		"its rival closes": func(p *peer, _, second *wire.ConsumerID) { p.write(&wire.RemoveInfo{ObjectID: second}) },
	} {
		solo.Run(t, name, func(t *testing.T) {
			p, first, second := restoreRivals(t)
			p.write(&wire.MessagePull{ConsumerID: second, Timeout: 1000})
			p.expectPrefetches(map[wire.ConsumerID]int32{*first: 0, *second: 1000})
			time.Sleep(10 * time.Second)
			for range 2 {
				p.send("q", "m")
				d := p.receive("m")[0]
				if p.mustSucceed(ack(wire.AckStandard, d)); *d.ConsumerID != *second {
					t.Fatal("the consumer that does not poll has received a message")
				}
			}
			resume(p, first, second)
			p.expectPrefetches(map[wire.ConsumerID]int32{*first: 1000})
			p.send("q", "m", "m")
			if all := p.receive("m", "m"); *all[0].ConsumerID != *first && *all[1].ConsumerID != *first {
				t.Error("the first consumer has received no message")
			}
		})
	}
}

func TestRestoredListenersShareTheirQueue(t *testing.T) {
	for name, pulls := range map[string]bool{"listeners": false, "threads that block in receive": true} {
		solo.Run(t, name, func(t *testing.T) {
			p, _, second := restoreRivals(t)
			if pulls {
				p.write(&wire.MessagePull{ConsumerID: second})
			}
			p.expectPrefetches(map[wire.ConsumerID]int32{*second: 1000})
			time.Sleep(pullWait)
			synctest.Wait()
			if got := p.recipients(); got != 2 {
				t.Errorf("%d consumers have received messages, want 2", got)
			}
		})
	}
}

// A consumer that was asked to pull repeats that pull after a reconnect. An empty dispatch would end its next receive.
func TestRepeatedPullIsNotAnswered(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(true))
		early, late := p.consume("q", 1, 1000), p.consume("q", 2, 0)
		p.mustSucceed(&wire.MessagePull{ConsumerID: early, Timeout: 1000})
		p.mustSucceed(&wire.MessagePull{ConsumerID: late, Timeout: 1000})
		p.mustSucceed(&wire.ConsumerControl{ConsumerID: late, Prefetch: 1000})
		time.Sleep(2 * time.Second)
		p.send("q", "m")
		p.receive("m")
	})
}

// A consumer that was asked to pull can still acknowledge a message of the earlier connection.
func TestRivalAcknowledgesAnOldCopy(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 1000}
		p := login(t, address, "c", failover(false))
		p.send("q", "1")
		p.mustSucceed(info)
		old := p.receive("1")
		n.Failover()
		other := login(t, address, "other") // delays the redelivery
		id := other.consume("q", 1, 1)
		other.receive("1+")
		p = login(t, address, "c", failover(true))
		p.consume("q", 1, 1000)
		p.requestControl(info)
		p.expectPrefetches(map[wire.ConsumerID]int32{*info.ConsumerID: 1000})
		p.mustSucceed(ack(wire.AckStandard, old...))
		other.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.mustSucceed(duplicateAck(p.receive("1+")[0]))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
		other.closeAndExpect(id)
	})
}
