package openwire

import (
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestInactivity checks the broker's offer, that an idle client receives a KeepAliveInfo after each
// third of the agreed interval, and when the broker disconnects a silent client.
func TestInactivity(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		broker                       Options
		client                       time.Duration
		offer, delay, agreed, closed time.Duration
	}{
		"defaults":             {client: 30 * s, offer: 2 * s, delay: 2 * s, agreed: 2 * s, closed: 60 * s},
		"a standalone node":    {broker: Options{Standalone: true}, client: 30 * s, offer: 30 * s, delay: 10 * s, agreed: 30 * s, closed: 60 * s},
		"a patient client":     {client: time.Hour, offer: 2 * s, delay: 2 * s, agreed: 2 * s, closed: 60 * s},
		"an impatient client":  {client: 9 * s, offer: 2 * s, delay: 2 * s, agreed: 2 * s, closed: 18 * s},
		"a client below offer": {client: 1500 * time.Millisecond, offer: 2 * s, delay: 2 * s, agreed: 1500 * time.Millisecond, closed: 3 * s},
		"a long setting":       {broker: Options{Inactivity: 30 * s}, client: 9 * s, offer: 30 * s, delay: 10 * s, agreed: 9 * s, closed: 18 * s},
		"a short setting":      {broker: Options{Inactivity: 3 * s}, client: 30 * s, offer: 3 * s, delay: 3 * s, agreed: 3 * s, closed: 6 * s},
		"an initial delay":     {broker: Options{InitialDelay: 7 * s}, client: 30 * s, offer: 2 * s, delay: 7 * s, agreed: 2 * s, closed: 60 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, remote := net.Pipe()
				ended := make(chan error, 1)
				go func() { ended <- Serve(t.Context(), ours, nil, c.broker) }()
				p := &peer{t: t, conn: remote, r: wire.NewReader(remote), e: wire.NewEncoder()}
				offer, err := p.expect(wire.TypeWireFormatInfo).(*wire.WireFormatInfo).Options()
				if err != nil || offer.MaxInactivityDuration != c.offer.Milliseconds() || offer.MaxInactivityDurationInitialDelay != c.delay.Milliseconds() {
					t.Errorf("the offer is %+v, %v; want %v after %v", offer, err, c.offer, c.delay)
				}
				info, err := wire.Options{Version: 12, MaxInactivityDuration: c.client.Milliseconds()}.Info()
				if err != nil {
					t.Fatal(err)
				}
				p.write(info)
				began := time.Now()
				p.r.Use(wire.Options{Version: 12})
				p.expect(wire.TypeBrokerInfo)
				for n := range 5 {
					p.expect(wire.TypeKeepAliveInfo)
					if after := time.Since(began); after != time.Duration(n+1)*(c.agreed/3) {
						t.Errorf("KeepAliveInfo %d came after %v", n+1, after)
					}
				}
				for _, err = p.read(); err == nil; _, err = p.read() { // further KeepAliveInfo commands
				}
				if after := time.Since(began); after != c.closed {
					t.Errorf("the connection ended after %v, want %v", after, c.closed)
				}
				if err := <-ended; !errors.Is(err, errInactive) {
					t.Errorf("Serve returned %v, want errInactive", err)
				}
			})
		})
	}
}

// TestKeepAlivesWhileSendWaits checks that a client whose send waits for a disk or for the lease does
// not take the broker for dead.
func TestKeepAlivesWhileSendWaits(t *testing.T) {
	for _, cause := range []string{"disk", "lease"} {
		solo.Run(t, cause, func(t *testing.T) {
			var expired atomic.Bool
			n, address := serve(t, master.Config{}, Options{Leased: func() bool { return !expired.Load() }})
			o := javaOptions
			o.MaxInactivityDuration = wire.DefaultInactivity.Milliseconds()
			p := loginWith(t, address, "c", o)
			n.Hold(cause == "disk", false)
			expired.Store(cause == "lease")
			m := p.message("q", "waiting")
			p.command++
			m.Head = wire.Head{CommandID: p.command, ResponseRequired: true}
			p.write(m)
			for range 4 {
				before := time.Now()
				p.expect(wire.TypeKeepAliveInfo)
				if silence := time.Since(before); silence >= promptInactivity {
					t.Errorf("the broker was silent for %v", silence)
				}
			}
			n.Hold(false, false)
			expired.Store(false)
			p.expect(wire.TypeResponse)
		})
	}
}
