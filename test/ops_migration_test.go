package test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	clients "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A migration is a real ActiveMQ and a cluster between which messages are migrated.
type migration struct {
	t       *testing.T
	classes string
	old     *exec.Cmd
	dir     string
	port    int
	cluster *proc.Cluster
	amq     string // client URLs of ActiveMQ and of the cluster
	ours    string
}

func startMigration(ctx context.Context, t *testing.T, nodes int) *migration {
	t.Helper()
	if os.Getenv("QUORATE_MIGRATION") == "" {
		t.Skip("make suite NAME=migration runs this")
	}
	m := &migration{t: t, classes: activemq(t), dir: t.TempDir()}
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	m.port, m.amq = ports[0], fmt.Sprintf("failover:(tcp://127.0.0.1:%d)?maxReconnectDelay=200", ports[0])
	m.startOld(ctx)
	t.Cleanup(func() { m.killOld() })
	m.cluster, m.ours = jms(t, nodes)
	m.cluster.Master(ctx)
	return m
}

func (m *migration) startOld(ctx context.Context) {
	m.t.Helper()
	m.old = jmsProgram(ctx, m.classes, "OldBroker", m.dir, strconv.Itoa(m.port))
	_, out := startPiped(m.t, m.old)
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "started\n" {
		m.t.Fatalf("ActiveMQ printed %q, %v", line, err)
	}
}

func (m *migration) killOld() {
	_ = m.old.Process.Kill()
	_ = m.old.Wait() // it was killed
}

// stock runs Stock.java, which fills or checks a broker and prints any discrepancies.
func (m *migration) stock(ctx context.Context, args ...string) {
	m.t.Helper()
	out, err := jmsProgram(ctx, m.classes, append([]string{"Stock"}, args...)...).Output()
	if err != nil || string(out) != "done\n" {
		m.t.Fatalf("%s: %v\n%s", args[0], err, out)
	}
}

var movedSoFar = regexp.MustCompile(`^(\d+) moved`)

// interrupted runs quorate migrate and injects the fault once the command has moved as many
// messages as the parameter after specifies. It interrupts the command at twice that number,
// because the command would never finish while a producer keeps sending. It reports whether the
// fault was injected.
func (m *migration) interrupted(ctx context.Context, from, to string, after int, fault func(command *exec.Cmd)) bool {
	m.t.Helper()
	bin, err := proc.Binary()
	if err != nil {
		m.t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, bin, "migrate", from, "--to", to)
	cmd.Stderr = os.Stderr
	_, out := startPiped(m.t, cmd)
	did := false
	for lines := bufio.NewScanner(out); lines.Scan(); {
		n := movedSoFar.FindStringSubmatch(lines.Text())
		if n == nil {
			continue
		}
		switch moved, _ := strconv.Atoi(n[1]); {
		case did && moved >= 2*after:
			_ = cmd.Process.Signal(os.Interrupt) // the process may have exited
		case !did && moved >= after:
			fault(cmd)
			did = true
		}
	}
	_ = cmd.Wait() // the next run resumes regardless of how this one ended
	return did
}

// finish runs quorate migrate to completion.
func (m *migration) finish(ctx context.Context, from, to string) {
	m.t.Helper()
	if out, err := quorate(ctx, "migrate", from, "--to", to); err != nil {
		m.t.Fatalf("migrate: %v\n%s", err, out)
	}
}

// TestMigration migrates the contents of a real ActiveMQ to a node. The command is killed once and
// run again.
func TestMigration(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	m := startMigration(ctx, t, 1)
	m.stock(ctx, "fill", m.amq, "600", "6", "20")
	m.interrupted(ctx, m.amq, m.ours, 1, func(c *exec.Cmd) { _ = c.Process.Kill() })
	m.finish(ctx, m.amq, m.ours)
	m.stock(ctx, "check", m.ours, "600", "6")
	m.stock(ctx, "schedule", m.ours, "20")
}

// TestMigrationUnderLoad migrates many messages to the cluster and back while applications send and
// receive. It kills the command, ActiveMQ and the master in turn.
func TestMigrationUnderLoad(t *testing.T) {
	messages, err := strconv.Atoi(os.Getenv("QUORATE_MIGRATION"))
	if err != nil {
		t.Skip("make suite NAME=migration runs this")
	}
	ctx := timeout(t, 40*time.Minute)
	m := startMigration(ctx, t, 3)
	const subscriptions, scheduled = 50, 1000
	for _, way := range []struct {
		from, to string
		schedule int // scheduled messages to add; those migrated earlier are migrated back too
	}{{m.amq, m.ours, scheduled}, {m.ours, m.amq, 0}} {
		from, to := way.from, way.to
		m.stock(ctx, "fill", from, strconv.Itoa(messages), strconv.Itoa(subscriptions), strconv.Itoa(way.schedule))
		live := m.startLive(ctx, from, to)
		began := time.Now()
		for i, fault := range []func(*exec.Cmd){
			func(c *exec.Cmd) { _ = c.Process.Kill() },
			func(*exec.Cmd) { m.killOld(); m.startOld(ctx) },
			func(*exec.Cmd) {
				master := m.cluster.Master(ctx)
				if err := errors.Join(master.Kill(), master.Start()); err != nil {
					t.Error(err)
				}
			},
		} {
			if !m.interrupted(ctx, from, to, messages/10, fault) {
				t.Errorf("interruption %d did not happen", i)
			}
		}
		live.stopSending()
		m.finish(ctx, from, to)
		t.Logf("moved in %v", time.Since(began).Round(time.Second))
		live.check(ctx)
		m.stock(ctx, "check", to, strconv.Itoa(messages), strconv.Itoa(subscriptions))
		m.stock(ctx, "schedule", to, strconv.Itoa(scheduled))
	}
}

