package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"syscall"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/transport"
)

// On demotion, a login that is waiting for an LDAP server does not delay the disconnection of
// clients on other connectors.
func TestConnectorsCloseConcurrently(t *testing.T) {
	r := &masterRole{n: &Node{cfg: new(config.Config), log: slog.New(slog.DiscardHandler)}, broker: master.New(master.Config{})}
	r.connectors = r.n.newConnectorSet(r.broker, nil)
	began, cut := make(chan struct{}), make(chan struct{})
	for _, handler := range []transport.Handler{
		func(context.Context, net.Conn) {
			began <- struct{}{}
			<-cut
		},
		func(_ context.Context, c net.Conn) {
			began <- struct{}{}
			_, _ = c.Read(make([]byte, 1))
			close(cut)
		},
	} {
		c := &connector{set: r.connectors, server: transport.New(transport.Config{Bind: "127.0.0.1:0", Handler: handler})}
		address, err := c.server.Listen()
		if err != nil {
			t.Fatal(err)
		}
		c.serve(t.Context())
		client, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		<-began
		r.connectors.all = append(r.connectors.all, c)
	}
	r.stop(nil) // waits for both handlers
}

// The .NET client parses the broker ID, and transaction managers compare it.
func TestBrokerID(t *testing.T) {
	t.Parallel()
	nodes := map[string]int{}
	for _, n := range append(runPeers(t, 3, World{}, nil), runPeers(t, 1, World{}, nil)...) {
		n.awaitReady()
		nodes[n.brokerID()]++
	}
	for id, count := range nodes {
		if !regexp.MustCompile(`^ID:[\w-]+-\d{1,5}-\d{13}-0:1$`).MatchString(id) || len(nodes) != 2 || count == 2 {
			t.Errorf("the nodes of two clusters have the IDs %v", nodes)
		}
	}
}

// A leader whose broker cannot start must step down. If it took the error for a loss of leadership,
// the cluster would stay without a master.
func TestPromotionError(t *testing.T) {
	for cause, lost := range map[error]bool{broker.ErrUnknown: true, broker.ErrNotMaster: true, syscall.EIO: false, context.DeadlineExceeded: false, context.Canceled: false} {
		err := promotionError("start the broker", fmt.Errorf("load the queues: %w", cause))
		if errors.Is(err, errLeadershipLost) != lost || !errors.Is(err, cause) {
			t.Errorf("%v: got %v, want the cause, with a loss of leadership: %v", cause, err, lost)
		}
	}
}
