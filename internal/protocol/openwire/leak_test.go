package openwire

import (
	"cmp"
	"testing"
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
		s.receive("1")
	})
}

func TestSlowConsumerIsNotClosed(t *testing.T) {
	for name, c := range map[string]struct {
		version, selector string
		firstConnection   bool
		act               func(s *leakScene)
	}{
		"it works in a transaction":            {act: func(s *leakScene) { s.step(2, wire.Begin); s.commit() }},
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
