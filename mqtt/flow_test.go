package mqtt

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/mqtt/wire"
)

// TestFullWindowBlocksNoOtherSubscription checks that a QoS 0 message is delivered while megabytes
// of QoS 1 messages wait because the client's Receive Maximum is reached.
func TestFullWindowBlocksNoOtherSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		sub := s.subscriber("sub", 1, "large", persistent, receiveMaximum(1))
		sub.subscribe(0, "small")
		large := strings.Repeat("x", 300<<10)
		s.send(wire.Publish{Topic: "large", QoS: 1}, slices.Repeat([]string{large}, 10)...)
		first := want[*wire.Publish](sub)
		s.send(wire.Publish{Topic: "small"}, "x")
		sub.receive("small", "x")
		sub.ack(wire.TypePuback, first.ID)
		for range 9 {
			sub.receive("large", large)
		}
	})
}

// TestBusyMemberKeepsNoSharedMessages checks that a member of a shared subscription leaves all
// messages to the other members while its Receive Maximum is reached, and receives messages again
// afterwards.
func TestBusyMemberKeepsNoSharedMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		busy := s.subscriber("busy", 1, "$share/g/t", receiveMaximum(1))
		busy.subscribe(1, "own")
		s.send(wire.Publish{Topic: "own", QoS: 1}, "x")
		open := want[*wire.Publish](busy)
		free := s.subscriber("free", 1, "$share/g/t")
		s.send(wire.Publish{Topic: "t", QoS: 1}, slices.Repeat([]string{"x"}, 10)...)
		for range 10 {
			s.equal("DUP", free.receive("t", "x").Dup, false)
		}
		free.disconnect()
		busy.ack(wire.TypePuback, open.ID)
		s.send(wire.Publish{Topic: "t", QoS: 1}, "later")
		busy.receive("t", "later")
	})
}

// TestLargeSharedMessageWaitsForAnotherMember checks that a message that is too large for one
// member of a shared subscription goes to another member. It covers persistent and non-persistent
// messages.
func TestLargeSharedMessageWaitsForAnotherMember(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for qos := range byte(2) {
			s := newFixture(t, wire.V5, Options{})
			small, large := s.subscriber("small", qos, "$share/g/t", packetSize(100)), strings.Repeat("x", 200)
			s.send(wire.Publish{Topic: "t", QoS: qos}, large, "1", large, "2")
			small.receive("t", "1")
			small.receive("t", "2")
			other := s.subscriber("other", qos, "$share/g/t")
			other.receive("t", large)
			other.receive("t", large)
		}
	})
}
