package master

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// delayed returns a message with a delay of ms milliseconds.
func delayed(d message.Destination, body string, ms int) *message.Message {
	m := persistent(d, body)
	m.Properties = []message.Property{{Name: propDelay, Value: fmt.Sprint(ms)}}
	return m
}

// A delayed message that is resent after a failover is delivered once.
func TestDelayedDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := queueNamed("q")
		send := func() {
			t.Helper()
			c := r.connect("")
			if err := wait(t, func(done func(error)) {
				if err := c.c.Send(broker.Producer{Name: "p", Sequence: 1}, delayed(d, "1", 1000), nil, done); err != nil {
					done(err)
				}
			}); err != nil {
				t.Fatal(err)
			}
		}
		send()
		r.failover()
		send()
		c := r.connect("")
		c.subscribe(broker.Spec{Destination: d})
		time.Sleep(time.Minute)
		c.expect("1")
		c.nothing(r)
	})
}

// A scheduled message whose body is stored in several parts reaches each queue intact.
func TestDelayedBigBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		body := string(bytes.Repeat([]byte("0123456789"), store.PartSize/4))
		d := message.Destination{Kind: message.Queue, Name: "a,b"}
		c := r.connect("")
		m := delayed(d, body, 1000)
		m.ID = "ID:1"
		c.send(m, nil)
		r.failover()
		c = r.connect("")
		time.Sleep(2 * time.Second)
		for _, name := range []string{"a", "b"} {
			c.subscribe(broker.Spec{Destination: queueNamed(name)})
			ack(t, c.expect(body)[0], false)
		}
	})
}

// With NoScheduler, the scheduling properties are ignored, and the management destination is an
// ordinary topic.
func TestNoScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.NoScheduler = true })
		d := queueNamed("q")
		c := r.connect("")
		c.subscribe(broker.Spec{Destination: d})
		for _, m := range []*message.Message{delayed(d, "1", 1000), delayed(d, "1", 1000).With(propReachOf, "queue://q")} {
			c.send(m, nil)
			ack(t, c.expect("1")[0], false)
		}
		c.subscribe(broker.Spec{Destination: topicNamed(broker.JobDestination)})
		m := volatileMessage(topicNamed(broker.JobDestination), "2")
		m.Properties = []message.Property{{Name: propAction, Value: actionRemoveAll}}
		c.send(m, nil)
		c.expect("2")
	})
}

// Scheduled messages with the same due time are delivered once each, in send order, even if they
// fill many pages. A message that is scheduled in the meantime is delivered too.
func TestManyDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		const n = 3000
		d := queueNamed("q")
		c := r.connect("")
		ch := make(chan error, n)
		for i := range n {
			m := persistent(d, fmt.Sprint(i))
			m.Properties = []message.Property{{Name: propDelay, Value: int64(5000)}}
			if err := c.c.Send(broker.Producer{}, m, nil, func(err error) { ch <- err }); err != nil {
				t.Fatal(err)
			}
		}
		for range n {
			if err := await(t, ch); err != nil {
				t.Fatal(err)
			}
		}
		resume := r.log.pause()
		time.Sleep(6 * time.Second)
		early := make(chan error, 1)
		if err := c.c.Send(broker.Producer{}, delayed(d, "early", 0), nil, func(err error) { early <- err }); err != nil {
			t.Fatal(err)
		}
		resume()
		if err := await(t, early); err != nil {
			t.Fatal(err)
		}
		c.subscribe(broker.Spec{Destination: d, Prefetch: 2 * n})
		seen := 0
		for range n + 1 {
			dl := await(t, c.got)
			if body := bodyOf(dl); body != "early" {
				if body != fmt.Sprint(seen) {
					t.Fatalf("got %s, want %d", body, seen)
				}
				seen++
			}
		}
		c.nothing(r)
		if u := r.st.Usage(); u.Jobs != 0 {
			t.Fatalf("%d jobs are left", u.Jobs)
		}
	})
}

