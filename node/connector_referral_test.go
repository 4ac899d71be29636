package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/mqtt/wire"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/transport"
)

// TestDevicesAreToldOfTheNextMaster: a client of MQTT 5 is told where the node serves that takes over.
func TestMQTTReferral(t *testing.T) {
	ports, err := proc.Ports(6)
	if err != nil {
		t.Fatal(err)
	}
	var seats, mqttClients []string
	for i, p := range ports {
		if address := fmt.Sprintf("127.0.0.1:%d", p); i < 3 {
			seats = append(seats, address)
		} else {
			mqttClients = append(mqttClients, address)
		}
	}
	nodes, clients := map[string]*Node{}, map[string]*console.Client{}
	for i, seat := range seats {
		nodes[seat], clients[seat] = runFlags(t, World{}, map[string]string{"data": t.TempDir(), "mqtt": mqttClients[i], "stomp": "off", "bind": seat, "peers": strings.Join(seats, ","), "replicas": "3"})
	}
	for referred, limit := 0, time.Now().Add(3*time.Minute); referred < 2; {
		late := time.Now().After(limit)
		master := awaitRole(t, clients, console.Master)
		address := mqttClients[slices.Index(seats, master)]
		conn, r := dialMQTT5(t, address)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := nodes[master].replica.HandOver(ctx)
		cancel()
		if errors.Is(err, replica.ErrNobody) && !late {
			conn.Close()
			continue // the slaves are not ready
		}
		if err != nil {
			t.Fatal(err)
		}
		p, err := r.Read()
		d, ok := p.(*wire.Disconnect)
		if err != nil || !ok || d.Code != wire.UseAnotherServer {
			t.Fatalf("%+v, %v", p, err)
		}
		conn.Close()
		switch {
		case d.Properties == nil && !late: // a busy machine: the next master took more than a second
		case d.Properties == nil || d.Properties.ServerReference == address || !slices.Contains(mqttClients, d.Properties.ServerReference):
			t.Fatalf("a client of %s is sent away with %+v, the nodes are at %v", address, d.Properties, mqttClients)
		default:
			referred++
		}
	}
}

// device logs a client of MQTT 5 in.
func dialMQTT5(t *testing.T, address string) (net.Conn, *wire.Reader) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write((&wire.Connect{Version: wire.V5, ClientID: "device", Clean: true}).Append(nil, wire.V5)); err != nil {
		t.Fatal(err)
	}
	r := wire.NewReader(conn, 1<<20)
	r.SetVersion(wire.V5)
	if p, err := r.Read(); err != nil || p.Type() != wire.TypeConnack {
		t.Fatalf("%+v, %v", p, err)
	}
	return conn, r
}

// TestWhereClientsReach: a node names an address only where clients elsewhere mean the same by it.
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

// TestNextMaster: a node that goes waits for the next master until that says where it serves, but not for itself.
func TestNextMaster(t *testing.T) {
	const term = 4
	leader := replica.PeerStatus{Up: true, Role: replica.Leader, Term: term + 1, Reads: 1}
	serving, earlier, former := leader, leader, leader
	serving.Serving, earlier.Reads, former.Term = "there", 0, term
	for name, c := range map[string]struct {
		st    replica.Status
		where string
		known bool
	}{
		"nobody yet":                 {replica.Status{Role: replica.Follower, Term: term + 1}, "", false},
		"one that does not serve":    {replica.Status{Peers: []replica.PeerStatus{leader}}, "", false},
		"one that serves":            {replica.Status{Peers: []replica.PeerStatus{serving}}, "there", true},
		"one of an earlier version":  {replica.Status{Peers: []replica.PeerStatus{earlier}}, "", true},
		"one of before":              {replica.Status{Peers: []replica.PeerStatus{former}}, "", false},
		"this node, which goes":      {replica.Status{Role: replica.Leader, Term: term}, "", false},
		"this node, elected again":   {replica.Status{Role: replica.Leader, Term: term + 1}, "", true},
		"nobody, without the quorum": {replica.Status{Table: &seat.Table{Replicas: 3}}, "", true},
	} {
		if where, known := successorURLs(c.st, term); where != c.where || known != c.known {
			t.Errorf("%s: %q, %v", name, where, known)
		}
	}
}

// TestOnlyDevicesWait: clients of other protocols on a port of MQTT are let go as soon as the reign ends.
func TestOnlyMQTTClientsWaitForReferral(t *testing.T) {
	n := &Node{cfg: new(config.Config), log: slog.New(slog.DiscardHandler)}
	r := &master{n: n}
	r.demotion, r.startDemotion = context.WithCancel(t.Context())
	p, err := n.protocol(config.Connector{Scheme: "auto", Speaks: []string{"stomp", "mqtt"}}, r)
	if err != nil {
		t.Fatal(err)
	}
	c := &connector{master: r, server: transport.New(transport.Config{Bind: "127.0.0.1:0", Handler: p.handler})}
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
	r.startDemotion()
	_ = client.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := client.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the client stays: %v", err)
	}
}
