package test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// orders holds the events that one part of Orders.java printed. Order numbers are consecutive.
type orders struct {
	sent, inDoubt, redelivered          map[int]bool
	passed, answered, unanswered, wrong int
	ended                               bool
}

func (o *orders) record(label string, n int) {
	switch label {
	case "sent":
		o.sent[n] = true
	case "doubt":
		o.inDoubt[n] = true
	case "again":
		o.redelivered[n] = true
	case "passed":
		o.passed++
	case "answered":
		o.answered++
	case "unanswered", "stuck":
		o.unanswered++
	case "wrong":
		o.wrong++
	case "ended":
		o.ended = true
	}
}

// TestSpringCompatibility kills masters under every combination of Spring listener type and
// connection pool.
func TestSpringCompatibility(t *testing.T) {
	parts := []string{"narayana.manager"}
	for _, pool := range []string{"caching", "activemq-pool", "pooled-jms", "bare"} {
		for _, kind := range []string{"transacted", "auto", "simple", "simple-auto", "manager", "asks"} {
			parts = append(parts, pool+"."+kind)
		}
	}
	for _, version := range compatVersions(t) {
		t.Run(version, func(t *testing.T) { testOrders(t, jmsClient(t, version, "apps"), rounds(5), parts...) })
	}
}

// testOrders checks that each confirmed order is forwarded exactly once and in sequence.
func testOrders(t *testing.T, classes string, kills int, names ...string) {
	ctx := timeout(t, time.Duration(5+2*kills)*time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	parts := map[string]*orders{}
	for _, name := range names {
		parts[name] = &orders{sent: map[int]bool{}, inDoubt: map[int]bool{}, redelivered: map[int]bool{}}
	}
	app := jmsProgram(ctx, classes, append([]string{"Orders", url}, names...)...)
	app.Dir = t.TempDir() // where the transaction manager keeps its log
	p := startProgram(t, app, func(line string) {
		var part, label string
		var n int
		if _, err := fmt.Sscan(line, &part, &label, &n); err != nil || parts[part] == nil {
			t.Logf("application output: %q", line)
			return
		}
		parts[part].record(label, n)
	})
	waitProgress(ctx, p, parts)
	for i := range kills {
		dead := master
		kill(t, dead)
		master = c.Master(ctx)
		waitProgress(ctx, p, parts)
		if i < kills-1 {
			restart(ctx, c, dead)
		}
	}
	p.next()
	p.until(ctx, "the last order", func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(parts)), func(o *orders) bool { return !o.ended })
	})
	waitDrained(ctx, t, c, ".in")
	p.end()
	dead := deadOrders(ctx, t, c)
	for _, name := range names {
		if strings.HasSuffix(name, ".asks") {
			parts[name].checkReplies(t, name, kills)
		} else {
			parts[name].check(t, name, kills, drainNumbers(ctx, t, c, name+".out"), dead[name+".in"])
		}
	}
	wantEmptyQueues(ctx, t, c)
}

// waitProgress waits until every part has processed more orders.
func waitProgress(ctx context.Context, p *program, parts map[string]*orders) {
	p.t.Helper()
	const enough = 30
	before := map[string]int{}
	p.locked(func() {
		for name, o := range parts {
			before[name] = o.passed + o.answered
		}
	})
	var late []string
	defer func() {
		if len(late) > 0 {
			p.t.Logf("without new orders: %v", late)
		}
	}()
	p.until(ctx, "new orders", func() bool {
		late = nil
		for name, o := range parts {
			if o.passed+o.answered < before[name]+enough {
				late = append(late, name)
			}
		}
		return len(late) == 0
	})
}

// check compares the sent orders with the forwarded orders, in sequence, and with the dead-lettered
// orders.
func (o *orders) check(t *testing.T, part string, kills int, out, dead []int) {
	received, last := map[int]bool{}, 0
	for _, n := range out {
		switch {
		case !o.sent[n] && !o.inDoubt[n]:
			t.Errorf("%s: %d was never sent", part, n)
		case received[n] && !(strings.HasSuffix(part, "auto") && o.redelivered[n]):
			t.Errorf("%s: %d was passed on twice", part, n)
		case !received[n] && n < last:
			t.Errorf("%s: %d was passed on after %d", part, n, last)
		}
		received[n], last = true, max(last, n)
	}
	for _, n := range dead { // the client rejected these as duplicates; their transaction may have been rolled back
		received[n] = true
	}
	if len(dead) > 3*kills {
		t.Errorf("%s: %d dead letters, with %d failovers", part, len(dead), kills)
	}
	for n := range o.sent {
		if !received[n] {
			t.Errorf("%s: %d was lost", part, n)
		}
	}
	for n := range o.inDoubt {
		if first := (n-1)/3*3 + 1; received[n] != received[first] {
			t.Errorf("%s: of the transaction from %d on, only a part was passed on", part, first)
		}
	}
	t.Logf("%s: %d sent, %d in doubt, %d passed on, %d redelivered", part, len(o.sent), len(o.inDoubt), len(out), len(o.redelivered))
}

// checkReplies allows one unanswered request per killed master, because replies are kept only in
// the master's memory.
func (o *orders) checkReplies(t *testing.T, part string, kills int) {
	if o.wrong > 0 {
		t.Errorf("%s: %d requests got the reply to another one", part, o.wrong)
	}
	if o.unanswered > kills {
		t.Errorf("%s: %d requests had no reply, with %d failovers", part, o.unanswered, kills)
	}
	t.Logf("%s: %d requests answered, %d not", part, o.answered, o.unanswered)
}

// deadOrders drains the dead letter queue and returns the message numbers by original queue.
func deadOrders(ctx context.Context, t *testing.T, c *proc.Cluster) map[string][]int {
	t.Helper()
	dead := map[string][]int{}
	for _, f := range drain(ctx, t, c, "ActiveMQ.DLQ") {
		from := strings.TrimPrefix(f.Headers["original-destination"], "/queue/")
		n, err := strconv.Atoi(string(f.Body))
		if err != nil {
			t.Errorf("a dead letter of %s: %v", from, err)
		}
		t.Logf("%d of %s was dead-lettered: %s", n, from, f.Headers["dlqDeliveryFailureCause"])
		dead[from] = append(dead[from], n)
	}
	return dead
}

// waitDrained waits until all queues whose names end with suffix are empty.
func waitDrained(ctx context.Context, t *testing.T, c *proc.Cluster, suffix string) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		depths, err := c.Depths(ctx)
		maps.DeleteFunc(depths, func(queue string, n uint64) bool { return n == 0 || !strings.HasSuffix(queue, suffix) })
		if err == nil && len(depths) == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("messages are left in %v: %v", depths, err)
		}
	}
}
