package test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// activemq returns the class path of ActiveMQ's own client.
func activemq(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("../scripts/activemq.sh").Output()
	if err != nil {
		t.Skipf("ActiveMQ's client is not installed: %v (make deps fetches it)", err)
	}
	return strings.TrimSpace(string(out))
}

// jms starts a cluster with OpenWire connectors and returns it with its failover URL.
func jms(t *testing.T, nodes int) (*proc.Cluster, string) {
	t.Helper()
	c := proc.New(t, proc.Setup{Nodes: nodes, LongTimeouts: true})
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	var urls []string
	for i, n := range c.Nodes {
		address := fmt.Sprintf("127.0.0.1:%d", ports[i])
		n.Args = append(n.Args, "--openwire", address)
		urls = append(urls, "tcp://"+address)
	}
	startComplete(timeout(t, patience), t, c)
	return c, "failover:(" + strings.Join(urls, ",") + ")?maxReconnectDelay=200"
}

// jmsEntry starts a broker for a test without faults, and returns the URL of the node that accepts
// its clients. QUORATE_EDGE makes that node a slave.
func jmsEntry(ctx context.Context, t *testing.T) string {
	t.Helper()
	return jmsEntryOf(ctx, t, proc.Setup{Nodes: 1}.ForClients())
}

// jmsEntryOf is like jmsEntry for the given setup.
func jmsEntryOf(ctx context.Context, t *testing.T, s proc.Setup) string {
	t.Helper()
	s.OpenWire, s.LongTimeouts = true, true
	c := proc.New(t, s)
	c.Start()
	return "failover:(tcp://" + c.Entry(ctx).OpenWire + ")?maxReconnectDelay=200"
}

// TestJMSFeatures exercises the JMS API with ActiveMQ's client. The output must equal the output
// with ActiveMQ 5.15.3.
func TestJMSFeatures(t *testing.T) {
	t.Parallel()
	testFeatures(t, activemq(t))
}

func testFeatures(t *testing.T, classes string) {
	if err := features(t, classes, featuresText(t), "")[0]; err != nil {
		t.Error(err)
	}
}

// featuresText returns the output of Features.java with ActiveMQ as the broker.
func featuresText(t *testing.T) string {
	text, err := os.ReadFile("clients/java/features.txt")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// features runs Features.java once for each string of URL options. For each run it returns the
// first difference from want, or nil.
func features(t *testing.T, classes, want string, options ...string) []error {
	ctx := timeout(t, time.Duration(1+len(options))*time.Minute)
	url := jmsEntry(ctx, t)
	args := []string{"Features"}
	for _, o := range options {
		args = append(args, url+o)
	}
	out, err := jmsProgram(ctx, classes, args...).Output()
	if err != nil {
		t.Errorf("the client: %v", err)
	}
	lines := strings.SplitAfter(want, "\n")
	runs := strings.SplitAfter(string(out), lines[0])[1:]
	all := make([]error, len(options))
	for i := range all {
		all[i] = errors.New("the client did not reach this run")
		if i < len(runs) {
			all[i] = firstDifference(strings.SplitAfter(strings.TrimSuffix(runs[i], lines[0]), "\n"), lines[1:])
		}
	}
	return all
}

// firstDifference returns an error that shows the first line of got that differs from want, or nil.
func firstDifference(got, want []string) error {
	part := ""
	for i, line := range want {
		if strings.HasPrefix(line, "==") {
			part = line
		}
		if i >= len(got) || got[i] != line {
			return fmt.Errorf("%sline %d is not %q:\n%s", part, i+2, line, strings.Join(got[min(i, len(got)):min(i+20, len(got))], ""))
		}
	}
	return nil
}

// quickJVM saves processor time in a program that runs only briefly.
var quickJVM = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Dlog4j.defaultInitOverride=true"}

// jmsProgram returns the command that runs a Java program with the given class path.
func jmsProgram(ctx context.Context, classes string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "java", slices.Concat(quickJVM, []string{"-cp", classes}, args)...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) { // the threads show why the program hangs
			dump, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			out, _ := exec.CommandContext(dump, "jstack", strconv.Itoa(cmd.Process.Pid)).CombinedOutput()
			fmt.Fprintf(os.Stderr, "%s hangs:\n%s\n", args, out)
		}
		return cmd.Process.Kill()
	}
	return cmd
}

