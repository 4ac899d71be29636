package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// A stompLine is a STOMP connection without heart-beats or reconnects.
type stompLine struct {
	t      *testing.T
	conn   net.Conn
	reader *frame.Reader
}

func dialSTOMP(n *testNode) *stompLine {
	n.t.Helper()
	conn := dialTCP(n.t, n.sources.Flags["stomp"])
	l := &stompLine{n.t, conn, frame.NewReader(conn)}
	l.write("CONNECT\naccept-version:1.2\nhost:x\n\n")
	l.read()
	return l
}

func (l *stompLine) write(text string, args ...any) {
	l.t.Helper()
	if _, err := fmt.Fprintf(l.conn, text+"\x00", args...); err != nil {
		l.t.Fatal(err)
	}
}

// read returns the body of the next frame.
func (l *stompLine) read() string {
	l.t.Helper()
	f, err := l.reader.Read()
	if err != nil || f.Command == frame.Error {
		l.t.Fatalf("received %+v, %v", f, err)
	}
	return string(f.Body)
}

// send sends non-persistent messages and waits for their receipts.
func (l *stompLine) send(queue string, bodies ...string) {
	l.t.Helper()
	for _, body := range bodies {
		l.write("SEND\ndestination:%s\npersistent:false\nreceipt:r\n\n%s", queue, body)
		l.read()
	}
}

// expectQueue checks that a queue of the master has exactly the given messages.
func expectQueue(all []*testNode, queue string, want ...string) {
	l := dialSTOMP(byRole(all)[0])
	l.t.Helper()
	l.send(queue, "end")
	l.write("SUBSCRIBE\nid:1\ndestination:%s\n\n", queue)
	var got []string
	for body := l.read(); body != "end"; body = l.read() {
		got = append(got, body)
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("%s has %.20q, want %.20q", queue, got, want)
	}
}

// Only a forced transfer discards the messages beyond the limit. It reports them, and refers MQTT 5 clients.
func TestPlannedTransfer(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, map[string]string{"handover-limit": "100 kb"})
	master, large := all[0], strings.Repeat("x", 60<<10)
	master.expectElections(1)
	dialSTOMP(master).send("/queue/a", "small", large, large)
	device := dialMQTT5(master)
	st, err := master.admin.Transfer(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), "--force") {
		t.Fatalf("the unforced transfer returned %v", err)
	}
	var preview api.Preview
	if err := master.admin.Ask(t.Context(), "POST", "/api/v1/preview/cluster/transfer?force=true", api.Target{}, &preview); err != nil || !preview.Permanent {
		t.Fatalf("the preview is %+v, %v", preview, err)
	}
	if err := master.admin.Ask(t.Context(), "POST", "/api/v1/cluster/transfer?force=true", api.Target{}, &st); err != nil {
		t.Fatal(err)
	}
	if h := st.LastTransfer; h == nil || h.Messages != 2 || h.Discarded != 1 || h.Unconfirmed != "" || !strings.Contains(h.Reason, "handoverLimit") {
		t.Errorf("the report is %+v", h)
	}
	expectReferral(t, device, byRole(all)[0].sources.Flags["mqtt"])
	expectQueue(all, "/queue/a", "small", large)
}

// The callers of the node's own transfers check the backlog, so this one is like a backlog that arises
// after the check.
func TestTransferKeepsALateBacklog(t *testing.T) {
	t.Parallel()
	all, body := runPeers(t, 3, World{}, map[string]string{"handover-limit": "100 kb"}), strings.Repeat("x", 120<<10)
	all[0].expectElections(1)
	dialSTOMP(all[0]).send("/queue/a", body)
	if err := all[0].transferTo(t.Context(), "", false); err != nil {
		t.Fatal(err)
	}
	expectQueue(all, "/queue/a", body)
}

// An overloaded master misses the time limits, like this request.
func TestLateTransferKeepsItsMessages(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[0].expectElections(1)
	dialSTOMP(all[0]).send("/queue/a", "kept")
	request := transferRequest{deadline: time.Now(), lossless: true, done: make(chan error, 1)}
	all[0].transfers <- request
	if err := <-request.done; err != nil {
		t.Fatal(err)
	}
	expectQueue(all[1:], "/queue/a", "kept")
}

func TestHugeLateBacklogFailsATransfer(t *testing.T) {
	t.Parallel()
	master := runPeers(t, 3, World{}, map[string]string{"handover-limit": "100 kb", "transaction-limit": "1 mb"})[0]
	master.expectElections(1)
	dialSTOMP(master).send("/queue/a", strings.Repeat("x", 34<<20)) // more than may also be in flight
	if err := master.transferTo(t.Context(), "", false); err == nil || !strings.Contains(err.Error(), "messages were discarded") {
		t.Errorf("the transfer returned %v", err)
	}
}

