package trial

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/test/torture/internal/crowd"
)

// traffic is a set of clients and their histories.
type traffic interface {
	Confirmed(ctx context.Context, n int) error
	Gap(from, to time.Time) time.Duration
	Counts() (sent, confirmed, received int)
	Jumped(by time.Duration)
	Judge(ctx context.Context) []string
	Stop()
}

// startClients starts the clients.
func (r *trial) startClients(c *proc.Cluster) {
	var t traffic
	ctx := context.WithoutCancel(r.ctx) // a run that is interrupted still gets its final checks
	if r.Crowd > 0 {
		t = crowd.Start(ctx, crowd.Options{Addrs: c.Addrs(), Connections: r.Crowd, Queues: max(r.Crowd/10, 1), Rate: r.Rate})
	} else {
		openWire := load.OpenWire{Share: r.OpenWire}
		if r.OpenWire > 0 {
			openWire.Addrs = c.OpenWire()
		}
		amqp := load.OpenWire{Share: r.AMQP}
		if r.AMQP > 0 {
			amqp.Addrs = c.AMQP()
		}
		var devices []string
		if r.MQTT {
			devices = c.MQTT()
		}
		t = load.StartAll(ctx, load.Traffic{Addrs: c.Addrs(), OpenWire: openWire, AMQP: amqp, MQTT: devices, Rate: r.Rate, Seed: r.Seed, Depths: c.Depths, AllClients: r.AllClients})
	}
	r.Cleanup(t.Stop)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.traffic = t
}

// reconnectTimeout is how long thousands of clients may take to reconnect.
const reconnectTimeout = 2 * time.Minute

// crowd injects a fault every 30 seconds and records how long all clients take to reconnect.
func (r *trial) crowd() {
	c := r.traffic.(*crowd.Crowd)
	back := func(from time.Time) time.Duration {
		ctx, cancel := context.WithTimeout(r.ctx, reconnectTimeout)
		defer cancel()
		if err := c.Back(ctx); err != nil && r.ctx.Err() == nil {
			r.violation("after %v %v", reconnectTimeout, err)
		}
		return time.Since(from)
	}
	r.phase("connecting")
	r.logEvent("all %d clients are connected after %v", r.Crowd, back(time.Now()).Round(time.Millisecond))
	for i := 0; r.shouldContinue(); i++ {
		r.phase("running")
		next := time.Now().Add(30 * time.Second)
		f := r.nemesis.Faults[i%len(r.nemesis.Faults)]
		if timing.Sleep(r.ctx, 5*time.Second) != nil {
			return
		}
		r.phase(f.Name)
		from := time.Now()
		r.nemesis.Survey(r.ctx, f, surveyDuration)
		r.recordRound([]string{f.Name}, r.awaitRecovery(from, f.Name))
		took := back(from)
		r.logEvent("all clients have reconnected after %v", took.Round(time.Millisecond))
		r.mu.Lock()
		r.state.Back = appendTime(r.state.Back, f.Name, took)
		r.mu.Unlock()
		_ = timing.Sleep(r.ctx, time.Until(next))
	}
	r.checkHistory()
}