// A jmsChecker checks the events that Failover.java prints for the numbered messages of one
// acknowledgement mode.
type jmsChecker struct {
	t                                    *testing.T
	mode                                 string
	skipsAcks                            bool // the client may commit without acknowledging delivered messages; see TestQpidFailover
	sent, inDoubt, got, done, rolledBack map[int]bool
	open                                 int              // confirmed but not yet received
	ended                                bool             // the producer has finished
	last                                 int              // highest number received
	events                               map[int][]string // by number, for the report of a failure

	// These fields are used only with skipsAcks. The messages that the client held at a rollback
	// are redelivered before any message that is sent after its next commit. From then on, its
	// commits acknowledge normally.
	newest int          // the producer's latest number
	until  int          // highest number that may have been sent before that next commit
	kept   map[int]bool // committed before the last failover

	// Measurements since the last call of mark.
	before    int // messages sent before the mark
	confirmed time.Time
	gap       time.Duration // the longest time without a confirmation
}

func newJMSChecker(t *testing.T, mode string) *jmsChecker {
	return &jmsChecker{t: t, mode: mode, events: map[int][]string{}, sent: map[int]bool{}, inDoubt: map[int]bool{}, got: map[int]bool{}, done: map[int]bool{}, rolledBack: map[int]bool{}}
}

// mark starts a new measurement.
func (j *jmsChecker) mark() {
	j.before, j.confirmed, j.gap = len(j.sent), time.Now(), 0
	if j.skipsAcks {
		j.kept = maps.Clone(j.done)
	}
}

func (j *jmsChecker) record(label string, n int) {
	j.events[n] = append(j.events[n], label)
	switch label {
	case "sent":
		if j.newest, j.sent[n] = n, true; !j.got[n] {
			j.open++
		}
		now := time.Now()
		j.gap, j.confirmed = max(j.gap, now.Sub(j.confirmed)), now
	case "doubt": // the outcome of the commit is unknown
		j.newest, j.inDoubt[n] = n, true
	case "got", "again":
		if j.got[n] && label == "got" && !j.skipsAcks {
			j.t.Errorf("%s: %d was received twice without the redelivered flag", j.mode, n)
		}
		if j.done[n] && j.mode == "transacted" && !j.skipsAcks {
			j.t.Errorf("%s: %d was redelivered after its commit", j.mode, n)
		}
		if j.kept[n] {
			j.t.Errorf("%s: %d was redelivered although it was committed before the failover", j.mode, n)
		}
		if j.skipsAcks {
			delete(j.done, n)
		}
		if j.sent[n] && !j.got[n] {
			j.open--
		}
		if !j.got[n] && n < j.last {
			j.t.Errorf("%s: %d was first received after %d", j.mode, n, j.last)
		}
		j.got[n], j.last = true, max(j.last, n)
	case "done":
		if j.done[n] = true; j.until == math.MaxInt {
			j.until = j.newest + 5 // 5 is the size of a transaction in Failover.java
		}
	case "undone":
		j.rolledBack[n] = true // rolled back, or the outcome of the commit is unknown
		if j.skipsAcks {
			j.until = math.MaxInt
		}
	case "ended":
		j.ended = true
	}
}

// end runs the checks that require the complete history.
func (j *jmsChecker) end() {
	for n := range j.got {
		if !j.sent[n] && !j.inDoubt[n] {
			j.t.Errorf("%s: %d was received and never sent", j.mode, n)
		}
		if !j.done[n] && !j.rolledBack[n] {
			j.t.Errorf("%s: %d was received and not acknowledged", j.mode, n)
		}
	}
	for n := range j.inDoubt {
		if first := (n-1)/5*5 + 1; j.got[n] != j.got[first] {
			j.t.Errorf("%s: of the transaction from %d on, only a part was received", j.mode, first)
		}
	}
	if j.open > 0 {
		j.t.Errorf("%s: %d confirmed messages were lost", j.mode, j.open)
	}
	j.t.Logf("%s: %d sent, %d in doubt, %d received, %d rolled back", j.mode, len(j.sent), len(j.inDoubt), len(j.got), len(j.rolledBack))
}