// If a transfer fails after the handover, the same node imports the messages again.
func TestTransferFailsAfterHandover(t *testing.T) {
	t.Parallel()
	var disk hangingDisk
	all := runPeers(t, 3, disk.world(), nil)
	master := all[0]
	master.expectElections(0)
	l := dialSTOMP(master)
	l.send("/queue/a", "kept")
	release := disk.hang(t) // the handover waits for the log
	request := transferRequest{done: make(chan error, 1)}
	master.transfers <- request
	if _, err := io.Copy(io.Discard, l.conn); err != nil { // the handover disconnects the client
		t.Fatal(err)
	}
	makeSlavesUnfit(all)
	release()
	if err := <-request.done; !errors.Is(err, replica.ErrNobody) {
		t.Fatalf("the transfer returned %v, want ErrNobody", err)
	}
	expectQueue(all, "/queue/a", "kept")
}

func TestDeposedMasterReportsNoTransfer(t *testing.T) {
	t.Parallel()
	var disk hangingDisk
	all := runPeers(t, 3, disk.world(), nil)
	master := all[0]
	l := dialSTOMP(master)
	l.send("/queue/a", "discarded")
	disk.hang(t) // the handover waits for the log
	request := transferRequest{lossless: true, done: make(chan error, 1)}
	master.transfers <- request
	if _, err := io.Copy(io.Discard, l.conn); err != nil { // the handover disconnects the client
		t.Fatal(err)
	}
	makeSlavesUnfit(all)
	if err := master.replica.Resign(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-request.done; err == nil || !strings.Contains(err.Error(), "lost its leadership during the transfer, and 1 messages were discarded") {
		t.Errorf("the transfer returned %v", err)
	}
}

// A stop passes the messages on, and reports that to the command.
func TestStopHandsOver(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[1].expectElections(1)
	dialSTOMP(all[0]).send("/queue/a", "one", "two")
	report := all[0].admin.WatchStop(t.Context(), pollTimeout)
	all[0].Stop()
	if h := report(); h == nil || h.Messages != 2 {
		t.Errorf("the report is %+v", h)
	}
	expectQueue(all[1:], "/queue/a", "one", "two")
}

// The successor denies the subscription, so it discards that backlog.
func TestReportCountsWhatTheSuccessorDiscards(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	master, next := all[0], all[1]
	master.expectElections(1)
	conn := dialTCP(t, all[2].address)
	l := &stompLine{t, conn, frame.NewReader(conn)}
	l.write("CONNECT\naccept-version:1.2\nhost:x\nlogin:ann\npasscode:secret\n\n")
	l.read()
	l.write("SUBSCRIBE\nid:1\ndestination:/topic/t\nack:client\nactivemq.prefetchSize:1\n\n")
	l.send("/queue/a", "kept")
	l.send("/topic/t", "1", "2")
	l.read() // two receipts and one message

	dir := filepath.Dir(next.sources.File)
	ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, strings.Replace(edgeFile, "ann", "bob", 1), dir, next.address))
	if _, err := next.ReloadConfig(); err != nil {
		t.Fatal(err)
	}
	err := master.Transfer(t.Context(), next.Status().Node)
	if h := master.lastTransfer.Load(); err == nil || h.Messages != 1 || h.Discarded != 2 {
		t.Errorf("the transfer returned %v, and reported %+v", err, h)
	}
}

func TestBacklogsOfAbsentEdgesAreLost(t *testing.T) {
	b := edgeBacklogs{byMember: map[string]int64{"resumed": 1, "refused": 20, "late": 300}, late: 300}
	if n := b.lost([]string{"resumed", "idle"}); n != 20 {
		t.Errorf("%d messages are lost, want 20", n)
	}
}

// A stopping node can be elected again, and then transfers a second time.
func TestStopReportsAllItsTransfers(t *testing.T) {
	n := &Node{log: slog.New(slog.DiscardHandler), stopAsked: make(chan struct{})}
	n.env.Now = time.Now
	n.recordTransfer(console.Handover{Discarded: 100, Reason: "before the stop"})
	n.beforeStop = n.lastTransfer.Load()
	close(n.stopAsked)
	n.recordTransfer(console.Handover{Messages: 9, Discarded: 2, Reason: "too many"})
	n.recordTransfer(console.Handover{Messages: 9})
	if h := n.lastTransfer.Load(); h.Messages != 9 || h.Discarded != 2 || h.Reason != "too many" {
		t.Errorf("the stop reported %+v", h)
	}
}
