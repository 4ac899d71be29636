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

// orders is what one part of Orders.java said. The numbers rise by one.
type orders struct {
	sent, doubt, again           map[int]bool
	passed, answered, not, wrong int
	ended                        bool
}

func (o *orders) see(what string, n int) {
	switch what {
	case "sent":
		o.sent[n] = true
	case "doubt":
		o.doubt[n] = true
	case "again":
		o.again[n] = true
	case "passed":
		o.passed++
	case "answered":
		o.answered++
	case "unanswered", "stuck":
		o.not++
	case "wrong":
		o.wrong++
	case "ended":
		o.ended = true
	}
}

// TestSpringCompatibility kills masters under all kinds of listeners, which have their connections from
// all kinds of pools.
func TestSpringCompatibility(t *testing.T) {
	parts := []string{"narayana.manager"}
	for _, pool := range []string{"caching", "activemq-pool", "pooled-jms", "bare"} {
		for _, kind := range []string{"transacted", "auto", "simple", "simple-auto", "manager", "asks"} {
			parts = append(parts, pool+"."+kind)
		}
	}
	for _, version := range compatible(t) {
		t.Run(version, func(t *testing.T) { testOrders(t, jmsClient(t, version, "apps"), rounds(5), parts...) })
	}
}

// testOrders demands that each order whose sending was confirmed is passed on, once and in its place.
func testOrders(t *testing.T, classes string, kills int, names ...string) {
	ctx := timeout(t, time.Duration(5+2*kills)*time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	parts := map[string]*orders{}
	for _, name := range names {
		parts[name] = &orders{sent: map[int]bool{}, doubt: map[int]bool{}, again: map[int]bool{}}
	}
	app := jmsProgram(ctx, classes, append([]string{"Orders", url}, names...)...)
	app.Dir = t.TempDir() // where the transaction manager keeps its log
	p := start(t, app, func(line string) {
		var part, what string
		var n int
		if _, err := fmt.Sscan(line, &part, &what, &n); err != nil || parts[part] == nil {
			t.Logf("the application says %q", line)
			return
		}
		parts[part].see(what, n)
	})
	goOn(ctx, p, parts)
	for i := range kills {
		dead := master
		kill(t, dead)
		master = c.Master(ctx)
		goOn(ctx, p, parts)
		if i < kills-1 {
			restart(ctx, c, dead)
		}
	}
	p.next()
	p.until(ctx, "the last order", func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(parts)), func(o *orders) bool { return !o.ended })
	})
	drained(ctx, t, c, ".in")
	p.end()
	dead := deadOrders(ctx, t, c)
	for _, name := range names {
		if strings.HasSuffix(name, ".asks") {
			parts[name].judgeReplies(t, name, kills)
		} else {
			parts[name].judge(t, name, kills, everything(ctx, t, c, name+".out"), dead[name+".in"])
		}
	}
	empty(ctx, t, c)
}

// goOn waits until every part has done something more.
func goOn(ctx context.Context, p *program, parts map[string]*orders) {
	p.t.Helper()
	const enough = 30
	before := map[string]int{}
	p.look(func() {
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

// judge compares what was sent with what came out, in that order, and what became dead letters.
func (o *orders) judge(t *testing.T, part string, kills int, out, dead []int) {
	came, last := map[int]bool{}, 0
	for _, n := range out {
		switch {
		case !o.sent[n] && !o.doubt[n]:
			t.Errorf("%s: %d was never sent", part, n)
		case came[n] && !(strings.HasSuffix(part, "auto") && o.again[n]):
			t.Errorf("%s: %d was passed on twice", part, n)
		case !came[n] && n < last:
			t.Errorf("%s: %d was passed on after %d", part, n, last)
		}
		came[n], last = true, max(last, n)
	}
	for _, n := range dead { // the client had them before, and does not say whether their transaction was rolled back
		came[n] = true
	}
	if len(dead) > 3*kills {
		t.Errorf("%s: %d dead letters, with %d failovers", part, len(dead), kills)
	}
	for n := range o.sent {
		if !came[n] {
			t.Errorf("%s: %d was lost", part, n)
		}
	}
	for n := range o.doubt {
		if first := (n-1)/3*3 + 1; came[n] != came[first] {
			t.Errorf("%s: of the transaction from %d on, only a part was passed on", part, first)
		}
	}
	t.Logf("%s: %d sent, %d in doubt, %d passed on, %d came again", part, len(o.sent), len(o.doubt), len(out), len(o.again))
}

// judgeReplies allows a request without a reply for each master that was killed: replies are in its memory.
func (o *orders) judgeReplies(t *testing.T, part string, kills int) {
	if o.wrong > 0 {
		t.Errorf("%s: %d requests got the reply to another one", part, o.wrong)
	}
	if o.not > kills {
		t.Errorf("%s: %d requests had no reply, with %d failovers", part, o.not, kills)
	}
	t.Logf("%s: %d requests answered, %d not", part, o.answered, o.not)
}

// deadOrders takes the dead letters, and returns their numbers by the queues that they come from.
func deadOrders(ctx context.Context, t *testing.T, c *proc.Cluster) map[string][]int {
	t.Helper()
	dead := map[string][]int{}
	for _, f := range drain(ctx, t, c, "ActiveMQ.DLQ") {
		from := strings.TrimPrefix(f.Headers["original-destination"], "/queue/")
		n, err := strconv.Atoi(string(f.Body))
		if err != nil {
			t.Errorf("a dead letter of %s: %v", from, err)
		}
		t.Logf("%d of %s died: %s", n, from, f.Headers["dlqDeliveryFailureCause"])
		dead[from] = append(dead[from], n)
	}
	return dead
}

// drained waits until the queues whose names end so are empty.
func drained(ctx context.Context, t *testing.T, c *proc.Cluster, suffix string) {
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
