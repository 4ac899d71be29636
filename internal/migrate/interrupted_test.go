package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/openwire"
)

// The progress records of a subscription whose move was interrupted are kept while other
// subscriptions move, even if the name of one subscription is a prefix of another's.
func TestInterruptedSubscriptionAmongOthers(t *testing.T) {
	for name, asActiveMQ := range map[string]bool{"one by one": false, "together": true} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = asActiveMQ
			topics := map[string]string{"c1": "t", "c10": "t"}
			if asActiveMQ { // the subscriptions of one topic would move in one batch
				topics["c10"] = "t0"
			}
			read := func(s *testBroker, client string) []string {
				c := s.client(client)
				defer c.disconnect()
				return s.texts(c, &wire.ConsumerInfo{Destination: topic(topics[client]), SubscriptionName: "s"})
			}
			for client := range topics {
				read(from, client) // creates the subscription
			}
			from.fill(topic("t"), 1)
			if asActiveMQ {
				from.fill(topic("t0"), 1)
			}
			if !runUntilKilled(t, o, "sent", 2) {
				t.Fatal("the run was not interrupted")
			}
			move(t, o)
			for client := range topics {
				if got := read(to, client); !slices.Equal(got, numbers(1)) {
					t.Errorf("%s has %q, want one message", client, got)
				}
			}
		})
	}
}

