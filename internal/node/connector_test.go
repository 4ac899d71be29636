package node

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gobwas/ws"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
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

// A protocol that is off is also off on a ws:// connector.
func TestWebSocketOmitsProtocolsThatAreOff(t *testing.T) {
	for _, off := range []string{"stomp", "mqtt", "amqp"} {
		file := ca.File(t, t.TempDir(), "activemq.xml", []byte(`<broker><transportConnectors><transportConnector uri="ws://127.0.0.1:0"/></transportConnectors></broker>`))
		cfg, _, err := config.Load(config.Sources{File: file, Flags: map[string]string{off: "off"}})
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{cfg: cfg, log: slog.New(slog.DiscardHandler)}
		for _, requested := range []string{"", "v12.stomp", "stomp", "mqtt", "mqttv5", "amqp"} {
			synctest.Test(t, func(t *testing.T) {
				p, err := n.protocol(cfg.Transports[0], n.newConnectorSet(nil, nil))
				if err != nil {
					t.Fatal(err)
				}
				client, server := net.Pipe()
				defer client.Close()
				ended := make(chan struct{})
				go func() { defer close(ended); p.handler(t.Context(), server); server.Close() }()
				dialer := ws.Dialer{Protocols: strings.Fields(requested)}
				_, _, _ = dialer.Upgrade(client, &url.URL{Host: "localhost"}) // a refusal ends the handler
				go func() { _, _ = io.Copy(io.Discard, client) }()
				synctest.Wait()
				served := true
				select {
				case <-ended:
					served = false
				default:
				}
				if served == strings.Contains(cmp.Or(requested, "stomp"), off) {
					t.Errorf("with %s off, the subprotocol %q is served: %v", off, requested, served)
				}
				client.Close()
				<-ended
			})
		}
	}
}
