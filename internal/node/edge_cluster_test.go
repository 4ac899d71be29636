package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/ca"
)

const edgeFile = `<broker dataDirectory="%s">
  <plugins><simpleAuthenticationPlugin><users>
    <authenticationUser username="ann" password="secret" groups="users"/>
  </users></simpleAuthenticationPlugin></plugins>
  <transportConnectors><transportConnector name="auto" uri="auto://%s"/></transportConnectors>
</broker>`

// An edgeMember is a node of an in-process cluster. It has one client port for all protocols.
type edgeMember struct {
	*testNode
	address string // of the client port
}

// startEdges runs one node for each value of the key clients, and waits until those that should
// accept clients do so. The flags apply to all nodes. It returns the master, followed by the slaves.
func startEdges(t *testing.T, flags map[string]string, clients ...string) []*edgeMember {
	t.Helper()
	return startEdgesIn(t, World{}, flags, clients...)
}

// startEdgesIn is startEdges with the given World.
func startEdgesIn(t *testing.T, world World, flags map[string]string, clients ...string) []*edgeMember {
	t.Helper()
	addresses := freeAddresses(t, len(clients))
	var all []*edgeMember
	for i, port := range freeAddresses(t, len(clients)) {
		dir := t.TempDir()
		sources := config.Sources{
			File: ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, edgeFile, dir, port)), Environ: []string{"QUORATE_SECURITY_TOKEN=test"},
			Flags: map[string]string{
				"peers": strings.Join(addresses, ","), "bind": addresses[i], "console": "off", "clients": clients[i],
				"hold-clients": "1h", "drain-delay": "0", "stop-timeout": "10m",
			},
		}
		maps.Copy(sources.Flags, flags)
		all = append(all, &edgeMember{runNode(t, world, sources), port})
	}
	all = byRole(all)
	for _, m := range all {
		m.await("all members are up and in service", func(st console.Status) bool {
			return st.Ready && st.InService() && len(st.Members) == len(clients) && !slices.ContainsFunc(st.Members, func(o console.Member) bool {
				return !o.Up || o.Learning || clients[slices.Index(addresses, o.MemberName)] == config.ClientsAll && o.Edge != console.EdgeAccepting
			})
		})
	}
	return all
}

// awaitClosed waits until the edge has the given state, is out of service and refuses connections.
// The status changes before the ports close.
func (m *edgeMember) awaitClosed(want console.EdgeState) console.Status {
	m.t.Helper()
	return m.await("the edge is "+string(want)+" and its port is closed", func(st console.Status) bool {
		return st.Edge == want && !st.InService() && !m.acceptsTCP()
	})
}

func (m *edgeMember) awaitEdge(want console.EdgeState) console.Status {
	m.t.Helper()
	return m.await("the edge is "+string(want), func(st console.Status) bool { return st.Edge == want })
}

func (m *edgeMember) acceptsTCP() bool {
	c, err := net.Dial("tcp", m.address)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// A plainClient is a client without reconnect logic.
type plainClient struct {
	*client.Client
	t    testing.TB
	lost chan struct{} // closed when the connection has ended
}

// dial connects a client with the scheme stomp or tcp.
func (m *edgeMember) dial(scheme string) *plainClient {
	m.t.Helper()
	p := &plainClient{t: m.t, lost: make(chan struct{})}
	lose := sync.OnceFunc(func() { close(p.lost) })
	var err error
	p.Client, err = client.Dial(m.t.Context(), scheme+"://"+m.address, client.Options{
		Login: "ann", Passcode: "secret", DialTimeout: pollTimeout, HeartBeat: [2]time.Duration{-1, -1},
		Changed: func(e client.Event) {
			if e.Err != nil {
				lose()
			}
		},
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { p.Close() })
	return p
}

func (p *plainClient) send(destination, body string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), pollTimeout)
	defer cancel()
	if err := p.Send(ctx, &client.Message{Destination: destination, Body: []byte(body), Persistent: true}); err != nil {
		p.t.Fatalf("send %s: %v", body, err)
	}
}

// subscribe returns a function that receives and acknowledges the expected messages.
func (p *plainClient) subscribe(destination string) (expect func(bodies ...string)) {
	p.t.Helper()
	sub, err := p.Subscribe(p.t.Context(), client.Spec{Destination: destination})
	if err != nil {
		p.t.Fatal(err)
	}
	return func(bodies ...string) {
		p.t.Helper()
		ctx, cancel := context.WithTimeout(p.t.Context(), pollTimeout)
		defer cancel()
		for _, want := range bodies {
			d, err := sub.Receive(ctx)
			if err != nil || string(d.Body) != want {
				p.t.Fatalf("received %v, %v, want %s", d, err, want)
			}
			if err := d.Ack(ctx); err != nil {
				p.t.Fatalf("acknowledge %s: %v", want, err)
			}
		}
	}
}

func (p *plainClient) awaitLoss() {
	p.t.Helper()
	select {
	case <-p.lost:
	case <-time.After(pollTimeout):
		p.t.Fatal("the client is still connected")
	}
}
