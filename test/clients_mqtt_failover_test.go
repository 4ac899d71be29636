package test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestMQTTFailover kills the master repeatedly while MQTT clients publish and subscribe. Confirmed
// messages must arrive in order, and exactly once with QoS 2.
func TestMQTTFailover(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 10*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, MQTT: true})
	startComplete(ctx, t, c)
	var runs []*load.Run
	for qos := byte(1); qos <= 2; qos++ {
		run := load.Start(ctx, load.Plan{MQTT: c.MQTT(), QoS: qos, Name: fmt.Sprintf("qos%d.", qos), Queues: []string{fmt.Sprintf("home/%d", qos), fmt.Sprintf("work/%d", qos)},
			Producers: 3, Consumers: 1, Window: 20, Size: 256})
		defer run.Stop()
		runs = append(runs, run)
	}
	progress := func() {
		for _, run := range runs {
			waitConfirmed(ctx, t, run, 300)
		}
	}
	for range rounds(shortOrLong(1, 2)) {
		progress()
		master := c.Master(ctx)
		kill(t, master)
		mark := master.Log.Mark()
		progress()
		c.Start(master)
		c.Attached(ctx, master, mark)
	}
	for _, run := range runs {
		drainAndCheck(ctx, t, run)
	}
}