// A message that is resent with the same duplicate id is stored once. This also holds with a delay,
// in a transaction, and across a failover.
func TestDuplicateIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := queueNamed("q")
		send := func(m *message.Message, id string, inTx bool) {
			t.Helper()
			c := r.connect("")
			var tx broker.Tx
			if inTx {
				var err error
				if tx, err = c.c.Begin(); err != nil {
					t.Fatal(err)
				}
			}
			if err := wait(t, func(done func(error)) {
				if err := c.c.Send(broker.Producer{ID: id}, m, tx, done); err != nil {
					done(err)
				}
			}); err != nil {
				t.Fatal(err)
			}
			if inTx {
				if err := wait(t, tx.Commit); err != nil {
					t.Fatal(err)
				}
			}
		}
		for i := range 3 {
			send(persistent(d, "now"), "a", i == 0)
			send(delayed(d, "later", 1000), "b", i == 1)
			r.failover()
		}
		send(persistent(queueNamed("other"), "elsewhere"), "a", false)
		c := r.connect("")
		c.subscribe(broker.Spec{Destination: d})
		ack(t, c.expect("now")[0], false)
		time.Sleep(time.Minute)
		ack(t, c.expect("later")[0], false)
		c.nothing(r)
		c.subscribe(broker.Spec{Destination: queueNamed("other")})
		c.expect("elsewhere")
		wantKind(t, c.c.Send(broker.Producer{ID: string(make([]byte, broker.MaxDuplicateID+1))}, persistent(d, "x"), nil, nil), broker.KindInvalidArgument)
	})
}

// The error for a full store includes the size of the scheduled messages.
func TestScheduledMessagesHoldDisk(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").send(delayed(queueNamed("q"), "1", 3600_000), nil)
	top := largestHolders(storeHolders(r.b.current()))
	if len(top) != 1 || top[0].n == 0 || !strings.Contains(top[0].String(), "scheduled messages") {
		t.Fatal(top)
	}
}

// The scheduler sleeps while maxJobsInFlight deliveries are in flight.
func TestSchedulerWaitsForTheLog(t *testing.T) {
	r := newRig(t, func(c *Config) { c.NoScheduler = true })
	s := &r.b.current().scheduler
	for i := range maxJobsInFlight {
		s.begin(store.JobPos{Due: 1, ID: store.JobID(i)})
	}
	s.arrived(store.JobPos{Due: 1, ID: maxJobsInFlight})
	if s.sleep(math.MaxInt64) == 0 {
		t.Error("the scheduler spins instead of sleeping")
	}
	s.complete(store.JobPos{Due: 1})
	if wait := s.sleep(math.MaxInt64); wait != 0 || len(s.wake) == 0 {
		t.Errorf("the scheduler sleeps for %v although another delivery may be in flight", wait)
	}
}

// A damagedJobStore cannot read the body of the first job until repaired is set.
type damagedJobStore struct {
	Store
	repaired atomic.Bool
}

func (s *damagedJobStore) JobBody(j *store.Job) ([]byte, error) {
	if j.ID == 1 && !s.repaired.Load() {
		return nil, store.ErrCorrupt
	}
	return s.Store.JobBody(j)
}

func TestDamagedJobDelaysOnlyItsDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damaged := &damagedJobStore{}
		r := newRig(t, func(c *Config) { damaged.Store, c.Store = c.Store, damaged })
		c := r.connect("")
		for i, name := range []string{"a", "a", "b"} {
			c.send(delayed(queueNamed(name), fmt.Sprint(i), 100+i), nil)
		}
		c.subscribe(broker.Spec{Destination: queueNamed("a")})
		c.subscribe(broker.Spec{Destination: queueNamed("b")})
		c.expect("2")
		damaged.repaired.Store(true)
		c.expect("0", "1")
	})
}

// TestSchedules runs the scenarios in testdata/schedules. Each starts at 2000-01-01 00:00 UTC, on a
// fake clock that only the commands advance:
//
//	listen DESTINATION          print and acknowledge the deliveries from now on
//	send DESTINATION BODY [NAME=VALUE …] [volatile] [ttl=SECONDS] [reply=DESTINATION] [tx]
//	commit                      commit the messages that were sent with tx
//	run SECONDS                 advance the clock
//	skip SECONDS                set the wall clock forward, which runs no timers
//	jobs   remove JOB   move JOB SECONDS-FROM-NOW
//	failover [SECONDS]          start a new master after this long without one
//
// Write spaces in a value as "_".
func TestSchedules(t *testing.T) {
	datadriven.Walk(t, "testdata/schedules", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			x := &scheduleScenario{t: t}
			x.deliveries.init()
			x.r = newRig(t, func(c *Config) {
				c.Now = x.clock
				c.MaxRepeat = 100
			})
			x.sender = x.r.connect("")
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				var out strings.Builder
				first := d.Cmd
				for _, a := range d.CmdArgs {
					first += " " + a.String()
				}
				for line := range strings.Lines(first + "\n" + d.Input) {
					if words := strings.Fields(line); len(words) > 0 {
						x.out = &out
						x.do(words)
						synctest.Wait()
						x.printDeliveries()
					}
				}
				return out.String()
			})
		})
	})
}

