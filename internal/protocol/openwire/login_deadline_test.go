package openwire

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

type stagedConn struct {
	net.Conn
	negotiated, established atomic.Bool
}

func (c *stagedConn) Negotiated()  { c.negotiated.Store(true) }
func (c *stagedConn) Established() { c.established.Store(true) }

func TestLoginDeadlineEndsWithNegotiation(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, _ := serve(t, master.Config{}, Options{})
		var c stagedConn
		dial(t, n.Serve(func(ctx context.Context, conn net.Conn) {
			c.Conn = conn
			_ = Serve(ctx, &c, n.Clients(), Options{}) // the test ends the connection
		}), wire.Options{})
		if !c.negotiated.Load() || c.established.Load() {
			t.Errorf("before the login: negotiated %t, established %t", c.negotiated.Load(), c.established.Load())
		}
	})
}
