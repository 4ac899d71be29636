package node

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
)

func TestSlaveShowsTheMastersPorts(t *testing.T) {
	listening := func(address string) *Node {
		cfg, _, err := config.Load(config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": address, "openwire": "off"}})
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{cfg: cfg}
		n.fingerprint.update(map[string]string{"part": "1"})
		return n
	}
	master, slave := listening("0.0.0.0:1001"), listening("0.0.0.0:1002")
	for settings, want := range map[string][]string{master.reportedSettings(): {"stomp://[::1]:1001"}, "part=1": nil} {
		st := replica.Status{Leader: 1, Peers: []replica.PeerStatus{{ID: 1, Up: true, Settings: settings, Address: "[::1]:61619"}}}
		if got := slave.clientsConnectTo(&st, false); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", settings, got, want)
		}
		if st.Peers[0].Edge.Draining = true; slave.clientsConnectTo(&st, false) != nil {
			t.Errorf("%q: the ports of a drained master are listed", settings)
		}
		if parts := differingParts(slave.fingerprint.String(), settings); parts != nil {
			t.Errorf("%q: %v differ", settings, parts)
		}
	}
}
