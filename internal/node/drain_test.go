package node

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

// A drain that is requested on another node moves the leadership and the clients off the master.
// The clients of other nodes stay connected.
func TestDrainMaster(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	drained, other := all[0], all[1]
	other.expectElections(1)
	expect := other.dial("stomp").subscribe("/queue/a")
	leaving := []*plainClient{drained.dial("stomp"), drained.dial("tcp")}
	leaving[0].send("/queue/a", "before")
	device := dialMQTT5As(t, drained.address, &wire.Connect{Version: wire.V5, ClientID: "device", Clean: true, HasUser: true, User: "ann", HasPass: true, Password: []byte("secret")})

	if err := other.admin.Ask(t.Context(), http.MethodPost, "/api/v1/cluster/drain", api.Drain{Node: drained.name}, nil); err != nil {
		t.Fatal(err)
	}
	for _, c := range leaving {
		c.awaitLoss()
	}
	expectReferral(t, device, all[1].address, all[2].address)
	st := drained.awaitClosed(console.EdgeDrained)
	if st.Role == console.Master {
		t.Error("the drained node is still the master")
	}
	other.dial("tcp").send("/queue/a", "after")
	expect("before", "after")

	if err := other.admin.Ask(t.Context(), http.MethodDelete, "/api/v1/cluster/drain?node="+drained.name, nil, nil); err != nil {
		t.Fatal(err)
	}
	drained.awaitEdge(console.EdgeAccepting)
	drained.dial("stomp").send("/queue/a", "undone")
	expect("undone")
	other.await("the audit log has both requests", func(console.Status) bool {
		text, _ := os.ReadFile(other.cfg.Audit.File) // the file may not exist yet
		return bytes.Contains(text, []byte(`"drain"`)) && bytes.Contains(text, []byte(`"undo drain"`))
	})
}

// During drainDelay, a node is out of service but still serves its clients, and an undo keeps them.
// A node without clients does not wait. The last node that accepts clients cannot be drained.
func TestDrainWaitsForBalancers(t *testing.T) {
	t.Parallel()
	all := startEdges(t, map[string]string{"drain-delay": "1h"}, "all", "all", "all")
	busy := all[0]
	busy.expectElections(0)
	c := busy.dial("stomp")
	if err := busy.Drain(t.Context(), "", false); err != nil {
		t.Fatal(err)
	}
	if st := busy.Status(); st.InService() {
		t.Error("the node is still in service")
	}
	for _, m := range all[1:] {
		m.await("it knows of the drain", func(st console.Status) bool { return edgeOf(st, busy.name) == console.EdgeDraining })
	}
	if err := all[1].Drain(t.Context(), "", false); err != nil {
		t.Fatal(err)
	}
	all[2].await("the idle node is drained", func(st console.Status) bool { return edgeOf(st, all[1].name) == console.EdgeDrained })
	for member, want := range map[string]string{"": "no other node can accept its clients", "nobody:1": `unknown node "nobody:1"`} {
		if err := all[2].Drain(t.Context(), member, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("drain of %q: got %v, want %s", member, err, want)
		}
	}
	busy.dial("stomp").send("/queue/a", "during the delay")
	if err := busy.Drain(t.Context(), "", true); err != nil {
		t.Fatal(err)
	}
	busy.awaitEdge(console.EdgeAccepting)
	c.send("/queue/a", "after the undo")
}

func edgeOf(st console.Status, member string) console.EdgeState {
	for _, m := range st.Members {
		if m.MemberName == member {
			return m.Edge
		}
	}
	return ""
}

// A master that stops drains itself first, and the clients of the other nodes stay connected.
func TestStopDrains(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	all[1].expectElections(1)
	leaving, staying := all[0].dial("tcp"), all[1].dial("stomp")
	expect := staying.subscribe("/queue/a")
	leaving.send("/queue/a", "before")
	all[0].Stop()
	leaving.awaitLoss()
	select {
	case <-all[0].Done():
	case <-time.After(pollTimeout):
		t.Fatal("the node has not stopped")
	}
	if !strings.Contains(all[0].logged(), "Drained: this node has no clients") {
		t.Error("the node has stopped without a drain")
	}
	staying.send("/queue/a", "after")
	expect("before", "after")
}

