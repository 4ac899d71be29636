package mqtt

import (
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestReconnectAtOnce checks that the packets of a connection are handled even if the client
// reconnects before they are read and the responses can no longer be written.
func TestReconnectAtOnce(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, o := range []Options{{}, {Refuse: true}} {
			for _, v := range versions {
				s := newFixture(t, v, o)
				sub := s.subscriber("sub", 0, "#")
				for range 10 {
					p := s.client("sensor", withWill(wire.Publish{Topic: "will"}))
					var packets []wire.Packet
					for _, payload := range numbers(100) {
						packets = append(packets, &wire.Publish{Topic: "t", Payload: []byte(payload)}, &wire.Ping{Kind: wire.TypePingreq})
					}
					p.send(append(packets, &wire.Disconnect{Kind: wire.TypeDisconnect})...)
					p.Close()
				}
				s.client("sensor").publish("t", "last")
				for range 10 {
					for _, payload := range numbers(100) {
						sub.receive("t", payload)
					}
				}
				sub.receive("t", "last")
			}
		}
	})
}

// TestEndedSessionIsNotPresent has a client end its session with DISCONNECT and reconnect
// immediately. The CONNACK must not report Session Present.
func TestEndedSessionIsNotPresent(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		for round := range byte(6) {
			p, ack := s.connect("c", persistent)
			s.equal("session present", ack.Present, false)
			p.subscribe(round%2, numbers(5)...)
			p.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Properties: new(wire.Properties).Set(wire.SessionExpiry)})
			p.Close()
		}
	})
}

// TestInterruptedCleanStart checks that nothing remains of the old session if a failover interrupts
// a clean start. The clock is stopped, so the disconnection and the clean start have the same time.
func TestInterruptedCleanStart(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		now := time.Now()
		for _, v := range versions {
			s := newFixture(t, v, Options{Now: func() time.Time { return now }})
			p := s.client("c", persistent)
			p.subscribe(1, numbers(100)...)
			p.disconnect()
			s.client("c")
			s.Failover()
			p, ack := s.connect("c", persistent)
			s.equal("session present", ack.Present, false)
			p.sync()
			s.equal("durable subscriptions", durables(s.Node, "c"), 0)
		}
	})
}
