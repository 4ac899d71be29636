package oldstore

import (
	"context"
	"net"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire"
)

// Target starts a broker in this process and returns its OpenWire URL.
func Target(t testing.TB, cfg broker.Config) string {
	t.Helper()
	n := solo.Start(t, cfg)
	return "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, conn, n.Broker, openwire.Options{BrokerName: "new"}) // the client reports any error
	})
}
