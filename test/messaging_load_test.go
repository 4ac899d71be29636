package test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestMessagingUnderLoad kills the master repeatedly while many kinds of traffic run. Every
// confirmed message must be delivered, and no acknowledged message may be redelivered. Order must
// be kept per producer and per message group wherever it is guaranteed, even if consumers
// disconnect.
func TestMessagingUnderLoad(t *testing.T) {
	t.Parallel()
	const virtualQueue = "/queue/Consumer.L.VirtualTopic.Load"
	ctx := timeout(t, 10*time.Minute)
	c := proc.New(t, setup(proc.Setup{Nodes: 3, LongTimeouts: true}))
	master := startComplete(ctx, t, c)
	plan := load.Plan{Addrs: c.Addrs(), Producers: 2, Consumers: 2, Window: 2, Size: 200, Prefetch: 20, Rate: 200, Burst: true, NoHeartBeats: true}
	durable := []string{"activemq.subscriptionName", "load", "selector", "JMSPriority = 4"}
	early, err := wire.DialClient(master.Stomp, "client-id", "load")
	if err != nil {
		t.Fatal(err)
	}
	// Create these subscriptions first, because they receive only messages sent after their
	// creation.
	for _, headers := range [][]string{
		{"id", "1", "destination", virtualQueue, "selector", "FALSE"},
		append([]string{"id", "2", "destination", "/topic/load.durable"}, durable...),
	} {
		if err := early.Do(ctx, "SUBSCRIBE", nil, headers...); err != nil {
			t.Fatal(err)
		}
	}
	early.Leave(ctx) // the subscriptions acknowledge automatically, so they must end before the first send
	runs := map[string]*load.Run{}
	ordered := map[string]bool{}
	begin := func(name string, inOrder bool, change func(p *load.Plan)) {
		p := plan
		p.Queues = []string{"/queue/load." + name}
		change(&p)
		runs[name], ordered[name] = load.Start(ctx, p), inOrder
	}
	begin("groups", true, func(p *load.Plan) {
		p.Producers, p.Consumers, p.Hasty = 4, 3, 100
		p.Headers = func(k checker.Key) []string { return []string{"JMSXGroupID", k.Producer} }
	})
	begin("exclusive", true, func(p *load.Plan) {
		p.Consumers, p.Hasty = 3, 100
		p.Subscribe = func(int) []string { return []string{"activemq.exclusive", "true"} }
	})
	begin("selectors", true, func(p *load.Plan) {
		p.Headers = func(k checker.Key) []string { return []string{"from", k.Producer} }
		p.Subscribe = func(i int) []string { return []string{"selector", fmt.Sprintf("from = 'p%d'", i)} }
	})
	begin("wildcards", true, func(p *load.Plan) {
		p.Queues = []string{"/queue/load.wild.1", "/queue/load.wild.2"}
		p.From, p.Consumers = []string{"/queue/load.wild.*"}, 1
	})
	begin("virtual", true, func(p *load.Plan) {
		p.Queues, p.From, p.Consumers = []string{"/topic/VirtualTopic.Load"}, []string{virtualQueue}, 1
	})
	begin("delayed", false, func(p *load.Plan) {
		p.Headers = func(k checker.Key) []string { return delayHeaders(time.Duration(k.Seq%10) * 100 * time.Millisecond) }
	})
	begin("durable", true, func(p *load.Plan) {
		p.Queues, p.Consumers = []string{"/topic/load.durable"}, 1
		p.Connect = []string{"client-id", "load"}
		p.Subscribe = func(int) []string { return durable }
	})
	begin("transactions", false, func(p *load.Plan) {
		p.Queues, p.Tx = []string{"/queue/priority.load"}, 5
		p.Headers = func(k checker.Key) []string { return []string{"priority", fmt.Sprint(k.Seq % 10)} }
	})
	progress := func() { // long enough for consumers with Hasty to reconnect
		targets := map[*load.Run]int{}
		for _, run := range runs {
			_, confirmed, _ := run.History.Counts()
			targets[run] = confirmed + 400
		}
		for run, target := range targets {
			_, confirmed, _ := run.History.Counts()
			waitConfirmed(ctx, t, run, target-confirmed)
		}
	}
	for range rounds(shortOrLong(1, 2)) {
		progress()
		kill(t, master)
		dead := master
		master = c.Master(ctx)
		progress()
		mark := dead.Log.Mark()
		c.Start(dead)
		c.Attached(ctx, dead, mark)
	}
	for _, run := range runs {
		run.StopProducers()
	}
	for name, run := range runs {
		if err := run.Drain(ctx); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		run.Stop()
		for _, violation := range run.History.Check(ordered[name]) {
			t.Errorf("%s: %s", name, violation)
		}
		sent, confirmed, received := run.History.Counts()
		t.Logf("%s: %d sent, %d confirmed, %d received", name, sent, confirmed, received)
	}
}
