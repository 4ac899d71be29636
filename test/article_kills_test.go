package test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/balances"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// articleBridge is the only addition to the article's activemq.xml.
const articleBridge = `<networkConnectors>
      <networkConnector name="activemq" duplex="true" uri="static:(tcp://%s)"/>
    </networkConnectors>
    <persistenceAdapter>`

// smallJVM lets several JVMs share a small machine with the cluster.
var smallJVM = append([]string{"-Xmx512m"}, quickJVM...)

// TestArticleAccounting runs the article's cluster from the article's files, with a bridge to a real
// ActiveMQ and Java clients on both sides. It kills the master QUORATE_ARTICLE times. The clients'
// records must then account for every confirmed message.
func TestArticleAccounting(t *testing.T) {
	kills, err := strconv.Atoi(os.Getenv("QUORATE_ARTICLE"))
	if err != nil {
		t.Skip("make suite NAME=article runs this")
	}
	ctx := timeout(t, time.Duration(5+kills)*time.Minute)
	classes := activemq(t)
	network := hosts.New(t, 3)
	zk := zookeeper.New(t, zookeeper.Options{Hosts: network.Hosts, Config: articleZoo})
	remote := startRemoteBroker(ctx, t, classes, network.Bridge)
	var nodes []*installation
	var urls []string
	for _, host := range network.Hosts {
		xml := strings.Replace(fmt.Sprintf(articleStore, zk.Connect(), host.IP), "<persistenceAdapter>", fmt.Sprintf(articleBridge, remote), 1)
		n := install(ctx, t, host, xml)
		n.task("start", "--wait", "0s")
		nodes, urls = append(nodes, n), append(urls, "tcp://"+n.openWire())
	}

	clients := exec.CommandContext(ctx, "java", slices.Concat(smallJVM, []string{"-cp", classes, "Accounting",
		"failover:(" + strings.Join(urls, ",") + ")?maxReconnectDelay=500", "tcp://" + remote})...)
	clients.Stderr = os.Stderr
	in, out := startPiped(t, clients)
	records, read := &articleRecords{flows: map[string]*articleFlow{}}, make(chan error, 1)
	go func() { read <- records.read(out) }()

	var elections []time.Duration
	for range kills {
		records.awaitTraffic(ctx, t)
		elections = append(elections, killMaster(ctx, t, nodes))
	}
	records.awaitTraffic(ctx, t)
	in.Close()
	if err := <-read; err != nil {
		t.Fatal(err)
	}
	if err := clients.Wait(); err != nil {
		t.Fatalf("the clients: %v", err)
	}
	records.check(t)
	if err := balances.Check(ctx, filepath.Join(acceptingNode(ctx, t, nodes).home, "data/quorate.sock")); err != nil {
		t.Error(err) // checked here, because the cleanup may stop two slaves before it reaches the master
	}
	for _, n := range nodes {
		for line := range strings.Lines(n.log()) {
			if strings.Contains(line, "| ERROR |") || strings.Contains(line, "The message balance is wrong") {
				t.Errorf("%s: %s", n.host.IP, line)
			}
		}
	}
	if slices.Sort(elections); kills > 0 {
		t.Logf("%d kills; the next master accepted clients after %v (median), %v (longest)", kills, elections[kills/2], elections[kills-1])
	}
}

// startRemoteBroker starts a real ActiveMQ on an IP address and returns its host and port.
func startRemoteBroker(ctx context.Context, t *testing.T, classes, ip string) string {
	t.Helper()
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(ports[0])
	broker := &proc.Node{Name: "activemq", Dir: t.TempDir(), Binary: "java"}
	broker.Args = slices.Concat(smallJVM, []string{"-Dneighbour.noSync=true", "-cp", classes, "Neighbour", port, filepath.Join(broker.Dir, "kahadb"), ip})
	proc.Cleanup(t, []*proc.Node{broker})
	if err := broker.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := broker.Log.Wait(ctx, 0, "started"); err != nil {
		t.Fatalf("ActiveMQ: %v", err)
	}
	return net.JoinHostPort(ip, port)
}

func (n *installation) openWire() string { return net.JoinHostPort(n.host.IP, "61616") }

func (n *installation) pid() int {
	n.Helper()
	raw, err := os.ReadFile(filepath.Join(n.home, "data/activemq.pid"))
	if err != nil {
		n.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil || pid <= 1 {
		n.Fatalf("%s: the pid file holds %q", n.host.IP, raw)
	}
	return pid
}

// killMaster kills the master with SIGKILL, and restarts it as a slave when another node has
// taken over. It returns the time until the other node accepted clients.
func killMaster(ctx context.Context, t *testing.T, nodes []*installation) time.Duration {
	t.Helper()
	master := acceptingNode(ctx, t, nodes)
	if err := syscall.Kill(master.pid(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	acceptingNode(ctx, t, slices.DeleteFunc(slices.Clone(nodes), func(n *installation) bool { return n == master }))
	election := time.Since(killed).Round(time.Millisecond)

	from := len(master.log())
	master.task("start", "--wait", "0s")
	master.waitForLog(from, "Attached | leveldb.replicated.SlaveLevelDBStore")
	return election
}

// acceptingNode waits until one of the nodes accepts clients.
func acceptingNode(ctx context.Context, t *testing.T, nodes []*installation) (found *installation) {
	t.Helper()
	accepted := pollUntil(ctx, func() bool {
		for _, n := range nodes {
			if conn, err := net.DialTimeout("tcp", n.openWire(), time.Second); err == nil {
				conn.Close()
				found = n
			}
		}
		return found != nil
	})
	if !accepted {
		t.Fatal("no node accepts clients")
	}
	return found
}

// awaitTraffic waits until each producer, and each reader that consumes during the run, has handled
// 100 more messages.
func (r *articleRecords) awaitTraffic(ctx context.Context, t *testing.T) {
	t.Helper()
	before := r.progress()
	var slow []string
	moved := pollUntil(ctx, func() bool {
		now := r.progress()
		slow = nil
		for name, count := range now {
			if count < before[name]+100 {
				slow = append(slow, name)
			}
		}
		return len(now) > 0 && len(slow) == 0
	})
	if !moved {
		t.Fatalf("no progress in %v: the counts were %v, and are %v", slow, before, r.progress())
	}
}
