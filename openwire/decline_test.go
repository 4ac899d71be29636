package openwire

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

func TestOversizedMessageStaysForOtherConsumers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, broker.Config{}, Options{})
		long, other := strings.Repeat("x", 5000), login(t, address, "other")
		other.send("q", "before", long, "after")
		p := dial(t, address, wire.Options{Version: wire.Newest, MaxFrameSize: 3000})
		p.id = "c"
		p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}})
		p.consume("q", 1, 10)
		p.mustSucceed(ack(wire.AckStandard, p.receive("before", "after")...))
		other.consume("q", 1, 10)
		other.receive(long)
	})
}
