package test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A txManager is a running Mover.java, a transaction manager that moves messages from one queue to
// another.
type txManager struct {
	*program
	step  string // the step at which the manager is waiting
	began bool   // a transaction began since runTo was called
	done  bool   // nothing is left to move
}

// record handles one line of the manager's output. The name of each step is two words.
func (m *txManager) record(t *testing.T, line string) {
	switch verb, _, _ := strings.Cut(line, " "); verb {
	case "begin":
		m.began = true
	case "end":
		m.done = true
	case "prepare", "commit":
		m.step = line
	default:
		t.Logf("transaction manager output: %q", line)
	}
}

// startTxManager starts the transaction manager, which first recovers the transactions that its
// previous run logged in dir.
func startTxManager(ctx context.Context, t *testing.T, classes, url, dir string, mode ...string) *txManager {
	t.Helper()
	m := &txManager{}
	cmd := jmsProgram(ctx, classes, append([]string{"Mover", url, dir}, mode...)...)
	m.program = startProgram(t, cmd, func(line string) { m.record(t, line) })
	return m
}

// proceed lets the manager execute the step at which it is waiting.
func (m *txManager) proceed() {
	m.locked(func() { m.step = "" })
	m.next()
}

// runTo lets the manager run until a new transaction reaches the given step.
func (m *txManager) runTo(ctx context.Context, step string) {
	m.t.Helper()
	m.locked(func() { m.began = false })
	for {
		here := false
		m.until(ctx, step, func() bool {
			here = m.began && m.step == step
			return m.step != ""
		})
		if here {
			return
		}
		m.proceed()
	}
}

// finish lets the manager move the remaining messages.
func (m *txManager) finish(ctx context.Context) {
	m.t.Helper()
	for over := false; ; m.proceed() {
		m.until(ctx, "the end", func() bool { over = m.done; return over || m.step != "" })
		if over {
			m.end()
			return
		}
	}
}

// TestManagerCompatibility moves messages between queues with an XA transaction manager, and kills
// the manager, the master, or both at each step of a transaction. Every message must be moved
// exactly once, and no XA branch may remain. The receiving connection takes its steps between gates
// 1 and 2, and the sending connection between gates 2 and 3.
func TestManagerCompatibility(t *testing.T) {
	for _, version := range compatVersions(t) {
		classes := jmsClient(t, version, "apps")
		for _, mode := range []string{"receiver first", "sender first", "receiver first, two branches"} {
			t.Run(version+"/"+mode, func(t *testing.T) { testManager(t, classes, strings.Fields(mode)...) })
		}
	}
}

func testManager(t *testing.T, classes string, mode ...string) {
	ctx := timeout(t, 10*time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	const messages = 60
	fillNumbered(ctx, t, master, "xa.in", messages)
	dir := t.TempDir()
	m := startTxManager(ctx, t, classes, url, dir, mode...)
	for _, step := range []string{"prepare 1", "prepare 2", "prepare 3", "commit 1", "commit 2", "commit 3"} {
		for _, victims := range []string{"manager", "master", "master at work", "manager and master"} {
			m.runTo(ctx, step)
			if victims == "master at work" {
				m.proceed()
			}
			if victims != "manager" {
				kill(t, master)
			}
			if strings.HasPrefix(victims, "manager") {
				m.kill()
				m = startTxManager(ctx, t, classes, url, dir, mode...)
			} else if victims == "master" {
				m.proceed()
			}
			if dead := master; !dead.Running() {
				master = c.Master(ctx)
				restart(ctx, c, dead)
			}
		}
	}
	m.finish(ctx)
	moved := drainNumbers(ctx, t, c, "xa.out")
	slices.Sort(moved)
	if want := upTo(messages); !slices.Equal(moved, want) {
		t.Errorf("moved\n%v, want\n%v", moved, want)
	}
	wantEmptyQueues(ctx, t, c)
	if out, err := quorate(ctx, "transaction", "list", "--json", "--data", master.Dir); err != nil || strings.Contains(out, "{") {
		t.Errorf("unfinished transactions remain: %s %v", out, err)
	}
}

// upTo returns the numbers from 1 to n.
func upTo(n int) (all []int) {
	for i := 1; i <= n; i++ {
		all = append(all, i)
	}
	return all
}

// fillNumbered sends the numbers from 1 to n.
func fillNumbered(ctx context.Context, t *testing.T, master *proc.Node, queue string, n int) {
	t.Helper()
	client, err := wire.DialClient(master.Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, i := range upTo(n) {
		if err := client.Do(ctx, "SEND", []byte(strconv.Itoa(i)), "destination", "/queue/"+queue, "persistent", "true"); err != nil {
			t.Fatal(err)
		}
	}
}

// drainNumbers consumes all messages in a queue and returns their bodies as numbers.
func drainNumbers(ctx context.Context, t *testing.T, c *proc.Cluster, queue string) (all []int) {
	t.Helper()
	for _, f := range drain(ctx, t, c, queue) {
		n, err := strconv.Atoi(string(f.Body))
		if err != nil {
			t.Errorf("%s: %v", queue, err)
		}
		all = append(all, n)
	}
	return all
}

// drain consumes all messages in a queue.
func drain(ctx context.Context, t *testing.T, c *proc.Cluster, queue string) (all []*wire.Frame) {
	t.Helper()
	depths, err := c.Depths(ctx)
	if err != nil {
		t.Fatal(err)
	}
	client, err := wire.DialClient(c.Master(ctx).Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Do(ctx, "SUBSCRIBE", nil, "id", queue, "destination", "/queue/"+queue, "ack", "client"); err != nil {
		t.Fatal(err)
	}
	const together = 100 // messages per acknowledgement
	for n := depths["queue://"+queue]; n > 0; n-- {
		f, err := client.Next(ctx, queue)
		if err == nil && (n == 1 || n%together == 0) {
			err = client.Do(ctx, "ACK", nil, "id", f.Headers["ack"])
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, f)
	}
	return all
}