// checkDeadLetters checks the dead-lettered messages. After a failover, ActiveMQ's client rejects
// messages that it has already seen, and the broker dead-letters them. At most one transaction is
// affected per failover. Other acknowledgements are asynchronous, so a failover can lose any number
// of the latest ones. These messages are consecutive, except for one that the client acknowledges
// again on the new connection.
func (j *jmsChecker) checkDeadLetters(numbers []int, failovers int) {
	const open = 7 // see Failover.java
	runs := 0
	for _, n := range numbers {
		if !slices.Contains(numbers, n-1) {
			runs++
		}
	}
	if len(numbers) > open*failovers && (j.mode == "transacted" || runs > 2*failovers) {
		j.t.Errorf("%s: %d dead letters in %d runs after %d failovers in which the client may reject messages", j.mode, len(numbers), runs, failovers)
	}
	for _, n := range numbers {
		if !j.got[n] {
			j.t.Errorf("%s: %d became a dead letter, and was never received", j.mode, n)
		}
	}
}

// TestJMSFailover kills the master while ActiveMQ's client produces and consumes through its
// failover transport. No confirmed message may be lost, duplicates must have the redelivered flag,
// and the other messages must stay in order.
func TestJMSFailover(t *testing.T) {
	t.Parallel()
	testFailover(t, activemq(t))
}

func testFailover(t *testing.T, classes string) {
	c, url := jms(t, 3)
	failOver(t, c, classes, url, rounds(2))
}

// failOver kills the master repeatedly. For each kill it returns the time until the next master
// accepted clients and, by acknowledgement mode, the longest gap in confirmations.
func failOver(t *testing.T, c *proc.Cluster, classes, url string, kills int) (alone []time.Duration, gaps map[string][]time.Duration) {
	ctx := timeout(t, time.Duration(1+kills)*time.Minute)
	master := c.Master(ctx)
	checkers := map[string]*jmsChecker{}
	for _, mode := range []string{"auto", "client", "transacted"} {
		checkers[mode] = newJMSChecker(t, mode)
		checkers[mode].skipsAcks = mode == "transacted" && strings.Contains(url, "amqp://")
	}
	all := func(cond func(*jmsChecker) bool) func() bool {
		return func() bool {
			for _, j := range checkers {
				if !cond(j) {
					return false
				}
			}
			return true
		}
	}
	refusals := kills
	if strings.Contains(url, "amqp://") {
		refusals = 0 // Qpid JMS does not reject redelivered messages
	}
	p := startProgram(t, jmsProgram(ctx, classes, "Failover", url), func(line string) {
		var mode, label string
		var n int
		if _, err := fmt.Sscan(line, &mode, &label, &n); err != nil || checkers[mode] == nil {
			t.Logf("client output: %q", line)
			return
		}
		checkers[mode].record(label, n)
	})
	const enough = 200
	rest := all(func(j *jmsChecker) bool {
		return len(j.sent) >= j.before+enough && len(j.got) >= j.before+enough && (!j.skipsAcks || j.last > j.until)
	})
	gaps = map[string][]time.Duration{}
	for range kills {
		p.until(ctx, "steady traffic", rest)
		p.locked(func() {
			for _, j := range checkers {
				j.mark()
			}
		})
		killed, dead := time.Now(), master
		kill(t, master)
		master = c.Master(ctx)
		alone = append(alone, time.Since(killed))
		p.until(ctx, "the next master", all(func(j *jmsChecker) bool { return len(j.sent) >= j.before+enough }))
		p.locked(func() {
			for mode, j := range checkers {
				gaps[mode] = append(gaps[mode], j.gap)
			}
		})
		restart(ctx, c, dead)
	}
	p.until(ctx, "steady traffic", rest)
	p.next()
	p.until(ctx, "completion", all(func(j *jmsChecker) bool { return j.ended && j.open == 0 }))
	p.end()
	dead := deadOrders(ctx, t, c)
	for mode, j := range checkers {
		j.end()
		j.checkDeadLetters(dead["jms."+mode], refusals)
		for _, left := range drainNumbers(ctx, t, c, "jms."+mode) {
			t.Errorf("%s: %d is left in the queue", mode, left)
			for n := left - 10; n <= left+10; n++ {
				t.Logf("%s %d: %v", mode, n, j.events[n])
			}
		}
	}
	wantEmptyQueues(ctx, t, c)
	return alone, gaps
}

// restart starts a stopped node and waits until it has caught up with the log.
func restart(ctx context.Context, c *proc.Cluster, n *proc.Node) {
	mark := n.Log.Mark()
	c.Start(n)
	c.Attached(ctx, n, mark)
}

// wantEmptyQueues checks that all queues are empty.
func wantEmptyQueues(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	depths, err := c.Depths(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for queue, n := range depths {
		if n > 0 {
			t.Errorf("%d messages are left in %s", n, queue)
		}
	}
}