// keepSending logs in, calls begin, and sends until the node closes the connection.
func keepSending(t *testing.T, address string, begin func()) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err = io.WriteString(conn, "CONNECT\nlogin:ann\npasscode:secret\n\n\x00"); err == nil {
		_, err = bufio.NewReader(conn).ReadString(0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for begin(); err == nil; {
		_, err = io.WriteString(conn, "SEND\ndestination:/topic/t\n\n\x00")
	}
}

func TestDrainReportsAClientThatKeepsSending(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	slave := all[1]
	keepSending(t, slave.address, func() {
		if err := slave.Drain(t.Context(), "", false); err != nil {
			t.Fatal(err)
		}
	})
	slave.awaitClosed(console.EdgeDrained)
	for _, asked := range all[1:] {
		var st console.Status
		err := asked.admin.Ask(t.Context(), http.MethodGet, "/api/v1/cluster?on="+slave.name, nil, &st)
		if notes := strings.Join(st.Notes, "\n"); err != nil || !strings.Contains(notes, "during the drain: clients that were still sending when they were disconnected: 1") {
			t.Errorf("through %s: the notes are %q: %v", asked.name, notes, err)
		}
	}
}

func TestStopOfASlaveReportsAClientThatKeepsSending(t *testing.T) {
	t.Parallel()
	slave := startEdges(t, nil, "all", "all", "all")[1]
	keepSending(t, slave.address, slave.Stop)
	<-slave.Done()
	if h := slave.lastTransfer.Load(); h == nil || h.Cut != 1 {
		t.Fatalf("the report is %+v, want one client that was still sending", h)
	}
}

func TestDrainFitsStopTimeout(t *testing.T) {
	for _, limit := range []time.Duration{0, time.Second, 30 * time.Second} {
		p := drainPlan{time.Hour, time.Hour, time.Hour, time.Hour}.within(limit)
		if total := p.delay + p.transfer + p.spread + 2*p.grace; total > limit*9/10 {
			t.Errorf("a drain takes %v of %v", total, limit)
		}
	}
}

func TestUndrainedSuccessor(t *testing.T) {
	peers := []replica.PeerStatus{{MemberName: "ahead", Up: true, Match: 9}, {MemberName: "behind", Up: true, Match: 8}, {MemberName: "down", Match: 9}}
	if got := undrainedSuccessor(peers); got != "" {
		t.Errorf("without a drain, the successor is %q", got)
	}
	peers[0].Edge.Draining = true
	if got := undrainedSuccessor(peers); got != "behind" {
		t.Errorf("the successor is %q", got)
	}
}

func FuzzDrainRequest(f *testing.F) {
	f.Add([]byte(`{"undo":true}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second drainRequest
		if readDrainMessage(bytes.NewReader(data), &first) != nil {
			return
		}
		again, err := json.Marshal(first)
		if err != nil || readDrainMessage(bytes.NewReader(again), &second) != nil || first != second {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}

// A drain is refused while there is a backlog. If the backlog arises later, the node stays master.
func TestDrainKeepsABacklog(t *testing.T) {
	t.Parallel()
	master := startEdges(t, map[string]string{"handover-limit": "100 kb"}, "all", "all", "all")[0]
	master.expectElections(0)
	conn := dialTCP(t, master.address)
	l := &stompLine{t, conn, frame.NewReader(conn)}
	l.write("CONNECT\naccept-version:1.2\nhost:x\nlogin:ann\npasscode:secret\n\n")
	l.read()
	l.send("/queue/a", strings.Repeat("x", 120<<10))
	if err := master.Drain(t.Context(), "", false); err == nil || !strings.Contains(err.Error(), "would discard") {
		t.Errorf("the drain returned %v", err)
	}
	d := drainer{edgeRole: master.edge.Load(), plan: drainPlan{transfer: time.Hour}}
	if d.transferLeadership(t.Context()); master.lastTransfer.Load() != nil {
		t.Error("the drain has transferred leadership")
	}
}

func TestConcurrentDrainsLeaveANode(t *testing.T) {
	t.Parallel()
	all := startEdges(t, map[string]string{"drain-delay": "1h"}, "all", "all", "all")
	for _, m := range all {
		m.expectElections(0)
		m.dial("stomp") // a node with a client waits for the delay
		m.await("all nodes accept clients", func(st console.Status) bool {
			return !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Edge != console.EdgeAccepting })
		})
	}
	var requests sync.WaitGroup
	refusals := make([]error, len(all))
	for i, m := range all {
		requests.Go(func() { refusals[i] = m.Drain(t.Context(), "", false) })
	}
	requests.Wait()
	if errors.Join(refusals...) == nil {
		t.Error("all nodes are being drained")
	}
	for i, m := range all {
		if draining := m.edge.Load().isDraining(); draining != (refusals[i] == nil) {
			t.Errorf("%s is being drained: %v, and its answer was %v", m.name, draining, refusals[i])
		}
		if err := m.Drain(t.Context(), "", true); err != nil {
			t.Error(err)
		}
	}
}

// A backlog that ends with its connection prevents a drain, and a stop reports its loss.
func TestBacklogOfDrainedClients(t *testing.T) {
	t.Parallel()
	for i, role := range []string{"master", "slave"} {
		t.Run(role, func(t *testing.T) {
			all := startEdges(t, nil, "all", "all", "all")
			all[2].expectElections(uint64(1 - i))
			m := all[i]
			m.await("all nodes accept clients", func(st console.Status) bool {
				return !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Edge != console.EdgeAccepting })
			})
			conn := dialTCP(t, m.address)
			l := &stompLine{t, conn, frame.NewReader(conn)}
			l.write("CONNECT\naccept-version:1.2\nhost:x\nlogin:ann\npasscode:secret\n\n")
			l.read()
			for _, to := range []string{"/topic/t", "/temp-queue/r"} {
				l.write("SUBSCRIBE\nid:%s\ndestination:%[1]s\nack:client\nactivemq.prefetchSize:1\n\n", to)
				for range 3 {
					l.write("SEND\ndestination:%s\npersistent:true\nreceipt:r\n\n", to)
					l.read()
				}
				l.read() // three receipts and one message
			}
			if err := m.Drain(t.Context(), "", false); err == nil || !strings.Contains(err.Error(), "would discard 6 messages") {
				t.Errorf("the drain returned %v", err)
			}
			expired, cancel := context.WithCancel(t.Context())
			if cancel(); m.edge.Load().checkBacklog(expired) == nil {
				t.Error("an unanswered check allows the drain")
			}
			m.Stop()
			<-m.Done()
			if h := m.lastTransfer.Load(); h == nil || h.Discarded != 6 {
				t.Errorf("the stop reported %+v", h)
			}
		})
	}
}

// Every node shows the loss of a drain. Neither the next drain nor a stop reports it again.
func TestDrainPublishesItsLoss(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	m, other := all[1], all[2]
	other.expectElections(0)
	for _, unacknowledged := range []uint64{3, 0, 2} {
		if err := m.Drain(t.Context(), "", true); err != nil {
			t.Fatal(err)
		}
		for _, n := range all {
			n.await("all nodes accept clients", func(st console.Status) bool {
				return !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Edge != console.EdgeAccepting })
			})
		}
		conn := dialTCP(t, m.address)
		l := &stompLine{t, conn, frame.NewReader(conn)}
		l.write("CONNECT\naccept-version:1.2\nhost:x\nlogin:ann\npasscode:secret\n\n")
		l.read()
		l.write("SUBSCRIBE\nid:1\ndestination:/topic/t\nack:client\n\n")
		for range unacknowledged {
			l.write("SEND\ndestination:/topic/t\n\n")
			l.read()
		}
		if err := other.Drain(t.Context(), m.name, false); (err != nil) != (unacknowledged > 0) {
			t.Fatalf("with %d unacknowledged messages, the drain returned %v", unacknowledged, err)
		}
		m.edge.Load().setDraining(true) // as if the messages had arrived after the check
		for _, n := range all {
			st := n.await("the node is drained", func(st console.Status) bool { return edgeOf(st, m.name) == console.EdgeDrained })
			if !slices.ContainsFunc(st.Members, func(o console.Member) bool { return o.MemberName == m.name && o.DrainDiscarded == unacknowledged }) {
				t.Errorf("%s shows %+v, want %d discarded messages", n.name, st.Members, unacknowledged)
			}
		}
	}
	m.Stop()
	<-m.Done()
	if h := m.lastTransfer.Load(); h != nil && h.Discarded > 0 {
		t.Errorf("the stop reported %+v", h)
	}
}
