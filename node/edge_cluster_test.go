package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// edgeTimeout limits each wait in the tests of edges. Only a failing test reaches it.
const edgeTimeout = 2 * time.Minute

const edgeFile = `<broker dataDirectory="%s">
  <plugins><simpleAuthenticationPlugin><users>
    <authenticationUser username="ann" password="secret" groups="users"/>
  </users></simpleAuthenticationPlugin></plugins>
  <transportConnectors><transportConnector name="auto" uri="auto://%s"/></transportConnectors>
</broker>`

// An edgeMember is a node of an in-process cluster. It has one client port for all protocols.
type edgeMember struct {
	*Node
	t       testing.TB
	name    string
	address string // of the client port
	sources config.Sources
	admin   *console.Client
	crash   func() // ends the node without a graceful stop

	mu    sync.Mutex
	lines []string
}

// startEdges runs one node for each value of the key clients, and waits until those that should
// accept clients do so. The flags apply to all nodes.
func startEdges(t testing.TB, flags map[string]string, clients ...string) []*edgeMember {
	t.Helper()
	ports, err := proc.Ports(2 * len(clients))
	if err != nil {
		t.Fatal(err)
	}
	var addresses []string
	for _, p := range ports {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", p))
	}
	var all []*edgeMember
	for i, mode := range clients {
		m, dir := &edgeMember{t: t, name: addresses[i], address: addresses[len(clients)+i]}, t.TempDir()
		m.sources = config.Sources{
			File: ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, edgeFile, dir, m.address)), Environ: []string{"QUORATE_SECURITY_TOKEN=test"},
			Flags: map[string]string{"peers": strings.Join(addresses[:len(clients)], ","), "bind": m.name, "console": "off", "clients": mode, "hold-clients": "1h", "drain-delay": "0"},
		}
		maps.Copy(m.sources.Flags, flags)
		if a, ok := t.(*attempt); ok {
			a.members = append(a.members, m)
		}
		m.start()
		all = append(all, m)
	}
	for _, m := range all {
		m.await("all members are up and in service", func(st console.Status) bool {
			return st.Ready && st.InService() && len(st.Members) == len(clients) && !slices.ContainsFunc(st.Members, func(o console.Member) bool {
				return !o.Up || o.Learning || clients[slices.Index(addresses, o.Seat)] == config.ClientsAll && o.Edge != console.EdgeAccepting
			})
		})
	}
	return all
}

// start runs the node until the end of the test.
func (m *edgeMember) start() {
	t := m.t
	t.Helper()
	cfg, report, err := config.Load(m.sources)
	if err != nil {
		t.Fatal(err)
	}
	n, err := New(World{}, cfg, report, slog.New(slog.NewTextHandler(m, nil)), "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	m.Node, m.admin = n, console.NewClient(cfg.AdminSocket)
	m.crash = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	})
	crash := m.crash
	t.Cleanup(func() {
		checkBalances(t, cfg)
		crash()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", m.name, m.logged())
		}
	})
}

// Write receives the node's log.
func (m *edgeMember) Write(line []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lines = append(m.lines, string(line))
	return len(line), nil
}

func (m *edgeMember) logged() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.lines, "")
}

// await polls the node's status until ok accepts it.
func (m *edgeMember) await(what string, ok func(console.Status) bool) console.Status {
	m.t.Helper()
	var st console.Status
	var err error
	if !poll(m.t, func() bool {
		st, err = m.admin.Status(m.t.Context())
		return err == nil && ok(st)
	}) {
		m.t.Fatalf("%s: timed out waiting until %s: %+v, %v", m.name, what, st, err)
	}
	return st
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

// byRole returns the master, followed by the slaves.
func byRole(all []*edgeMember) []*edgeMember {
	st := all[0].await("there is a master", func(st console.Status) bool { return st.Master != "" })
	i := slices.IndexFunc(all, func(m *edgeMember) bool { return m.name == st.Master })
	return slices.Concat(all[i:], all[:i])
}

// lead makes m the master.
func (m *edgeMember) lead(all []*edgeMember) {
	m.t.Helper()
	m.await("it is the master", func(st console.Status) bool {
		if master := byRole(all)[0]; master != m {
			_ = master.Transfer(m.t.Context(), m.name) // a failed transfer is repeated
		}
		return st.Role == console.Master && st.Ready
	})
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
		Login: "ann", Passcode: "secret", DialTimeout: edgeTimeout, HeartBeat: [2]time.Duration{-1, -1},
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
	ctx, cancel := context.WithTimeout(p.t.Context(), edgeTimeout)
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
		ctx, cancel := context.WithTimeout(p.t.Context(), edgeTimeout)
		defer cancel()
		for _, want := range bodies {
			var d *client.Delivery
			var err error
			poll(p.t, func() bool { // an election discards non-persistent messages, and poll then ends early
				step, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				d, err = sub.Receive(step)
				return err == nil || step.Err() == nil || ctx.Err() != nil
			})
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
	case <-time.After(edgeTimeout):
		p.t.Fatal("the client is still connected")
	}
}
