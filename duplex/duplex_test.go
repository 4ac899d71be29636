package duplex

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestPanicOfAHandlerClosesTheBrokersSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		func() { // like transport.Server
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer func() { _ = recover() }()
			defer c.EndWith(ctx)()
			panic("a fault of the protocol")
		}()
		if synctest.Wait(); c.hungUp.Load() == 0 {
			t.Error("the broker still holds the connection")
		}
	})
}
