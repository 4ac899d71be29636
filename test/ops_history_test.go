package test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// consumeOrders passes n messages through a queue. Their correlation ids are order-0, order-1, and so on.
func consumeOrders(t *testing.T, addr string, n int) {
	t.Helper()
	errs := make(chan error, 2)
	go func() {
		errs <- sendWith(addr, "/queue/orders", 0, n, 100, func(n int) []string { return []string{"correlation-id", "order-" + strconv.Itoa(n)} })
	}()
	go func() { errs <- receive(addr, "/queue/orders", 0, n) }()
	if err := errors.Join(<-errs, <-errs); err != nil {
		t.Fatal(err)
	}
}

// wantOrderTraced checks that the trace of an order names the connections that have sent and acknowledged it.
func wantOrderTraced(ctx context.Context, t *testing.T, n *proc.Node, order int) {
	t.Helper()
	out, err := quorate(ctx, "message", "trace", "order-"+strconv.Itoa(order), "--json", "--data", n.Dir)
	var trace api.Trace
	if err := errors.Join(err, json.Unmarshal([]byte(out), &trace)); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var steps, clients []string
	for _, e := range trace.Events {
		if e.Kind != "delivered" && e.Client != nil && e.Client.Address != "" {
			steps, clients = append(steps, e.Kind+e.Reason), append(clients, e.Client.Address)
		}
	}
	if strings.Join(steps, " ") != "enqueued leftacknowledged" || clients[0] == clients[1] {
		t.Fatalf("the trace lacks the sender or the consumer: %s", out)
	}
}

// TestTraceSurvivesItsMaster traces consumed messages while their master stays down, and after a crash of all nodes.
func TestTraceSurvivesItsMaster(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 2*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Extra: `logSize="1 mb" generationSize="1 mb"`})
	c.Start()
	first := c.Master(ctx)
	const orders = 10_000 // the log drops the first ones
	consumeOrders(t, first.Stomp, orders)
	others := c.Others(first)
	for _, victims := range [][]*proc.Node{{first}, others} {
		for _, n := range victims {
			if err := n.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		if len(victims) > 1 {
			c.Start(others...)
		}
		c.Master(ctx)
		wantOrderTraced(ctx, t, others[0], 17)
		wantOrderTraced(ctx, t, others[1], orders-1)
	}
}

// TestTraceAmongManyMessages finds one correlation id among QUORATE_TRACED consumed messages, after a restart.
func TestTraceAmongManyMessages(t *testing.T) {
	if os.Getenv("QUORATE_TRACED") == "" {
		t.Skip("a benchmark: set QUORATE_TRACED")
	}
	const maxSearch = 10 * time.Second
	orders := envInt("QUORATE_TRACED", 0)
	ctx := timeout(t, time.Minute+time.Duration(orders)*time.Millisecond)
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true})
	n := c.Nodes[0]
	n.Args = append(n.Args, "--history-limit", strconv.Itoa(max(orders*1000, 1<<20)))
	c.Start()
	consumeOrders(t, c.Master(ctx).Stomp, orders)
	if err := n.Kill(); err != nil {
		t.Fatal(err)
	}
	c.Start()
	c.Master(ctx)
	used, err := n.CPU()
	began := time.Now()
	wantOrderTraced(ctx, t, n, orders/100)
	took := time.Since(began)
	after, cpuErr := n.CPU()
	peak, peakErr := n.PeakRSS()
	st, statusErr := n.Status(ctx)
	if err := errors.Join(err, cpuErr, peakErr, statusErr); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages in a history of %d MB: found in %v with %v of processor time, peak resident memory %d MB",
		orders, st.Store.History.Bytes>>20, took.Round(time.Millisecond), after-used, peak>>20)
	if took > maxSearch || peak > residentLimit() {
		t.Errorf("want at most %v and %d MB", maxSearch, residentLimit()>>20)
	}
}
