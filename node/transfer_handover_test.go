package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/mqtt/wire"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/stomp/frame"
	"github.com/quorate/quorate/store"
)

// A handoverCluster has three nodes with a STOMP and an MQTT port each.
type handoverCluster struct {
	t           *testing.T
	nodes       map[string]*Node
	clients     map[string]*console.Client
	stomp, mqtt map[string]string
}

func newHandoverCluster(t *testing.T, more map[string]string) *handoverCluster {
	ports, err := proc.Ports(9)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range ports {
		all = append(all, fmt.Sprintf("127.0.0.1:%d", p))
	}
	c := &handoverCluster{t, map[string]*Node{}, map[string]*console.Client{}, map[string]string{}, map[string]string{}}
	for i, name := range all[:3] {
		c.stomp[name], c.mqtt[name] = all[3+i], all[6+i]
		flags := map[string]string{
			"data": t.TempDir(), "stomp": c.stomp[name], "mqtt": c.mqtt[name], "bind": name, "peers": strings.Join(all[:3], ","), "replicas": "3",
		}
		maps.Copy(flags, more)
		c.nodes[name], c.clients[name] = runFlags(t, World{}, flags)
	}
	return c
}

// master waits until a master can hand over, and returns its name.
func (c *handoverCluster) master() (name string) {
	c.t.Helper()
	eventually(c.t, "a master can hand over", func() bool {
		name = awaitRole(c.t, c.clients, console.Master)
		r := c.nodes[name].replica
		return r.CanTransfer(0) == nil && checkHandoverSupport(r.Status().Peers) == nil
	})
	return name
}

// undisturbed runs a scenario until it passes. A busy machine causes occasional elections, which
// discard non-persistent messages as a crash does. Each attempt uses a queue of its own.
func (c *handoverCluster) undisturbed(elections uint64, scenario func(master, queue string) error) {
	c.t.Helper()
	for attempt, end := 0, time.Now().Add(pollTimeout); time.Now().Before(end); attempt++ {
		master := c.master()
		term := c.nodes[master].Status().Term
		queue := fmt.Sprintf("/queue/q%d.%d", elections, attempt)
		err := scenario(master, queue)
		if err == nil {
			return
		}
		if now := c.nodes[awaitRole(c.t, c.clients, console.Master)].Status().Term; now == term+elections && !errors.Is(err, errDisturbed) {
			c.t.Fatal(err)
		}
		c.t.Log(err)
		c.t.Log(c.expect(queue)) // consumes the remaining messages, which the next report would count
	}
	c.t.Fatal("no attempt has passed")
}

var errDisturbed = errors.New("the cluster was not ready")

// wasDisturbed reports whether a handover had no successor, or has lost the log to an election.
func wasDisturbed(h *console.Handover) bool {
	return h != nil && (strings.Contains(h.Reason, replica.ErrNobody.Error()) || strings.Contains(h.Reason, "could not be written to the log"))
}

// A stompLine is a STOMP connection that keeps its first error.
type stompLine struct {
	conn   net.Conn
	reader *frame.Reader
	err    error
}

func (c *handoverCluster) dial(node string) *stompLine {
	l := &stompLine{}
	if l.conn, l.err = net.Dial("tcp", c.stomp[node]); l.err == nil {
		c.t.Cleanup(func() { l.conn.Close() })
		l.err, l.reader = l.conn.SetDeadline(time.Now().Add(time.Minute)), frame.NewReader(l.conn)
		l.write("CONNECT\naccept-version:1.2\nhost:x\n\n")
		l.read()
	}
	return l
}

func (l *stompLine) write(text string, args ...any) {
	if l.err == nil {
		_, l.err = fmt.Fprintf(l.conn, text+"\x00", args...)
	}
}

// read returns the body of the next frame.
func (l *stompLine) read() string {
	if l.err != nil {
		return ""
	}
	f, err := l.reader.Read()
	if l.err = err; err != nil {
		return ""
	}
	return string(f.Body)
}

// send sends non-persistent messages and waits for their receipts.
func (l *stompLine) send(queue string, bodies ...string) error {
	for _, body := range bodies {
		l.write("SEND\ndestination:%s\nreceipt:r\n\n%s", queue, body)
		l.read()
	}
	if l.err != nil {
		return errors.Join(errDisturbed, l.err)
	}
	return nil
}

