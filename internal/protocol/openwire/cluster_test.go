package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// Manageable clients receive the node addresses after the login and after each change.
func TestClusterAddresses(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		nodes := new(Cluster)
		nodes.Set([]string{"tcp://a:1", "tcp://b:1"})
		_, address := serve(t, master.Config{}, Options{Cluster: nodes, URL: "tcp://a:1"})
		p := dial(t, address, wire.Options{})
		p.write(&wire.ConnectionInfo{CommandID: 1, ResponseRequired: true, ConnectionID: &wire.ConnectionID{Value: "c"}, Manageable: true})
		if got := p.expect(wire.TypeConnectionControl).(*wire.ConnectionControl); got.ConnectedBrokers != "tcp://a:1,tcp://b:1" || got.FaultTolerant || got.RebalanceConnection {
			t.Errorf("%+v", got)
		}
		p.expect(wire.TypeResponse)
		other := login(t, address, "other") // not manageable
		nodes.Set([]string{"tcp://a:1", "tcp://b:1"})
		nodes.Set([]string{"tcp://a:1", "tcp://c:1"})
		if got := p.expect(wire.TypeConnectionControl).(*wire.ConnectionControl); got.ConnectedBrokers != "tcp://a:1,tcp://c:1" {
			t.Errorf("%+v", got)
		}
		other.mustSucceed(&wire.SessionInfo{SessionID: &wire.SessionID{ConnectionID: "other", Value: 1}})
		if len(other.queued) > 0 {
			t.Errorf("a client that is not manageable received %+v", other.queued)
		}
	})
}
