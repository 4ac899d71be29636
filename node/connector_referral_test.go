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

// On a leadership transfer, an MQTT 5 client receives the address of the new master.
func TestMQTTReferral(t *testing.T) {
	ports, err := proc.Ports(6)
	if err != nil {
		t.Fatal(err)
	}
	var names, mqttAddrs []string
	for i, p := range ports {
		if address := fmt.Sprintf("127.0.0.1:%d", p); i < 3 {
			names = append(names, address)
		} else {
			mqttAddrs = append(mqttAddrs, address)
		}
	}
	nodes, clients := map[string]*Node{}, map[string]*console.Client{}
	for i, name := range names {
		nodes[name], clients[name] = runFlags(t, World{}, map[string]string{"data": t.TempDir(), "mqtt": mqttAddrs[i], "stomp": "off", "bind": name, "peers": strings.Join(names, ","), "replicas": "3"})
	}
	for referred, limit := 0, time.Now().Add(3*time.Minute); referred < 2; {
		late := time.Now().After(limit)
		master := awaitRole(t, clients, console.Master)
		address, term := mqttAddrs[slices.Index(names, master)], nodes[master].Status().Term
		conn, r, err := dialMQTT5(t, address)
		if err == nil {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if err = nodes[master].replica.HandOver(ctx); err != nil {
				conn.Close()
			}
			cancel()
		}
		if err != nil && !late && (errors.Is(err, replica.ErrNobody) || errors.Is(err, replica.ErrCatchingUp) || !leadsIn(nodes[master], term)) {
			continue // the slaves are not ready, or a busy machine has caused an election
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
		case d.Properties == nil || d.Properties.ServerReference == address || !slices.Contains(mqttAddrs, d.Properties.ServerReference):
			t.Fatalf("a client of %s was referred with %+v, want another of %v", address, d.Properties, mqttAddrs)
		default:
			referred++
		}
	}
}

// leadsIn reports whether n is the master in the given term.
func leadsIn(n *Node, term uint64) bool {
	st := n.Status()
	return st.Role == console.Master && st.Term == term
}

// dialMQTT5 connects an MQTT 5 client.
func dialMQTT5(t testing.TB, address string) (net.Conn, *wire.Reader, error) {
	return dialMQTT5As(t, address, &wire.Connect{Version: wire.V5, ClientID: "device", Clean: true})
}

func dialMQTT5As(t testing.TB, address string, connect *wire.Connect) (net.Conn, *wire.Reader, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, nil, err
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write(connect.Append(nil, wire.V5)); err != nil {
		return nil, nil, err
	}
	r := wire.NewReader(conn, 1<<20)
	r.SetVersion(wire.V5)
	p, err := r.Read()
	if ack, ok := p.(*wire.Connack); !ok || ack.Code != wire.Accepted {
		return nil, nil, fmt.Errorf("the response to CONNECT is %+v, %v", p, err)
	}
	return conn, r, nil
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
	leader := replica.PeerStatus{Up: true, Role: replica.Leader, Term: term + 1, Reads: 1}
	serving, earlier, former := leader, leader, leader
	serving.Serving, earlier.Reads, former.Term = "there", 0, term
	for name, c := range map[string]struct {
		st    replica.Status
		where string
		known bool
	}{
		"no successor yet":         {replica.Status{Role: replica.Follower, Term: term + 1}, "", false},
		"successor is not serving": {replica.Status{Peers: []replica.PeerStatus{leader}}, "", false},
		"successor is serving":     {replica.Status{Peers: []replica.PeerStatus{serving}}, "there", true},
		"successor is older":       {replica.Status{Peers: []replica.PeerStatus{earlier}}, "", true},
		"leader of the same term":  {replica.Status{Peers: []replica.PeerStatus{former}}, "", false},
		"this node, stepping down": {replica.Status{Role: replica.Leader, Term: term}, "", false},
		"this node, elected again": {replica.Status{Role: replica.Leader, Term: term + 1}, "", true},
		"no quorum":                {replica.Status{Table: &seat.Table{Replicas: 3}}, "", true},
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
