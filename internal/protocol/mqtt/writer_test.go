package mqtt

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// TestClientThatDoesNotRead checks that the server stops reading from a client that sends requests
// but reads no responses.
func TestClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, other := net.Pipe()
		defer other.Close()
		c := newConnection(t.Context(), own, nil, Options{}.withDefaults())
		c.bc = struct{ broker.FullConn }{} // pretend that the client has logged in
		var requests atomic.Int64
		c.Work.Go(func() {
			for c.route(&wire.Ping{Kind: wire.TypePingreq}) {
				if requests.Add(1) > 3*maxAnswers {
					return
				}
			}
		})
		synctest.Wait()
		if n := requests.Load(); n > 2*maxAnswers {
			t.Errorf("%d responses are queued for a client that does not read", n)
		}
		c.bc = nil
		c.end(nil)
		c.Work.Wait()
	})
}