// Messages that move back and then forward again are not mistaken for those of an interrupted
// migration.
func TestReverseMoveAfterInterruption(t *testing.T) {
	from, to, o := startBrokers(t)
	info := func() *wire.ConsumerInfo { return &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"} }
	c := from.client("c")
	from.consumeAll(c, info()) // creates the subscription
	c.disconnect()
	from.fill(topic("t"), 1)
	if !runUntilKilled(t, o, "committed", 1) {
		t.Fatal("the run was not interrupted")
	}
	back := Options{From: to.Broker, To: from.Broker}
	if _, err := Run(testContext(t), back); err == nil || !strings.Contains(err.Error(), "finish that migration first") {
		t.Errorf("reverse migration: %v", err)
	}
	for _, direction := range []Options{o, back, o} {
		move(t, direction)
	}
	if got := to.texts(to.client("c"), info()); !slices.Equal(got, numbers(1)) {
		t.Errorf("%q arrived, want one message", got)
	}
}

// Because of message priorities, two subscriptions may deliver the same messages in different
// orders. The merger must handle this.
func TestMergeOfDifferentOrders(t *testing.T) {
	dispatch := func(n int64) *wire.MessageDispatch {
		return &wire.MessageDispatch{Message: &wire.Message{Timestamp: n, MessageID: &wire.MessageID{ProducerID: &wire.ProducerID{}, ProducerSequenceID: n}}}
	}
	g := newMerger([]*stream{{pending: []*wire.MessageDispatch{dispatch(1), dispatch(2)}}, {pending: []*wire.MessageDispatch{dispatch(2), dispatch(1)}}})
	for range 3 {
		if d, leading := g.next(); d == nil {
			t.Fatal("the merge ended early")
		} else {
			g.advance(leading)
		}
	}
}

// The old broker may deliver its only scheduled message to a new queue after the first survey.
func TestJobBecomesDueAfterSurvey(t *testing.T) {
	var surveyed atomic.Bool
	began := time.Now()
	from := start(t, master.Config{Name: "old", Now: func() time.Time {
		if surveyed.Load() {
			return time.Now()
		}
		return began // the job cannot become due yet
	}})
	to := start(t, master.Config{Name: "new"})
	o := Options{From: from.Broker, To: to.Broker}
	from.send(text(queue("empty"), "0"))
	from.drain("empty")
	conn, ctx := from.client(""), testContext(t)
	defer conn.disconnect()
	from.send(text(queue("q"), "0", wire.Property{Name: propDelay, Value: int64(50)}))
	if err := conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: queue("q"), OperationType: wire.RemoveDestination}); err != nil {
		t.Fatal(err)
	}
	waitDelivered := sync.OnceFunc(func() {
		surveyed.Store(true)
		for q := (Queue{Name: "q"}); q.Messages == 0; {
			if err := errors.Join(conn.countQueue(ctx, &q), timing.Sleep(ctx, 10*time.Millisecond)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	o.Takes = func(destination string) bool {
		if destination == "queue://empty" { // the survey has listed the queues
			waitDelivered()
		}
		return true
	}
	move(t, o)
	if got := to.drain("q"); !slices.Equal(got, numbers(1)) {
		t.Errorf("%q arrived, want one message", got)
	}
}

// The old broker may deliver a scheduled message while other scheduled messages are still being
// moved.
func TestJobBecomesDueDuringMove(t *testing.T) {
	from, to, o := startBrokers(t)
	defer func(d time.Duration) { dueMargin = d }(dueMargin)
	dueMargin = 10 * time.Millisecond
	from.send(text(queue("q"), "0", wire.Property{Name: propDelay, Value: int64(1000)}))
	o.interrupt = func(step string) error {
		if step != "held" {
			return nil
		}
		conn, ctx := from.client(""), testContext(t)
		defer conn.disconnect()
		for q := (Queue{Name: "q"}); q.Messages == 0; {
			if err := errors.Join(conn.countQueue(ctx, &q), timing.Sleep(ctx, 10*time.Millisecond)); err != nil {
				return err
			}
		}
		return nil
	}
	move(t, o)
	if got := to.drain("q"); !slices.Equal(got, numbers(1)) {
		t.Errorf("%q arrived, want one message", got)
	}
}

// The delivery of a daily job waits for space in its queue, which the migration then empties.
func TestOverdueDeliveryOfRepeatingJobArrives(t *testing.T) {
	t.Parallel()
	full := policy.Default()
	full.QueueMessages = 1
	from := start(t, master.Config{Name: "old", Policies: policy.Set{Entries: []policy.Entry{{Pattern: "q", Policy: full}}}})
	to := start(t, master.Config{Name: "new"})
	from.send(text(queue("q"), "0"))
	from.send(text(queue("q"), "1", wire.Property{Name: propDelay, Value: int64(1)},
		wire.Property{Name: propPeriod, Value: int64(86_400_000)}, wire.Property{Name: propRepeat, Value: int32(2)}))
	move(t, Options{From: from.Broker, To: to.Broker})
	if got := to.drain("q"); !slices.Equal(got, numbers(2)) {
		t.Errorf("%q arrived, want the pending message and the first delivery", got)
	}
	if jobs := to.jobs(); len(jobs) != 1 || jobs[0].remaining != 1 {
		t.Errorf("the new broker has the jobs %+v, want one with two deliveries", jobs)
	}
}

// sendScheduled sends n messages that are due in one hour, two hours and so on.
func (s *testBroker) sendScheduled(n int) {
	s.t.Helper()
	var all []*wire.Message
	for i := range n {
		all = append(all, text(queue("q"), fmt.Sprint(i), wire.Property{Name: propDelay, Value: int64(3_600_000 * (i + 1))}))
	}
	s.send(all...)
}

// The job with the latest due time moves first, because ActiveMQ can corrupt its scheduler if the
// earliest job is removed before the others.
func TestLatestJobMovesFirst(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(3)
	if !runUntilKilled(t, o, "held", 1) {
		t.Fatal("the run was not interrupted")
	}
	if got := to.drain(Waiting); !slices.Equal(got, []string{"2", "1", "0"}) {
		t.Errorf("the staging queue has the order %q", got)
	}
}

// Scheduled messages do not move to a broker without a scheduler, which would deliver them
// immediately.
func TestNoScheduler(t *testing.T) {
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", NoScheduler: true})
	from.sendScheduled(1)
	if p := move(t, Options{From: from.Broker, To: to.Broker}); len(p.Left) != 1 || p.Left[0].Place != "scheduled messages" {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	if got := to.drain("q"); len(got) > 0 {
		t.Errorf("%q was delivered immediately", got)
	}
}

// A migration refuses to continue if the staging queue holds scheduled messages from a different
// old broker.
func TestStagedJobsOfAnotherBroker(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(1)
	if !runUntilKilled(t, o, "held", 1) {
		t.Fatal("the run was not interrupted")
	}
	other := start(t, master.Config{Name: "other"})
	if _, err := Run(testContext(t), Options{From: other.Broker, To: to.Broker}); err == nil || !strings.Contains(err.Error(), "finish that migration first") {
		t.Errorf("migration from another broker: %v", err)
	}
}

// A cancelled run leaves no messages locked in a prepared branch.
func TestCancelReleasesBatch(t *testing.T) {
	from, _, o := startBrokers(t)
	from.fill(queue("q"), 10)
	ctx, end := context.WithCancel(testContext(t))
	o.interrupt = func(step string) error {
		end()
		return ctx.Err()
	}
	if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) {
		t.Errorf("Run returned %v, want context.Canceled", err)
	}
	if got := from.drain("q"); !slices.Equal(got, numbers(10)) {
		t.Errorf("the old broker has %q, want ten messages", got)
	}
}

// A run that is cancelled during a commit counts the batch, because no later run finds it.
func TestCancelCountsLastBatch(t *testing.T) {
	for _, c := range []struct {
		place      *wire.Destination
		asActiveMQ bool
	}{{queue("q"), false}, {topic("t"), false}, {topic("t"), true}} {
		from, _, o := startBrokers(t)
		from.pending("c", "s", "t")
		from.fill(c.place, 1)
		ctx, cancel := context.WithCancel(testContext(t))
		moved := 0
		o.asActiveMQ, o.Moved = c.asActiveMQ, func(_ string, messages, _ int) { moved += messages }
		o.interrupt = func(step string) error {
			if step == "sent" {
				cancel()
			}
			return nil
		}
		if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) || moved != 1 {
			t.Errorf("%s: Run counted %d messages and returned %v", c.place.Name, moved, err)
		}
	}
}

func TestCancelBeforeReconnectReleasesBatch(t *testing.T) {
	from, to, o := startBrokers(t)
	from.fill(queue("q"), 10)
	var first atomic.Pointer[net.Conn]
	o.From.URL = "failover:(" + from.URL + ")"
	o.To.URL = "failover:(tcp://" + to.node.Serve(func(ctx context.Context, conn net.Conn) {
		first.CompareAndSwap(nil, &conn)
		_ = openwire.Serve(ctx, conn, to.node.Broker, openwire.Options{BrokerName: "new"})
	}) + ")"
	o.interrupt = func(string) error {
		_ = (*first.Load()).Close()
		return nil
	}
	runUntilWarning(t, o, "the connection was lost")
	if got := from.drain("q"); !slices.Equal(got, numbers(10)) {
		t.Errorf("the old broker has %q, want ten messages", got)
	}
}

// A run that has never reached both brokers has no batch, so it does not wait for them again.
func TestCancelBeforeFirstConnection(t *testing.T) {
	_, to, o := startBrokers(t)
	var attempts atomic.Int32
	o.To.URL = "failover:(tcp://" + to.node.Serve(func(_ context.Context, conn net.Conn) {
		attempts.Add(1)
		_ = conn.Close()
	}) + ")"
	runUntilWarning(t, o, "waiting for a broker")
	if n := attempts.Load(); n != 1 {
		t.Errorf("Run connected %d times, want once", n)
	}
}

// runUntilWarning cancels a run when it prints the warning.
func runUntilWarning(t *testing.T, o Options, warning string) {
	t.Helper()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	o.Say = func(text string) {
		if strings.Contains(text, warning) {
			cancel()
		}
	}
	if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) {
		t.Errorf("Run returned %v, want context.Canceled", err)
	}
}

// A migration's progress records and staged jobs do not expire, even if the new broker overwrites
// timestamps and sets a short time to live.
func TestStampingBroker(t *testing.T) {
	from := start(t, master.Config{Name: "old"})
	to := start(t, master.Config{Name: "new", Stamp: policy.Stamp{On: true, ZeroTTL: time.Millisecond}})
	o := Options{From: from.Broker, To: to.Broker}
	from.fill(queue("q"), 10)
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("the run was not interrupted")
	}
	move(t, o)
	if got := to.drain("q"); !slices.Equal(got, numbers(10)) {
		t.Errorf("%q arrived, want ten messages", got)
	}
	m := text(queue("q"), "0", wire.Property{Name: propDelay, Value: int64(7_200_000)})
	m.Timestamp -= 3_600_000 // ActiveMQ reports only this time for a job
	from.send(m)
	if !runUntilKilled(t, o, "held", 1) {
		t.Fatal("the run was not interrupted")
	}
	held := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue(Waiting)})
	if len(held) != 1 {
		t.Fatalf("the staging queue has %d messages, want 1", len(held))
	}
	if j, err := readJob(held[0].Message); err != nil || j.listed.Timestamp != m.Timestamp {
		t.Errorf("the timestamp is %d, want %d: %v", j.listed.Timestamp, m.Timestamp, err)
	}
}