type scheduleScenario struct {
	t          *testing.T
	r          *rig
	sender     *client
	tx         broker.Tx
	listening  []message.Destination
	deliveries inbox[scenarioDelivery]
	out        *strings.Builder
	skipped    atomic.Int64 // a time.Duration
}

// A scenarioDelivery is one delivery in a scenario. Deliveries are sorted for printing, because the
// order between two destinations is undefined.
type scenarioDelivery struct {
	at   int64
	to   string
	line string
}

// Deliver acknowledges at once.
func (x *scheduleScenario) Deliver(d *broker.Delivery) {
	m := d.Message
	line := fmt.Sprintf("%s %s %s %q", x.now(), m.Destination, m.ID, m.Body)
	if strings.HasPrefix(m.ID, "ID:b-") {
		line = strings.Replace(line, m.ID, "ID:new", 1)
	}
	if !m.Persistent {
		line += " volatile"
	}
	for _, p := range m.Properties {
		line += fmt.Sprintf(" %s=%v", p.Name, p.Value)
	}
	if m.Expiration != 0 {
		line += fmt.Sprintf(" sent=%s expires=%s", x.at(m.Timestamp), x.at(m.Expiration))
	}
	if !m.Original.IsZero() {
		line += " original=" + m.Original.String()
	}
	x.deliveries.post(scenarioDelivery{x.clock().UnixMilli(), m.Destination.String(), line})
	d.Sub.Ack(d, false, nil, nil)
}

func (x *scheduleScenario) Close(error) {}

func (x *scheduleScenario) clock() time.Time {
	return time.Now().UTC().Add(time.Duration(x.skipped.Load()))
}

func (x *scheduleScenario) now() string { return x.at(x.clock().UnixMilli()) }

func (x *scheduleScenario) at(ms int64) string {
	return strings.TrimPrefix(time.UnixMilli(ms).UTC().Format("02 15:04:05.000"), "01 ")
}

func (x *scheduleScenario) printDeliveries() {
	all := x.deliveries.take(nil)
	slices.SortStableFunc(all, func(a, b scenarioDelivery) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.to, b.to)) })
	for _, h := range all {
		fmt.Fprintln(x.out, h.line)
	}
}

func (x *scheduleScenario) listen(d message.Destination) {
	c, err := x.r.b.Connect(broker.ConnInfo{Protocol: "test", Remote: "r"}, x)
	if err != nil {
		x.t.Fatal(err)
	}
	if _, err := c.Subscribe(broker.Spec{Destination: d}); err != nil {
		x.t.Fatal(err)
	}
}

func (x *scheduleScenario) do(words []string) {
	seconds := func(i int) time.Duration {
		d, err := time.ParseDuration(words[i] + "s")
		if err != nil {
			x.t.Fatal(err)
		}
		return d
	}
	switch words[0] {
	case "listen":
		d := x.dest(words[1])
		x.listening = append(x.listening, d)
		x.listen(d)
	case "send":
		x.send(words[1:])
	case "commit":
		x.printError(wait(x.t, x.tx.Commit))
		x.tx = nil
	case "run":
		time.Sleep(seconds(1))
	case "skip":
		x.skipped.Add(int64(seconds(1)))
	case "jobs":
		x.jobs()
	case "remove":
		x.printError(x.r.b.RemoveJob(context.Background(), words[1]))
	case "move":
		x.printError(x.r.b.Reschedule(context.Background(), words[1], x.clock().Add(seconds(2))))
	case "failover":
		x.failover(words)
	default:
		x.t.Fatalf("unknown command %q", words)
	}
}

func (x *scheduleScenario) failover(words []string) {
	x.r.log.failWith(store.ErrUnknown)
	x.r.b.Stop(broker.ErrUnknown)
	x.r.log.failWith(nil)
	if len(words) > 1 {
		d, err := time.ParseDuration(words[1] + "s")
		if err != nil {
			x.t.Fatal(err)
		}
		time.Sleep(d)
	}
	x.r.startMaster()
	x.sender = x.r.connect("")
	for _, d := range x.listening {
		x.listen(d)
	}
}

func (x *scheduleScenario) dest(s string) message.Destination {
	d, err := message.ParseDestination(s)
	if err != nil {
		x.t.Fatal(err)
	}
	return d
}

func (x *scheduleScenario) printError(err error) {
	if err != nil {
		fmt.Fprintln(x.out, err)
	}
}

