package test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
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
		t.Skipf("ActiveMQ's client is not here: %v (make deps fetches it)", err)
	}
	return strings.TrimSpace(string(out))
}

// jms starts a cluster that ActiveMQ's clients can use, and returns their URL.
func jms(t *testing.T, nodes int) (*proc.Cluster, string) {
	t.Helper()
	c := proc.New(t, proc.Setup{Nodes: nodes})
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
	c.Start()
	return c, "failover:(" + strings.Join(urls, ",") + ")?maxReconnectDelay=200"
}

// TestJMSFeatures uses JMS as applications do, through ActiveMQ's own client. What it
// prints is what it printed with ActiveMQ 5.15.3 behind it.
func TestJMSFeatures(t *testing.T) { testFeatures(t, activemq(t)) }

func testFeatures(t *testing.T, classes string) {
	if err := features(t, classes, featuresText(t), "")[0]; err != nil {
		t.Error(err)
	}
}

// featuresText returns what Features.java prints with ActiveMQ.
func featuresText(t *testing.T) string {
	text, err := os.ReadFile("clients/java/features.txt")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// features runs Features.java with a client, once for each of the further options of its URL,
// and returns for each what is not as wanted.
func features(t *testing.T, classes, want string, options ...string) []error {
	ctx := timeout(t, time.Duration(1+len(options))*time.Minute)
	c, url := jms(t, 1)
	c.Master(ctx)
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
		all[i] = errors.New("the client did not come to it")
		if i < len(runs) {
			all[i] = firstDifference(strings.SplitAfter(strings.TrimSuffix(runs[i], lines[0]), "\n"), lines[1:])
		}
	}
	return all
}

// unlike returns an error that shows the first line of got that is not as wanted.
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

// jmsProgram returns a program of the class path.
func jmsProgram(ctx context.Context, classes string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "java", append([]string{"-Dlog4j.defaultInitOverride=true", "-cp", classes}, args...)...)
	cmd.Stderr = os.Stderr
	return cmd
}

// A jmsJudge follows one way of producing and consuming. Failover.java tells what
// happens to the numbered messages.
type jmsChecker struct {
	t                                    *testing.T
	mode                                 string
	skipsAcks                            bool // the client commits without an acknowledgement of what it has given out, see TestQpidFailover
	sent, inDoubt, got, done, rolledBack map[int]bool
	open                                 int  // confirmed and not received
	ended                                bool // nothing more is sent
	last                                 int  // the highest number that came

	// Of a client that forgets. What it had when a transaction was rolled back comes again, before all that is sent after
	// its next commit. From then on a commit is one.
	newest int          // the last number of the producer
	until  int          // the highest number that it may have sent by that commit
	kept   map[int]bool // committed before the last failover

	// Since the mark.
	before    int // sent by then
	confirmed time.Time
	gap       time.Duration // the longest time without a confirmation
}

func newJMSChecker(t *testing.T, mode string) *jmsChecker {
	return &jmsChecker{t: t, mode: mode, sent: map[int]bool{}, inDoubt: map[int]bool{}, got: map[int]bool{}, done: map[int]bool{}, rolledBack: map[int]bool{}}
}

// mark begins to measure anew.
func (j *jmsChecker) mark() {
	j.before, j.confirmed, j.gap = len(j.sent), time.Now(), 0
	if j.skipsAcks {
		j.kept = maps.Clone(j.done)
	}
}

func (j *jmsChecker) record(label string, n int) {
	switch label {
	case "sent":
		if j.newest, j.sent[n] = n, true; !j.got[n] {
			j.open++
		}
		now := time.Now()
		j.gap, j.confirmed = max(j.gap, now.Sub(j.confirmed)), now
	case "doubt": // nobody can know whether it was committed
		j.newest, j.inDoubt[n] = n, true
	case "got", "again":
		if j.got[n] && label == "got" && !j.skipsAcks {
			j.t.Errorf("%s: %d came twice without the redelivered mark", j.mode, n)
		}
		if j.done[n] && j.mode == "transacted" && !j.skipsAcks {
			j.t.Errorf("%s: %d came again after its commit", j.mode, n)
		}
		if j.kept[n] {
			j.t.Errorf("%s: %d came again, and was committed before the failover", j.mode, n)
		}
		if j.skipsAcks {
			delete(j.done, n)
		}
		if j.sent[n] && !j.got[n] {
			j.open--
		}
		if !j.got[n] && n < j.last {
			j.t.Errorf("%s: %d came for the first time after %d", j.mode, n, j.last)
		}
		j.got[n], j.last = true, max(j.last, n)
	case "done":
		if j.done[n] = true; j.until == math.MaxInt {
			j.until = j.newest + 5 // a transaction, see Failover.java
		}
	case "undone":
		j.rolledBack[n] = true // or in doubt, like a producer's commit
		if j.skipsAcks {
			j.until = math.MaxInt
		}
	case "ended":
		j.ended = true
	}
}

// end judges what can only be known when nothing more comes.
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

// died judges the dead letters. After a failover, ActiveMQ's client refuses what it had been given before, and the
// broker keeps that as a dead letter. One transaction or acknowledgement can be open then.
func (j *jmsChecker) checkDeadLetters(numbers []int, failovers int) {
	const open = 7 // see Failover.java
	if len(numbers) > open*failovers {
		j.t.Errorf("%s: %d dead letters, with %d failovers of a client that refuses", j.mode, len(numbers), failovers)
	}
	for _, n := range numbers {
		if !j.got[n] {
			j.t.Errorf("%s: %d became a dead letter, and was never received", j.mode, n)
		}
	}
}

// TestJMSFailover kills the master while ActiveMQ's own client produces and consumes
// through its failover transport. Nothing that was confirmed may be lost, what comes twice
// carries the mark, and the rest keeps its order.
func TestJMSFailover(t *testing.T) { testFailover(t, activemq(t)) }

func testFailover(t *testing.T, classes string) {
	c, url := jms(t, 3)
	failOver(t, c, classes, url, rounds(2))
}

// failOver kills masters one after the other. It returns how long each had no successor that accepts
// clients, and for how long each way of producing had nothing confirmed then.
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
		refusals = 0 // Qpid JMS has none
	}
	p := startProgram(t, jmsProgram(ctx, classes, "Failover", url), func(line string) {
		var mode, label string
		var n int
		if _, err := fmt.Sscan(line, &mode, &label, &n); err != nil || checkers[mode] == nil {
			t.Logf("the client says %q", line)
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
		p.until(ctx, "a rest", rest)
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
	p.until(ctx, "a rest", rest)
	p.next()
	p.until(ctx, "its end", all(func(j *jmsChecker) bool { return j.ended && j.open == 0 }))
	p.end()
	dead := deadOrders(ctx, t, c)
	for mode, j := range checkers {
		j.end()
		j.checkDeadLetters(dead["jms."+mode], refusals)
	}
	wantEmptyQueues(ctx, t, c)
	return alone, gaps
}

// restart starts a node that was killed, and waits until it has the whole log.
func restart(ctx context.Context, c *proc.Cluster, n *proc.Node) {
	mark := n.Log.Mark()
	c.Start(n)
	c.Attached(ctx, n, mark)
}

// empty demands that no queue has a message left.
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