// A run that is interrupted in records.refresh leaves its marker. The marker would make the new
// broker look like the target of an unfinished migration.
func TestMarkerOfInterruptedRunIsDeleted(t *testing.T) {
	_, to, o := startBrokers(t)
	marker, err := (&record{name: newBatchName(), from: to.client("").String()}).message()
	if err != nil {
		t.Fatal(err)
	}
	to.send(marker)
	move(t, o)
	to.expectNoRecords()
}

// A staged job leaves the old scheduler during an interruption, or a restore has brought its record back.
func TestJobEndsDuringInterruption(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.sendScheduled(3)
	if !runUntilKilled(t, o, "held", 1) {
		t.Fatal("nothing was staged")
	}
	if err := from.client("").sendJobRequest(testContext(t), "REMOVE", from.jobs()[0]); err != nil {
		t.Fatal(err)
	}
	move(t, o)
	if p, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || p.Scheduled != 3 || to.flaggedJobs() != 1 {
		t.Errorf("got %+v, %v, want 3 scheduled messages, one of them flagged", p, err)
	}
}

// The branch of a batch that has arrived is gone, and the old broker has its message again without a
// flag, as ActiveMQ can after an operator's rollback. A further interruption must not hide that.
func TestRolledBackBatchIsFlagged(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	m := text(queue("q"), "again")
	from.send(m)
	if !runUntilKilled(t, o, "committed", 1) {
		t.Fatal("the run was not interrupted")
	}
	o.cleanUp(testContext(t)) // also waits until the killed consumer can prefetch nothing
	if err := from.client("").Ask(testContext(t), m); err != nil {
		t.Fatal(err)
	}
	from.send(text(queue("q"), "new"))
	move(t, o)
	var flags []bool
	for _, d := range to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("q")}) {
		flags = append(flags, d.RedeliveryCounter > 0)
	}
	if want := []bool{false, true, false}; !slices.Equal(flags, want) {
		t.Errorf("the redelivered flags are %v, want %v", flags, want)
	}
	to.expectNoRecords()
}

