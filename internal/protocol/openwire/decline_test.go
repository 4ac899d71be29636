package openwire

import (
	"io"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestOversizedMessageStaysForOtherConsumers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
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

func TestOversizedEndOfABrowserClosesTheConnection(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := dial(t, address, wire.Options{Version: wire.Newest, MaxFrameSize: 3000})
		p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}})
		p.e.Use(wire.Options{Version: wire.Newest})
		p.write(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: strings.Repeat("c", 5000)},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 1, Browser: true})
		if d, err := p.read(); err != io.EOF {
			t.Errorf("got %v, %v, want the end of the connection", d, err)
		}
	})
}
