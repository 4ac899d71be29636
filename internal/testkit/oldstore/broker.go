package oldstore

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// Target starts a broker in this process and returns its OpenWire URL. Unless cfg has a clock, the
// broker's clock stands still, so the cron job of the recorded stores is not delivered on any date.
func Target(t testing.TB, cfg master.Config) string {
	t.Helper()
	if cfg.Now == nil {
		started := time.Now()
		cfg.Now = func() time.Time { return started }
	}
	n := solo.Start(t, cfg)
	return "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, conn, n.Broker, openwire.Options{BrokerName: "new"}) // the client reports any error
	})
}
