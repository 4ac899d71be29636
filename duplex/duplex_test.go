package duplex

import (
	"context"
	"strings"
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

func TestPanicOfAnEncoderClosesOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.Push("panic")
		<-c.Over
		if synctest.Wait(); c.hungUp.Load() == 0 || !strings.Contains(c.Cause().Error(), "a fault of the encoder") {
			t.Errorf("the broker's side was closed %d times, with the cause %v", c.hungUp.Load(), c.Cause())
		}
	})
}
