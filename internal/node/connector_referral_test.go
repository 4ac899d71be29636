package node

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/transport"
)

// On a leadership transfer, an MQTT 5 client receives the address of the new master.
func TestMQTTReferral(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[0].expectElections(2)
	for range 2 {
		device := dialMQTT5(all[0])
		if err := all[0].replica.HandOver(t.Context()); err != nil {
			t.Fatal(err)
		}
		all = byRole(all)
		expectReferral(t, device, all[0].sources.Flags["mqtt"])
	}
}

// expectReferral checks that an MQTT 5 client is referred to one of the addresses.
func expectReferral(t *testing.T, device *wire.Reader, addresses ...string) {
	t.Helper()
	p, err := device.Read()
	if d, ok := p.(*wire.Disconnect); !ok || d.Code != wire.UseAnotherServer || d.Properties == nil || !slices.Contains(addresses, d.Properties.ServerReference) {
		t.Errorf("the MQTT 5 client received %+v, %v, want a referral to one of %v", p, err, addresses)
	}
}

func dialTCP(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(pollTimeout))
	return conn
}

// dialMQTT5 connects an MQTT 5 client.
func dialMQTT5(n *testNode) *wire.Reader {
	return dialMQTT5As(n.t, n.sources.Flags["mqtt"], &wire.Connect{Version: wire.V5, ClientID: "device", Clean: true})
}

func dialMQTT5As(t *testing.T, address string, connect *wire.Connect) *wire.Reader {
	t.Helper()
	conn := dialTCP(t, address)
	if _, err := conn.Write(connect.Append(nil, wire.V5)); err != nil {
		t.Fatal(err)
	}
	r := wire.NewReader(conn, 1<<20)
	r.SetVersion(wire.V5)
	p, err := r.Read()
	if ack, ok := p.(*wire.Connack); !ok || ack.Code != wire.Accepted {
		t.Fatalf("the response to CONNECT is %+v, %v", p, err)
	}
	return r
}

// A node publishes an address only if the address is also valid for clients on other machines.
func TestClientAddress(t *testing.T) {
	for _, c := range []struct {
		bound, link string
		update      bool
		want        string
	}{
		{"10.0.0.1:1883", "10.0.0.1:61619", false, "10.0.0.1:1883"},
		{"127.0.0.1:1883", "127.0.0.1:61619", false, "127.0.0.1:1883"},
		{"127.0.0.1:1883", "10.0.0.1:61619", false, ""},
		{"[::]:1883", "10.0.0.1:61619", false, ""},
		{"[::]:1883", "10.0.0.1:61619", true, "node1:1883"},
	} {
		if got := clientAddress(config.Connector{UpdateClients: c.update}, c.bound, c.link, "node1"); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A demoted master waits until the next master publishes its URLs, unless the same node becomes
// master again.
func TestNextMaster(t *testing.T) {
	const term = 4
	leader := replica.PeerStatus{Up: true, Role: replica.Leader, Term: term + 1}
	serving, former := leader, leader
	serving.Serving, former.Term = "there", term
	for name, c := range map[string]struct {
		st    replica.Status
		where string
		known bool
	}{
		"no successor yet":         {replica.Status{Role: replica.Follower, Term: term + 1}, "", false},
		"successor is not serving": {replica.Status{Peers: []replica.PeerStatus{leader}}, "", false},
		"successor is serving":     {replica.Status{Peers: []replica.PeerStatus{serving}}, "there", true},
		"leader of the same term":  {replica.Status{Peers: []replica.PeerStatus{former}}, "", false},
		"this node, stepping down": {replica.Status{Role: replica.Leader, Term: term}, "", false},
		"this node, elected again": {replica.Status{Role: replica.Leader, Term: term + 1}, "", true},
		"no quorum":                {replica.Status{Table: &membership.Table{Replicas: 3}}, "", true},
	} {
		if where, known := successorURLs(c.st, term); where != c.where || known != c.known {
			t.Errorf("%s: %q, %v", name, where, known)
		}
	}
}

// On a port shared with MQTT, clients of other protocols are disconnected as soon as demotion
// starts.
func TestOnlyMQTTClientsWaitForReferral(t *testing.T) {
	n := &Node{cfg: new(config.Config), log: slog.New(slog.DiscardHandler)}
	set := n.newConnectorSet(nil, nil)
	p, err := n.protocol(config.Connector{Scheme: "auto", Speaks: []string{"stomp", "mqtt"}}, set)
	if err != nil {
		t.Fatal(err)
	}
	c := &connector{set: set, server: transport.New(transport.Config{Bind: "127.0.0.1:0", Handler: p.handler})}
	address, err := c.server.Listen()
	if err != nil {
		t.Fatal(err)
	}
	c.serve(t.Context())
	defer c.close()
	client, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Write([]byte("CONNECT\n")); err != nil {
		t.Fatal(err)
	}
	set.startClosing()
	_ = client.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := client.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the client is still connected: %v", err)
	}
}
