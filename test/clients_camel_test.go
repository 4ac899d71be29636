package test

import (
	"bufio"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestCamelRequests opens QUORATE_CAMEL requests on one reply queue, and kills the master when a tenth of them is answered.
func TestCamelRequests(t *testing.T) {
	size, err := strconv.Atoi(os.Getenv("QUORATE_CAMEL"))
	if err != nil {
		t.Skip("make suite NAME=camel runs this test")
	}
	classes := jmsClient(t, "6.4.1", "camel")
	openWire := func(c *proc.Cluster) string { return "failover:(tcp://" + strings.Join(c.OpenWire(), ",tcp://") + ")" }
	amqp := func(c *proc.Cluster) string {
		return "failover:(amqp://" + strings.Join(c.AMQP(), ",amqp://") + ")?jms.prefetchPolicy.all=10"
	}
	for _, c := range []struct {
		name, options string
		url           func(*proc.Cluster) string
		requests      int
	}{
		{"exclusive", "replyToType=Exclusive", openWire, size},
		{"shared with a fixed selector", "replyToDestinationSelectorName=requester", openWire, size},
		{"shared", "replyToType=Shared", openWire, min(size, 500)},       // ActiveMQ's client cannot encode a longer selector
		{"shared over AMQP", "replyToType=Shared", amqp, min(size, 600)}, // beyond that length; Camel needs a new consumer for each reply
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx := timeout(t, 15*time.Minute)
			cluster := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true, AMQP: true, LongTimeouts: true})
			cluster.Start()
			master := cluster.Master(ctx)
			for _, n := range cluster.Others(master) {
				cluster.Attached(ctx, n, 0)
			}
			app := jmsProgram(ctx, classes, "Quotes", c.url(cluster), strconv.Itoa(c.requests), c.options)
			out, err := app.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := app.Start(); err != nil {
				t.Fatal(err)
			}
			last := ""
			for lines := bufio.NewScanner(out); lines.Scan(); last = lines.Text() {
				if last != "" {
					continue
				}
				if err := master.Kill(); err != nil {
					t.Error(err)
				}
			}
			if err := app.Wait(); err != nil {
				t.Errorf("%v after the line %q", err, last)
			}
			t.Logf("%s of %d requests were answered", last, c.requests)
		})
	}
}
