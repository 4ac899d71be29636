package migrate

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A queue with continuous producers does not prevent other queues from moving.
func TestBusyQueue(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	o.timeSlice = time.Nanosecond
	from.fill(queue("a.live"), 10)
	from.fill(queue("stock"), 10)
	batches, moved := 0, 0
	o.interrupt = func(step string) error {
		if step != "committed" {
			return nil
		}
		if batches, moved = batches+1, moved+len(to.drain("stock")); moved >= 10 || batches == 50 {
			return errKilled
		}
		from.fill(queue("a.live"), 10) // the next batch does not find the queue empty
		return nil
	}
	if _, err := Run(testContext(t), o); !errors.Is(err, errKilled) || moved != 10 {
		t.Errorf("%d of the other queue's 10 messages have moved after %d batches: %v", moved, batches, err)
	}
}

func TestWildcardQueuesMoveAsTheyAre(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.drain("Consumer.*.VirtualTopic.t")
	from.fill(queue("orders.*"), 2)
	from.fill(queue("orders.a"), 3)
	move(t, o)
	to.send(text(topic("VirtualTopic.t"), "1"))
	for _, want := range []Queue{{Name: "orders.b", Messages: 2}, {Name: "orders.a", Messages: 3}, {Name: "Consumer.*.VirtualTopic.t", Messages: 1}} {
		if got := to.drain(want.Name); len(got) != want.Messages {
			t.Errorf("%s delivers %q, want %d messages", want.Name, got, want.Messages)
		}
	}
}

func TestQueueNamedLikeABrokerTopic(t *testing.T) {
	from, to, o := startBrokers(t)
	for _, name := range []string{"ActiveMQ.Advisory.Archive", "ActiveMQ.Scheduler.Replies"} {
		from.fill(queue(name), 1)
		if left, got := move(t, o).Left, to.drain(name); len(got) != 1 {
			t.Errorf("%s has %q; left: %v", name, got, left)
		}
	}
}

// A broker without a scheduler stores the messages that the new broker would execute as requests.
func TestStoredSchedulerRequestStays(t *testing.T) {
	for _, place := range []*wire.Destination{queue("activemq.scheduler.management"), schedulerTopic} {
		from, to := start(t, master.Config{Name: "old", NoScheduler: true}), start(t, master.Config{Name: "new"})
		from.pending("c", "s", schedulerTopic.Name)
		to.send(text(queue("q"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
		from.send(text(place, "", wire.Property{Name: propAction, Value: "REMOVEALL"}))
		o := Options{From: from.Broker, To: to.Broker, Takes: func(d string) bool { return d == destinationURI(place) }}
		o.interrupt = func(step string) error { return map[string]error{"sent": errKilled}[step] }
		if p, err := Run(testContext(t), o); err != nil || len(p.Left) != 1 || len(to.jobs()) != 1 {
			t.Errorf("%s: the new broker has %d of 1 jobs; %v", place.Name, len(to.jobs()), err)
		}
	}
}

// The command's consumer awaits no dispatch delay, and attracts no messages from a virtual topic or through a bridge.
func TestSourceConsumerIsNoApplication(t *testing.T) {
	const name = "Consumer.A.VirtualTopic.t"
	p := policy.Default()
	p.TimeBeforeDispatch = time.Hour
	cfg := master.Config{Name: "old", Policies: policy.Set{Default: &policy.Entry{Policy: p}}}
	cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	cfg.Virtual.Topics[0].SelectorAware = true
	from, to := start(t, cfg), start(t, master.Config{Name: "new"})
	from.fill(queue(name), 1)
	advisories, err := from.client("").subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("ActiveMQ.Advisory.Consumer.Queue." + name), PrefetchSize: 1})
	if err != nil {
		t.Fatal(err)
	}
	publish := sync.OnceFunc(func() { from.send(text(topic("VirtualTopic.t"), "unselected")) })
	move(t, Options{From: from.Broker, To: to.Broker, Moved: func(string, int, int) { publish() }})
	if got := to.drain(name); len(got) != 1 {
		t.Errorf("the new broker has %q", got)
	}
	d, err := advisories.next(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	if hops := len(d.Message.DataStructure.(*wire.ConsumerInfo).BrokerPath); hops < 10 {
		t.Errorf("a bridge with a consumerTTL above %d would serve the command", hops)
	}
}

// A broker without a scheduler stores a message with its scheduling properties.
func TestRollbackSchedulesNoPendingMessage(t *testing.T) {
	from, to := start(t, master.Config{Name: "old", NoScheduler: true}), start(t, master.Config{Name: "new"})
	from.pending("c", "s", "t")
	for _, p := range []wire.Property{{Name: propDelay, Value: int64(3_600_000)}, {Name: propPeriod, Value: "3600000"}, {Name: propCron, Value: "0 0 1 1 *"}} {
		from.send(text(queue("q"), p.Name, p), text(topic("t"), p.Name, p))
	}
	left := move(t, Options{From: from.Broker, To: to.asActiveMQ("new")}).Left
	if queued, published := to.drain("q"), to.pending("c", "s", "t"); len(queued) != 3 || len(published) != 3 || len(to.jobs()) > 0 {
		t.Errorf("the queue has %q, the subscription %q, and the scheduler %d jobs; left: %v", queued, published, len(to.jobs()), left)
	}
}

func TestRollbackWarnsOfNonPersistentMessages(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	m, said := text(queue("a"), "0"), ""
	m.Persistent = false
	from.send(m, text(queue("b"), "1"))
	o.To, o.Say = to.asActiveMQ("new"), func(text string) { said += text }
	if left := move(t, o).Left; len(left) > 0 || !strings.Contains(said, "queue://a has non-persistent") || strings.Contains(said, "queue://b") {
		t.Errorf("left %v; the warnings are %q", left, said)
	}
}