// A liveApp is an application that keeps sending to the source broker and receives from the target
// broker.
type liveApp struct {
	t    *testing.T
	stop context.CancelFunc
	end  context.CancelFunc // stops the consumer
	done chan struct{}      // closed when the consumer has stopped
	work sync.WaitGroup
	sent int
	mu   sync.Mutex
	got  []int
	more chan struct{} // signalled when a message arrives
}

func (m *migration) startLive(ctx context.Context, from, to string) *liveApp {
	m.t.Helper()
	a, err := clients.Dial(ctx, from, patientOptions)
	if err != nil {
		m.t.Fatal(err)
	}
	b, err := clients.Dial(ctx, to, patientOptions)
	if err != nil {
		m.t.Fatal(err)
	}
	sub, err := b.Subscribe(ctx, clients.Spec{Destination: "/queue/live"})
	if err != nil {
		m.t.Fatal(err)
	}
	l := &liveApp{t: m.t, more: make(chan struct{}, 1), done: make(chan struct{})}
	sending, stop := context.WithCancel(ctx)
	l.stop = stop
	l.work.Go(func() {
		defer a.Close()
		for sending.Err() == nil {
			if err := a.Send(ctx, &clients.Message{Destination: "/queue/live", Persistent: true, Body: []byte(strconv.Itoa(l.sent))}); err != nil {
				m.t.Errorf("send: %v", err)
				return
			}
			l.sent++
		}
	})
	receiving, end := context.WithCancel(ctx)
	l.end = end
	m.t.Cleanup(end)
	go func() {
		defer close(l.done)
		defer b.Close()
		inDoubt := map[int]bool{} // messages whose acknowledgement was not confirmed may be redelivered
		for {
			d, err := sub.Receive(receiving)
			if err != nil {
				return
			}
			n, _ := strconv.Atoi(string(d.Body))
			known := inDoubt[n]
			inDoubt[n] = d.Ack(ctx) != nil
			l.mu.Lock()
			if !known {
				l.got = append(l.got, n)
			}
			l.mu.Unlock()
			select {
			case l.more <- struct{}{}:
			default:
			}
		}
	}()
	return l
}

func (l *liveApp) stopSending() {
	l.stop()
	l.work.Wait()
}

// check waits for all sent messages and checks that each was received once. It then stops the
// consumer, because the reverse migration moves messages out of this broker.
func (l *liveApp) check(ctx context.Context) {
	l.t.Helper()
	defer func() {
		l.end()
		<-l.done
	}()
	for {
		l.mu.Lock()
		got := slices.Clone(l.got)
		l.mu.Unlock()
		slices.Sort(got)
		if once := slices.Compact(slices.Clone(got)); len(once) == l.sent {
			if len(got) > l.sent {
				l.t.Errorf("%d of %d live messages were received twice", len(got)-l.sent, l.sent)
			}
			l.t.Logf("%d live messages", l.sent)
			return
		}
		select {
		case <-l.more:
		case <-ctx.Done():
			l.t.Fatalf("received %d of %d live messages", len(got), l.sent)
		}
	}
}

// TestMigrationPage runs the commands of docs/migrating.md.
func TestMigrationPage(t *testing.T) {
	page, err := os.ReadFile("../docs/migrating.md")
	if err != nil {
		t.Fatal(err)
	}
	ctx := timeout(t, 10*time.Minute)
	m := startMigration(ctx, t, 1)
	m.stock(ctx, "fill", m.amq, "30", "1", "3")
	commands := regexp.MustCompile(`(?m)^ {4,}(quorate migrate .*)$`).FindAllStringSubmatch(string(page), -1)
	if len(commands) < 5 {
		t.Fatalf("the page has %d commands", len(commands))
	}
	for _, c := range commands {
		line := strings.NewReplacer("tcp://old:61616", "'"+m.amq+"'", "'failover:(tcp://a:61616,tcp://b:61616,tcp://c:61616)'", "'"+m.ours+"'").Replace(c[1])
		bin, err := proc.Binary()
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(ctx, "sh", "-c", strings.Replace(line, "quorate", bin, 1))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", c[1], err, out)
		}
	}
	m.stock(ctx, "check", m.amq, "30", "1") // the last command migrated everything back
}

// TestInPlace runs the commands in docs/importing.md that unpack the release archive over an
// ActiveMQ installation, and those that revert to ActiveMQ.
func TestInPlace(t *testing.T) {
	if os.Getenv("QUORATE_MIGRATION") == "" {
		t.Skip("make suite NAME=migration runs this")
	}
	page, err := os.ReadFile("../docs/importing.md")
	if err != nil {
		t.Fatal(err)
	}
	between := func(from, to string) string {
		_, text, found := strings.Cut(string(page), from)
		if !found {
			t.Fatalf("the page has no %q", from)
		}
		text, _, _ = strings.Cut(text, to)
		return text
	}
	there, back := between("\n### 1.", "\n### 4.")+between("\n## From a single broker", "\n## "), between("\n## Going back", "\n## ")
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	commands := func(text string) string {
		var all []string
		for _, c := range regexp.MustCompile(`(?m)^ {4}(.*)$`).FindAllStringSubmatch(text, -1) {
			all = append(all, strings.NewReplacer("/opt/activemq", dir+"/activemq", "quorate-VERSION-linux-amd64.tar.gz", dir+"/quorate.tar.gz").Replace(c[1]))
		}
		return strings.Join(all, "\n")
	}
	cmd := exec.CommandContext(timeout(t, 15*time.Minute), "sh", "testdata/inplace.sh", dir, bin, commands(there), commands(back))
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.HasSuffix(out, []byte("all well\n")) {
		t.Errorf("%v\n%s", err, out)
	}
}