func (x *scheduleScenario) send(words []string) {
	m := persistent(x.dest(words[0]), words[1])
	m.Timestamp = x.clock().UnixMilli()
	var tx broker.Tx
	for _, w := range words[2:] {
		name, value, _ := strings.Cut(w, "=")
		value = strings.ReplaceAll(value, "_", " ")
		switch name {
		case "volatile":
			m.Persistent = false
		case "tx":
			if x.tx == nil {
				var err error
				if x.tx, err = x.sender.c.Begin(); err != nil {
					x.t.Fatal(err)
				}
			}
			tx = x.tx
		case "ttl":
			d, err := time.ParseDuration(value + "s")
			if err != nil {
				x.t.Fatal(err)
			}
			m.Expiration = m.Timestamp + d.Milliseconds()
		case "reply":
			m.ReplyTo = x.dest(value)
		case "DELAY", "PERIOD", "REPEAT", "CRON":
			m.Properties = append(m.Properties, message.Property{Name: broker.PropScheduled + name, Value: value})
		default:
			m.Properties = append(m.Properties, message.Property{Name: name, Value: value})
		}
	}
	x.printError(x.sender.trySend(m, tx))
}

func (x *scheduleScenario) jobs() {
	var after store.JobPos
	for {
		page, err := x.r.b.Jobs(after, 2)
		if err != nil {
			x.t.Fatal(err)
		}
		if len(page) == 0 {
			if after.ID == 0 {
				fmt.Fprintln(x.out, "none")
			}
			return
		}
		for _, j := range page {
			fmt.Fprintf(x.out, "%s at %s to %s of %d bytes, left %d, asked %+v\n", j.ID, x.at(j.At.Due), j.Message.Destination, j.BodySize, j.Left, j.Asked)
		}
		after = page[len(page)-1].At
	}
}

// A slowJobs is a store whose reads of a job's body wait until the channel is closed.
type slowJobs struct {
	*store.Store
	readable chan struct{}
}

func (s slowJobs) JobBody(j *store.Job) ([]byte, error) {
	<-s.readable
	return s.Store.JobBody(j)
}

// A job that fires after the export would leave its message in the memory of the old master.
func TestJobIsDueDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		readable := make(chan struct{})
		r := newRig(t, func(c *Config) { c.Store = slowJobs{c.Store.(*store.Store), readable} })
		m := delayed(queueNamed("q"), "1", 1000)
		m.Persistent = false
		r.connect("").send(m, nil)
		time.Sleep(2 * time.Second)
		r.export()
		close(readable)
		synctest.Wait()
		if n := r.b.current().admission.inFlight(); n != 0 {
			t.Errorf("%d bytes remain in flight", n)
		}
		r.failover()
		synctest.Wait()
		r.wantBodies("q", "1")
	})
}

func TestRepeatingJobWaitsForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		r := newRig(t, func(c *Config) { c.Limits.Store = limit })
		o, q := r.connect(""), queueNamed("q")
		o.send(persistent(q, "once").With(propDelay, int64(30_000)), nil)
		o.send(persistent(q, "x").With(propPeriod, int64(10)).With(propRepeat, int64(-1)).With("p", strings.Repeat("x", 16<<10)), nil)
		time.Sleep(10 * time.Second)
		if used := r.st.Usage().Used; used > 2*limit {
			t.Errorf("the store has %d bytes", used)
		}
		before := r.depth(q)
		if time.Sleep(time.Minute); r.depth(q) != before+1 {
			t.Errorf("the queue has grown from %d to %d messages, want only the delayed one", before, r.depth(q))
		}
		r.must(r.b.Purge(t.Context(), "q"))
		if time.Sleep(time.Second); r.depth(q) < 2 {
			t.Error("the schedule has not resumed")
		}
	})
}

// The queue never grows, but each firing moves the previous message to the dead letter queue.
func TestRepeatingJobDoesNotOverfillTheDLQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		r := newRig(t, func(c *Config) {
			c.Limits.Store = limit
			c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 1, policy.OverflowDropOldest })}}
		})
		r.connect("").send(persistent(queueNamed("q"), "x").With(propPeriod, int64(100)).With(propRepeat, int64(-1)).With("p", strings.Repeat("x", 32<<10)), nil)
		time.Sleep(15 * time.Second)
		if used, dead := r.st.Usage().Used, r.depth(queueNamed("ActiveMQ.DLQ")); used > 2*limit || dead == 0 {
			t.Errorf("the store has %d bytes and %d dead letters", used, dead)
		}
	})
}