// expect checks that a queue has exactly the given messages.
func (c *handoverCluster) expect(queue string, want ...string) error {
	l := c.dial(awaitRole(c.t, c.clients, console.Master))
	if err := l.send(queue, "end"); err != nil {
		return err
	}
	l.write("SUBSCRIBE\nid:1\ndestination:%s\n\n", queue)
	var got []string
	for body := l.read(); l.err == nil && body != "end"; body = l.read() {
		got = append(got, body)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s has %.20q, want %.20q (%v)", queue, got, want, l.err)
	}
	return nil
}

func TestPlannedTransfer(t *testing.T) {
	t.Parallel()
	c := newHandoverCluster(t, map[string]string{"handover-limit": "100 kb"})
	large := strings.Repeat("x", 60<<10)

	// Messages beyond the limit are reported. MQTT 5 clients are referred.
	c.undisturbed(1, func(master, queue string) error {
		if err := c.dial(master).send(queue, "small", large, large); err != nil {
			return err
		}
		_, device, err := dialMQTT5(t, c.mqtt[master])
		if err != nil {
			return errors.Join(errDisturbed, err)
		}
		st, err := c.clients[master].Transfer(t.Context(), "")
		if err != nil {
			return errors.Join(errDisturbed, err)
		}
		if wasDisturbed(st.LastTransfer) {
			return fmt.Errorf("%w: %s", errDisturbed, st.LastTransfer.Reason)
		}
		if h := st.LastTransfer; h == nil || h.Messages != 2 || h.Discarded != 1 || !strings.Contains(h.Reason, "handoverLimit") {
			return fmt.Errorf("the report is %+v", h)
		}
		p, err := device.Read()
		if d, ok := p.(*wire.Disconnect); !ok || d.Code != wire.UseAnotherServer {
			return fmt.Errorf("the MQTT 5 client received %+v, %v", p, err)
		}
		return c.expect(queue, "small", large)
	})

	// If the transfer fails after the handover, the same node imports the messages again.
	c.undisturbed(0, func(master, queue string) error {
		l, n := c.dial(master), c.nodes[master]
		if err := l.send(queue, "kept"); err != nil {
			return err
		}
		request := transferRequest{done: make(chan error, 1)}
		n.transfers <- request
		l.read() // the end of the stream; the master waits briefly for this client to close
		for name, other := range c.nodes {
			if name != master {
				other.replica.SetUnfit("set by the test", ineligibleFor)
				defer other.replica.SetUnfit("", 0)
			}
		}
		for unfit := 0; unfit < 2 && len(request.done) == 0; wait(t.Context(), 5*time.Millisecond) {
			l.err = nil
			l.write("BEGIN\ntransaction:%d\n\n", time.Now().UnixNano()) // keeps the master waiting
			unfit = len(slices.DeleteFunc(n.replica.Status().Peers, func(p replica.PeerStatus) bool { return !p.Unfit }))
		}
		l.conn.Close()
		if err := <-request.done; err != nil && !errors.Is(err, replica.ErrNobody) {
			return errors.Join(errDisturbed, err)
		}
		return c.expect(queue, "kept")
	})

	// A stop passes the messages on, and reports that to the command.
	master := c.master()
	term := c.nodes[master].Status().Term
	sent := c.dial(master).send("/queue/stop", "one", "two")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	report := c.clients[master].WatchStop(ctx, time.Minute)
	led := leadsIn(c.nodes[master], term)
	c.nodes[master].Stop()
	h := report()
	delete(c.clients, master)
	err := c.expect("/queue/stop", "one", "two")
	if next := c.nodes[awaitRole(t, c.clients, console.Master)]; sent != nil || !led || next.Status().Term != term+1 || wasDisturbed(h) {
		t.Skip("an election has disturbed the stop")
	}
	if err != nil || h == nil || h.Messages < 2 {
		t.Errorf("the report is %+v: %v", h, err)
	}
}

func TestHandoverNeedsAllReachableNodes(t *testing.T) {
	peers := []replica.PeerStatus{{Seat: "new", Up: true, Reads: store.HandoverVersion}, {Seat: "old", Reads: store.PayloadVersion}}
	if err := checkHandoverSupport(peers); err != nil {
		t.Errorf("an unreachable node prevents the handover: %v", err)
	}
	peers[1].Up = true
	if err := checkHandoverSupport(peers); err == nil || !strings.Contains(err.Error(), "node old") {
		t.Errorf("with an earlier version: %v", err)
	}
}
