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

// A node still becomes master if another process holds the port of a default connector.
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
	(&testNode{t: t, admin: console.NewClient(cfg.AdminSocket)}).awaitReady()
	if c := n.Status().Connectors; len(c) != 2 || !c[0].Open || c[1].Open {
		t.Errorf("%+v", c)
	}
	n.Stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// All origins are allowed if a password is required. Otherwise only pages from the node's host are
// allowed.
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
			t.Errorf("%s: all origins allowed = %v", name, got)
		}
	}
}

// Some clients, such as stomp-php, support durable subscriptions only if the server header starts
// with "ActiveMQ". The version ends at the first space [STOMP 1.2 CONNECTED].
func TestSTOMPServerHeader(t *testing.T) {
	n := &Node{cfg: new(config.Config), version: "1.2"}
	if got := n.stompOptions(config.Connector{}, new(connectorSet)).Server; got != "ActiveMQ/5.15.3 (Quorate/1.2)" {
		t.Errorf("server:%s", got)
	}
}
