package mqtt

import (
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestReferral checks that MQTT 5 clients are redirected to the next master, even if the old master
// has lost its lease and has responses pending.
func TestReferral(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		clients, unleased := new(Clients), atomic.Bool{}
		_, address := serve(t, master.Config{}, Options{Clients: clients, Leased: func() bool { return !unleased.Load() }})
		old, _ := login(t, address, "old")
		idle, _ := login(t, address, "idle", mqtt5(0))
		pending, _ := login(t, address, "owed", mqtt5(0))
		unleased.Store(true)
		pending.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1})
		if !clients.Leave() {
			t.Error("Leave reports no MQTT 5 clients")
		}
		old.wantEnd()
		late := dial(t, address, wire.V5)
		late.send(&wire.Connect{Version: wire.V5, ClientID: "late", Clean: true})
		referred := make(chan struct{})
		go func() {
			defer close(referred)
			clients.Refer(Referral{To: "node2:1883"})
		}()
		for _, p := range []*peer{idle, pending} {
			d := want[*wire.Disconnect](p)
			if d.Code != wire.UseAnotherServer || d.Properties.ServerReference != "node2:1883" {
				t.Errorf("%+v, %+v", d, d.Properties)
			}
			p.Close()
		}
		if a := want[*wire.Connack](late); a.Code != wire.UseAnotherServer || a.Properties.ServerReference != "node2:1883" {
			t.Errorf("%+v, %+v", a, a.Properties)
		}
		late.Close()
		<-referred
		latest := dial(t, address, wire.V311)
		latest.send(&wire.Connect{Version: wire.V311, ClientID: "latest", Clean: true})
		latest.wantEnd()
	})
}
