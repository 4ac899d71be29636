package node

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
)

// A port that is open unless told otherwise, and taken by something else, keeps no node
// from serving.
func TestOptionalPortIsTaken(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	cfg, report := readFlags(t, map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "openwire": other.Addr().String()})
	cfg.Transports[1].Optional = true
	n, err := New(World{}, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- n.Run(context.Background()) }()
	awaitRole(t, map[string]*console.Client{"alone": console.NewClient(cfg.AdminSocket)}, console.Master)
	if c := n.Status().Connectors; len(c) != 2 || !c[0].Open || c[1].Open {
		t.Errorf("%+v", c)
	}
	n.Stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// TestPagesThatMayConnect: all may where a password is asked for, else those of the node's host.
func TestWebSocketOrigins(t *testing.T) {
	users, guests := access.NewUsers(), access.NewUsers()
	guests.AllowAnonymous("anonymous", "guests")
	for name, c := range map[string]struct {
		login access.Login
		all   bool
	}{
		"no logins":          {nil, false},
		"users":              {users, true},
		"users or anonymous": {guests, false},
		"a guest module":     {access.Modules{{Flag: access.Sufficient, Check: access.Guest{}}}, false},
	} {
		n := new(Node)
		if n.cfg = new(config.Config); c.login != nil {
			n.cfg.Access = &access.Guard{Login: c.login}
		}
		n.guard.Store(n.cfg.Access)
		if got := slices.Contains(n.websocketOptions(config.Connector{}).Origins, "*"); got != c.all {
			t.Errorf("%s: every page may connect: %v", name, got)
		}
	}
}

// TestServerOfSTOMP: stomp-php, for one, has no durable subscriptions unless the name begins so.
// The version ends at the first blank [STOMP 1.2 CONNECTED].
func TestSTOMPServerHeader(t *testing.T) {
	n := &Node{cfg: new(config.Config), version: "1.2"}
	if got := n.stompOptions(config.Connector{}).Server; got != "ActiveMQ/5.15.3 (Quorate/1.2)" {
		t.Errorf("server:%s", got)
	}
}