// An interrupted run has removed a job, whose three deliveries have since become due.
func TestJobBecomesDueDuringInterruption(t *testing.T) {
	t.Parallel()
	_, to, o := startBrokers(t)
	ctx, staged := testContext(t), time.Now().Add(-time.Hour)
	j := &job{delay: 60_000, period: 1, repeat: 2, held: staged, listed: text(stagingQueue, "m")}
	j.listed.Timestamp, j.listed.OriginalDestination = staged.UnixMilli(), queue("q")
	(&mover{opt: &o}).markInDoubt([]*job{j})
	m, err := j.message(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	to.send(m)
	conn := to.client("")
	for q := (Queue{Name: "q"}); q.Messages < 3; {
		if err := conn.countQueue(ctx, &q); err != nil {
			t.Fatal(err)
		}
	}
	for i, d := range to.consumeAll(conn, &wire.ConsumerInfo{Destination: queue("q")}) {
		if d.RedeliveryCounter == 0 || i > 2 {
			t.Errorf("delivery %d has the counter %d, want three flagged deliveries", i, d.RedeliveryCounter)
		}
	}
}

func TestSurveyReconnects(t *testing.T) {
	from := start(t, master.Config{Name: "old"})
	from.fill(queue("q"), 2)
	var first atomic.Pointer[net.Conn]
	address := from.node.Serve(func(ctx context.Context, conn net.Conn) {
		first.CompareAndSwap(nil, &conn)
		_ = openwire.Serve(ctx, conn, from.node.Broker, openwire.Options{BrokerName: "old"})
	})
	p, err := Survey(testContext(t), Options{From: Broker{URL: "failover:(tcp://" + address + ")"}, Takes: func(string) bool {
		_ = (*first.Load()).Close()
		return true
	}})
	if err != nil || len(p.Queues) != 1 || p.Queues[0].Messages != 2 {
		t.Errorf("Survey = %+v, %v", p, err)
	}
}