func TestRepeatingJobForATopicLeavesSpaceForQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = 2<<20, -1 })
		o, topic := r.connect("c"), topicNamed("t")
		r.must(wait(t, o.subscribe(broker.Spec{Destination: topic, DurableName: "d"}).Close))
		o.send(persistent(topic, "x").With(propPeriod, int64(1000)).With(propRepeat, int64(-1)).With("p", strings.Repeat("x", 32<<10)), nil)
		time.Sleep(100 * time.Second)
		o.send(persistent(queueNamed("q"), "fits"), nil)
	})
}

func TestJobsUseTheReserveEachTimeADiskIsFull(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		r := newRig(t, func(c *Config) { c.Room = func() FreeSpace { return FreeSpace{Store: free.Load(), Temp: 1 << 30} } })
		a, d := r.connect("a"), topicNamed("t")
		for i := range 2 {
			r.must(wait(t, a.subscribe(broker.Spec{Destination: d, DurableName: fmt.Sprint(i)}).Close))
		}
		for _, jobs := range []int{1, reserveForJobs>>20 + 10} {
			free.Store(1 << 30)
			time.Sleep(2 * time.Second)
			for i := range jobs {
				m := delayed(d, fmt.Sprint(jobs, "/", i), 5000)
				m.Body = make([]byte, 1<<20)
				rand.Read(m.Body)
				a.send(m, nil)
			}
			free.Store(0)
			r.until("all jobs have fired", func() bool { return r.b.Usage().Jobs == 0 })
		}
	})
}

func TestDelayedSendsLeaveTheReserveOfTheStore(t *testing.T) {
	for _, spec := range []broker.Spec{{Destination: topicNamed("VirtualTopic.t"), DurableName: "s"}, {Destination: queueNamed("Consumer.a:AT_LEAST_ONCE.VirtualTopic.t")}} {
		simulate(t, spec.Destination.Name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = 1<<20, -1 })
			a, m := r.connect("a"), delayed(topicNamed("VirtualTopic.t"), "large", 1)
			a.subscribe(spec).Close(nil)
			m.Body = make([]byte, 16<<10)
			for i := 0; i < 100 && a.trySend(m, nil) == nil; i++ {
				advance(usagePeriod)
			}
			a.send(persistent(queueNamed("q"), "1"), nil)
			a.send(delayed(topicNamed("other"), "2", 1), nil)
		})
	}
}

// The job is due after a failover, when no route is cached.
func TestRefusedJobHasThePersistenceOfItsRoute(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.Virtual.Composites[0].Forward[0].Destination = queueNamed("t.q")
			c.Policies.Entries = []policy.Entry{{Pattern: "t.q", Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}}
		})
		r.must(r.login("root").c.Create(queueNamed("t.q")))
		r.login("w").send(volatileMessage(queueNamed("in.there"), "1").With(propDelay, "60000"), nil)
		r.must(r.b.Delete(t.Context(), "t.q"))
		r.failover()
		advance(2 * time.Minute)
		r.retry(dlq, 1)
	})
}

func TestJobIsOlderThanThePathSeparator(t *testing.T) {
	for _, to := range []message.Destination{topicNamed("a/b"), queueNamed("a/b")} {
		simulate(t, to.String(), func(t *testing.T) {
			r := newRig(t, nil)
			r.connect("").send(delayed(to, "1", 1000), nil)
			if to.Kind == message.Queue { // an existing queue keeps its name
				r.must(r.b.Delete(t.Context(), to.Name))
			}
			r.cfg.Virtual.PathSeparators = "/"
			r.failover()
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: to})
			c.expect("1")
			c.sends(to, 2, 2)
			c.expect("2")
		})
	}
}

func TestOversizedDeadLetterHoldsUpNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{
				{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 100 })},
				{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.QueueBytes = 1, 5000 })},
			}
		})
		c, fits := r.connect(""), strings.Repeat("y", 200)
		c.sends(sharedDLQ, 1, 1)
		c.send(delayed(queueNamed("q"), strings.Repeat("x", 6000), 1), nil)
		c.send(delayed(queueNamed("q"), fits, 2), nil)
		advance(time.Second)
		c.subscribe(broker.Spec{Destination: sharedDLQ})
		ack(t, c.expect("1")[0], false)
		c.expect(fits)
		if n := r.b.Usage().Jobs; n != 1 {
			t.Errorf("%d jobs remain, want the oversized one", n)
		}
	})
}
