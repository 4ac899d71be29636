package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestConsumersOfOtherConnections checks that no command can affect a consumer of another
// connection.
func TestConsumersOfOtherConnections(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		victim, other := login(t, address, "victim"), login(t, address, "other")
		victim.consume("q", 1, 1)
		other.send("q", "1", "2")
		first := victim.receive("1")[0]
		id := first.ConsumerID
		for _, kind := range []wire.AckType{wire.AckStandard, wire.AckIndividual, wire.AckPoison, wire.AckExpired, wire.AckRedelivered} {
			other.mustSucceed(ack(kind, first))
		}
		other.mustSucceed(&wire.ConsumerControl{ConsumerID: id, Prefetch: 100})
		other.mustSucceed(&wire.MessagePull{ConsumerID: id, Destination: first.Destination, Timeout: 1})
		other.mustSucceed(&wire.RemoveInfo{ObjectID: id})
		other.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.SessionID{ConnectionID: "victim", Value: 1}})

		victim.mustSucceed(ack(wire.AckStandard, first)) // the message is still unacknowledged; this frees credit for the next
		victim.receive("2")
		other.consume("q", 1, 10)
		other.send("q", "3")
		other.receive("3")
	})
}
