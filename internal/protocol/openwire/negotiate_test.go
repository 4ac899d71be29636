package openwire

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// TestInactivity checks that an idle client receives a KeepAliveInfo after each third of the agreed
// interval, and is disconnected after twice the interval.
func TestInactivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, remote := net.Pipe()
		ended := make(chan error, 1)
		go func() { ended <- Serve(t.Context(), ours, nil, Options{}) }()
		p := &peer{t: t, conn: remote, r: wire.NewReader(remote), e: wire.NewEncoder()}
		p.expect(wire.TypeWireFormatInfo)
		info, err := wire.Options{Version: 12, MaxInactivityDuration: 9000}.Info()
		if err != nil {
			t.Fatal(err)
		}
		p.write(info)
		began := time.Now()
		p.r.Use(wire.Options{Version: 12})
		p.expect(wire.TypeBrokerInfo)
		for n := range 5 {
			p.expect(wire.TypeKeepAliveInfo)
			if after := time.Since(began); after != time.Duration(n+1)*3*time.Second {
				t.Errorf("KeepAliveInfo %d came after %v", n+1, after)
			}
		}
		for _, err = p.read(); err == nil; _, err = p.read() { // a last KeepAliveInfo may coincide with the close
		}
		if after := time.Since(began); after != 18*time.Second {
			t.Errorf("the connection ended after %v", after)
		}
		if err := <-ended; !errors.Is(err, errInactive) {
			t.Errorf("Serve returned %v, want errInactive", err)
		}
	})
}
