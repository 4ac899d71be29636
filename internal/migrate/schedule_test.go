package migrate

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestJobsWithOneIDStay(t *testing.T) {
	var all []*job
	add := func(id, to string) {
		all = append(all, &job{id: id, due: time.Now().Add(time.Hour).UnixMilli(), listed: &wire.Message{OriginalDestination: queue(to)}})
	}
	add("same", "a") // too early in the list to be chosen for the batch by its position
	for i := range maxPrefetch / 2 {
		add(fmt.Sprint(i), "b")
	}
	add("same", "b")
	for _, c := range []struct {
		takes      func(string) bool
		same, left int
	}{
		{nil, 0, 1},
		{func(d string) bool { return d == "queue://b" }, 0, 1},
	} {
		m := &mover{opt: &Options{Takes: c.takes}, plan: &Plan{}}
		jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error {
			for _, j := range all {
				f(j)
			}
			return nil
		})
		same := 0
		for _, j := range jobs {
			if j.id == "same" {
				same++
			}
		}
		if err != nil || same != c.same || len(jobs) < maxPrefetch/2 || len(m.plan.Left) != c.left {
			t.Errorf("%d jobs, %d of them with the shared id, want %d; left %v; %v", len(jobs), same, c.same, m.plan.Left, err)
		}
	}
}

// Quorate lists a job as overdue while its queue is full, and still owes that delivery. The new broker
// would skip it, so a repeating job stays until the old broker has caught up.
func TestOverdueRepeatingJobStays(t *testing.T) {
	const day = 86_400_000
	for name, c := range map[string]struct {
		job
		late                  time.Duration
		moves, awaited, stays int
	}{
		"daily":              {job{period: day, remaining: 2}, 2 * time.Second, 0, 1, 0},
		"daily, hours late":  {job{period: day, remaining: 2}, 2 * time.Hour, 0, 0, 1},
		"endless":            {job{period: day, remaining: -1}, 2 * time.Hour, 0, 0, 1},
		"cron":               {job{cron: "0 6 * * *", remaining: -1}, 2 * time.Second, 0, 1, 0},
		"rapid":              {job{period: 1, remaining: 1000}, 2 * time.Hour, 0, 0, 1},
		"cron, not due":      {job{cron: "0 1 * * *", remaining: -1}, -time.Hour, 1, 0, 0},
		"cron with repeat":   {job{id: "ID:vm-39869-1798701728566-4:1:1:1:1", cron: "0 1 * * *", repeat: 5}, -time.Hour, 1, 0, 0},
		"its repetitions":    {job{id: "ID:vm-39869-1798701728566-4:1", cron: "0 6 * * *", repeat: 5}, -time.Hour, 0, 0, 1},
		"once, hours late":   {job{}, 2 * time.Hour, 1, 0, 0},
		"rapid, short":       {job{period: 100, remaining: 19}, 610 * time.Millisecond, 0, 1, 0},
		"rapid, long":        {job{period: 1000, remaining: 999}, -900 * time.Millisecond, 0, 0, 1},
		"rapid, postponed":   {job{period: 1000, remaining: 999}, -time.Hour, 1, 0, 0},
		"rapid, just listed": {job{period: 1, remaining: -1}, 10 * time.Millisecond, 1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.due, c.listed = time.Now().Add(-c.late).UnixMilli(), &wire.Message{OriginalDestination: queue("q")}
			m := &mover{opt: &Options{zone: time.UTC}, plan: &Plan{}}
			jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(&c.job); return nil })
			if err != nil || len(jobs) != c.moves || m.dueSoon != c.awaited || len(m.plan.Left) != c.stays {
				t.Errorf("%s: %d jobs move, %d are awaited, left %v; %v", name, len(jobs), m.dueSoon, m.plan.Left, err)
			}
		})
	}
}

func TestRefusedJobStaysAtTheOldBrokerWithItsBatch(t *testing.T) {
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", MaxRepeat: 1000})
	hour := wire.Property{Name: propDelay, Value: int64(3_600_000)}
	from.send(text(queue("q"), "valid", hour), text(queue("q"), "refused", hour, wire.Property{Name: propPeriod, Value: hour.Value}, wire.Property{Name: propRepeat, Value: int32(9999)}))
	p, err := Run(testContext(t), Options{From: from.Broker, To: to.Broker})
	jobs := 0
	err = errors.Join(err, from.client("").eachJob(testContext(t), func(*job) { jobs++ }))
	if err != nil || len(p.Left) != 1 || jobs != 2 {
		t.Errorf("the old broker has %d of 2 jobs; %+v; %v", jobs, p, err)
	}
}

func TestJobsOfATopicWaitForItsRecipients(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To = to.withProbes(to.asActiveMQ("new"))
	app, hour := from.client("app"), wire.Property{Name: propDelay, Value: int64(3_600_000)}
	from.texts(app, &wire.ConsumerInfo{Destination: topic("news.>"), SubscriptionName: "s"})
	app.disconnect()
	from.drain("Consumer.A.VirtualTopic.T")
	from.send(text(topic("news.a"), "1", hour), text(topic("VirtualTopic.T"), "2", hour), text(queue("other"), "3", hour))
	for _, want := range []int{1, 3} {
		if o.Takes = nil; want == 1 {
			o.Takes = func(d string) bool {
				return d == "queue://other" || strings.HasPrefix(d, "topic://") && d != "topic://news.>"
			}
		}
		left, jobs := move(t, o).Left, 0
		if err := to.client("").eachJob(testContext(t), func(*job) { jobs++ }); err != nil || jobs != want || (len(left) == 1) != (want == 1) {
			t.Errorf("%d jobs have moved, want %d; left %v; %v", jobs, want, left, err)
		}
	}
}

// ActiveMQ can report the list of a composite consumer as a queue. No such queue ever appears at Quorate.
func TestJobsWaitForTheMembersOfAList(t *testing.T) {
	m := &mover{opt: &Options{}, plan: &Plan{allQueues: []string{"queue://a,queue://Consumer.A.VirtualTopic.T"}}}
	for _, created := range []bool{false, true} {
		m.holds = nil
		m.holdForMissing(&brokerState{destinations: map[wire.Destination]bool{*queue("Consumer.A.VirtualTopic.T"): created}}, false)
		if m.holdsJobFor(topic("VirtualTopic.T")) == created {
			t.Errorf("consumer queue created: %v; holds: %+v", created, m.holds)
		}
	}
}

func TestJobThatIsOlderThanItsTimeToLiveMoves(t *testing.T) {
	from, to := start(t, master.Config{Name: "old", Now: time.Now}), start(t, master.Config{Name: "new", Now: time.Now})
	m := text(queue("q"), "reminder", wire.Property{Name: propDelay, Value: int64(3_600_000)})
	m.Timestamp -= 2000
	m.Expiration = m.Timestamp + 1000
	from.send(m)
	move(t, Options{From: from.Broker, To: to.Broker})
	var lives []int64
	if err := to.client("").eachJob(testContext(t), func(j *job) { lives = append(lives, j.expiration-j.listed.Timestamp) }); err != nil || !slices.Equal(lives, []int64{1000}) {
		t.Errorf("the moved jobs have the times to live %v, want one second; %v", lives, err)
	}
}

func TestJobsOfATopicWaitForADoubtfulRecipient(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(from, to *testBroker)
		jobs    int
	}{
		"refused subscription":     {func(from, to *testBroker) { from.pending("c", "s", "t"); to.pending("c", "s", "outdated") }, 0},
		"bridge to another broker": {func(from, _ *testBroker) { from.pending("NC_eu_new_inbound_old", "NC-DS_old_t", "t") }, 0},
		"connected bridge": {func(from, to *testBroker) {
			from.pending("to_new_new_inbound_old", "NC-DS_old_t", "t")
			to.client("to_new_old_outbound")
		}, 1},
		"bridge to the new broker": {func(from, _ *testBroker) { from.pending("NC_new_inbound_old", "NC-DS_old_t", "t") }, 1},
	} {
		from, to, o := startBrokers(t)
		c.prepare(from, to)
		from.send(text(topic("t"), "backlog"), text(topic("t"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
		left, jobs := move(t, o).Left, 0
		if err := to.client("").eachJob(testContext(t), func(*job) { jobs++ }); err != nil || jobs != c.jobs {
			t.Errorf("%s: %d jobs have moved, want %d; left %v; %v", name, jobs, c.jobs, left, err)
		}
	}
}

// The old broker keeps its clients at a failover, but loses the replies to a request for its jobs.
func TestFailoverDuringTheListOfJobs(t *testing.T) {
	for nth := int32(1); nth <= 4; nth++ {
		n := solo.Start(t, master.Config{Name: "old"})
		edge := n.AddEdge("edge")
		from := &testBroker{t, Broker{URL: "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = openwire.Serve(ctx, conn, edge, openwire.Options{BrokerName: "old"}) // the client reports any error
		})}, n}
		to := start(t, master.Config{Name: "new"})
		from.pending("c", "s", "t") // the jobs wait for it until the second pass
		from.sendScheduled(3)
		var lists atomic.Int32
		url := proxy(from, func(near, far net.Conn) {
			go func() {
				defer near.Close()
				io.Copy(near, far)
			}()
			for crash := false; ; {
				frame := make([]byte, 4)
				if _, err := io.ReadFull(near, frame); err != nil {
					return
				}
				frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
				if _, err := io.ReadFull(near, frame[4:]); err != nil {
					return
				}
				if crash {
					n.Crash()
				}
				crash = bytes.Contains(frame, []byte("BROWSE")) && lists.Add(1) == nth
				far.Write(frame)
			}
		})
		plan, err := Run(testContext(t), Options{From: Broker{URL: url}, To: to.Broker})
		lists.Store(1 << 30)
		if stayed := len(from.jobs()); err == nil && len(plan.Left) == 0 && stayed > 0 {
			t.Errorf("failover in list %d: the run reports that nothing is left, but the old broker has %d jobs", nth, stayed)
		}
	}
}

// ActiveMQ restarts during an interruption, and gives the id of a staged job to a new job.
func TestJobIDReusedAfterInterruption(t *testing.T) {
	for _, step := range []string{"held", "removed"} {
		from, to, o := startBrokers(t)
		restarted, hour := start(t, master.Config{Name: "old"}), wire.Property{Name: propDelay, Value: int64(3_600_000)}
		var current atomic.Pointer[testBroker]
		current.Store(from)
		o.From.URL = "tcp://" + from.node.Serve(func(ctx context.Context, conn net.Conn) {
			_ = openwire.Serve(ctx, conn, current.Load().node.Broker, openwire.Options{BrokerName: "old"}) // the client reports any error
		})
		from.send(text(queue("q"), "first", hour))
		restarted.send(text(queue("q"), "second", hour))
		if from.jobs()[0].id != restarted.jobs()[0].id || !runUntilKilled(t, o, step, 1) {
			t.Fatal("the ids differ, or the run was not interrupted")
		}
		current.Store(restarted)
		move(t, o)
		var got []string
		for _, j := range to.jobs() {
			got = append(got, string(j.listed.Content[4:]))
		}
		slices.Sort(got)
		if want := "first second"; strings.Join(got, " ") != want {
			t.Errorf("after %q the jobs are %q, want %q", step, got, want)
		}
	}
}

// The batches of a resumed run can differ from those of the interrupted run.
func TestJobScheduledTwiceIsFlagged(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	for i := range 60 {
		from.send(text(queue("q"), strings.Repeat("m", i+1), wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	}
	runUntilKilled(t, o, "scheduled", 5)
	move(t, o)
	unflagged := map[int]int{}
	for _, j := range to.jobs() {
		if n := len(j.listed.Content); j.listed.RedeliveryCounter == 0 {
			if unflagged[n]++; unflagged[n] > 1 {
				t.Errorf("the job of %d bytes exists twice without the redelivered flag", n)
			}
		}
	}
}

// A staged job without a record counts as removed from the old broker, so a job that stays there must keep its record.
func TestStagedJobThatStaysKeepsItsRecord(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(1)
	runUntilKilled(t, o, "held", 1)
	from.drain("Consumer.A.VirtualTopic.T") // the job waits for this queue
	if !runUntilKilled(t, o, "removed", 1) {
		t.Fatal("the run was not interrupted")
	}
	from.send(text(schedulerTopic, "", wire.Property{Name: propAction, Value: "REMOVEALL"}))
	if move(t, o); to.flaggedJobs() != 1 {
		t.Error("the cancelled job lacks the redelivered flag")
	}
}

// A wildcard subscription collects the command's own requests at a broker without a scheduler.
func TestRunEndsDespiteItsOwnMessages(t *testing.T) {
	from, to := start(t, master.Config{Name: "old", NoScheduler: true}), start(t, master.Config{Name: "new"})
	from.pending("c", "s", ">")
	from.send(text(topic("t"), "m"))
	if runUntilKilled(t, Options{From: from.Broker, To: to.Broker}, "committed", 10) {
		t.Error("the run does not end")
	}
	to.expectPending("c", "s", ">", "m")
}

// A job can become movable after the first list, because an application schedules it, or because it was due soon.
func TestLateJobNeedsAScheduler(t *testing.T) {
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", NoScheduler: true})
	delay := wire.Property{Name: propDelay, Value: int64(3_600_000)}
	from.send(text(queue("excluded"), "stays", delay))
	m := &mover{plan: new(Plan), opt: &Options{From: from.Broker, To: to.Broker}}
	m.opt.Takes = func(string) bool { // the first list has been made
		m.opt.Takes = func(destination string) bool { return destination == "queue://q" }
		from.send(text(queue("q"), "late", delay))
		return false
	}
	if err := m.open(testContext(t)); err != nil {
		t.Fatal(err)
	}
	defer m.close()
	err := m.moveSchedule(testContext(t))
	if early := to.drain("q"); err == nil || len(early) > 0 || len(from.jobs()) != 2 {
		t.Errorf("the new broker has delivered %q, and the old broker has %d jobs; error: %v", early, len(from.jobs()), err)
	}
}

// The new broker can lose its scheduler in a restart.
func TestStagedJobNeedsAScheduler(t *testing.T) {
	from, staging, o := startBrokers(t)
	from.send(text(queue("q"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	if !runUntilKilled(t, o, "removed", 1) {
		t.Fatal("the job was not removed")
	}
	to := start(t, master.Config{Name: "new", NoScheduler: true})
	for _, d := range staging.consumeAll(staging.client(clientID), &wire.ConsumerInfo{Destination: stagingQueue}) { // the id waits for the end of the killed run
		d.Message.TransactionID = nil
		to.send(d.Message)
	}
	o.To = to.Broker
	left := move(t, o).Left
	if early, staged := to.drain("q"), to.drain(Waiting); len(early) > 0 || len(staged) != 1 || len(left) != 1 {
		t.Errorf("the new broker has delivered %q, and staged %q; left: %v", early, staged, left)
	}
}

// ActiveMQ keeps the topic that a request has created while its scheduler was off.
func TestSchedulerIsFoundDespiteItsTopic(t *testing.T) {
	from, to, o := startBrokers(t)
	from.send(text(queue("q"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	if _, err := to.client("").subscribe(testContext(t), &wire.ConsumerInfo{Destination: schedulerTopic}); err != nil {
		t.Fatal(err)
	}
	if left := move(t, o).Left; len(left) > 0 || len(to.jobs()) != 1 {
		t.Errorf("the new broker has %d jobs; left: %v", len(to.jobs()), left)
	}
}

// ActiveMQ 6 allows 1,000 repetitions by default, and Quorate any number.
func TestRollbackChecksTheLimitOfRepetitions(t *testing.T) {
	for repeat, moved := range map[int32]int{1000: 2, 1001: 0} {
		from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", MaxRepeat: 1000})
		from.send(text(queue("q"), "later", wire.Property{Name: propDelay, Value: int64(7_200_000)}),
			text(queue("q"), "repeats", wire.Property{Name: propPeriod, Value: int64(3_600_000)}, wire.Property{Name: propRepeat, Value: repeat}))
		move(t, Options{From: from.Broker, To: to.asActiveMQ("new")})
		if staged := to.drain(Waiting); len(staged) > 0 || len(to.jobs()) != moved || len(from.jobs()) != 2-moved {
			t.Errorf("%d repetitions: the old broker has %d jobs, and the new broker %d; staged: %q", repeat, len(from.jobs()), len(to.jobs()), staged)
		}
	}
}

func TestRollbackChecksThePermissionsOfJobs(t *testing.T) {
	users, g := access.NewUsers(), []string{"g"}
	users.Add("u", "pw", "g")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Default: &access.Entry{Read: g, Admin: g}, Entries: []access.Entry{
		{Kind: access.Queue, Pattern: "Quorate.>", Write: g}, {Kind: access.Topic, Pattern: "ActiveMQ.>", Write: g},
	}}}
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", Access: func() *access.Guard { return guard }})
	to.Broker = Broker{URL: to.asActiveMQ("new").URL, User: "u", Password: "pw"}
	from.send(text(queue("forbidden"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	left := move(t, Options{From: from.Broker, To: to.Broker}).Left
	if staged := to.drain(Waiting); len(staged) > 0 || len(from.jobs()) != 1 || !strings.Contains(fmt.Sprint(left), "forbidden") {
		t.Errorf("the old broker has %d jobs; staged: %q; left: %v", len(from.jobs()), staged, left)
	}
}

// The new broker would start with the next cron time, and omit the rest of a running series.
func TestRunningCronSeriesStays(t *testing.T) {
	from, to := start(t, master.Config{Name: "old", Now: time.Now}), start(t, master.Config{Name: "new", Now: time.Now})
	from.send(text(queue("q"), "job", wire.Property{Name: propCron, Value: "0 0 29 2 *"}, wire.Property{Name: propDelay, Value: int64(1)},
		wire.Property{Name: propPeriod, Value: int64(3_600_000)}, wire.Property{Name: propRepeat, Value: int32(5)}))
	ctx := testContext(t)
	r, err := from.client("").subscribe(ctx, &wire.ConsumerInfo{Destination: queue("q"), PrefetchSize: 1})
	if err == nil {
		err = from.node.Broker.Reschedule(ctx, from.jobs()[0].id, time.Now()) // starts the series
	}
	if err == nil {
		_, err = r.next(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	left := move(t, Options{From: from.Broker, To: to.Broker, asActiveMQ: true}).Left
	if len(from.jobs()) != 1 || !slices.Contains(left, cronRepetitions) {
		t.Errorf("the old broker has %d jobs, and the new broker %d; left: %v", len(from.jobs()), len(to.jobs()), left)
	}
}

// A staging queue may hold jobs that share an id. ActiveMQ still lists one of four, and another job with that id.
func TestListedJobAccountsForOneStagedCopy(t *testing.T) {
	conn, sent := start(t, master.Config{}).client(""), wire.Message{OriginalDestination: queue("q"), Timestamp: time.Now().UnixMilli()}
	in := func(hours int64) *job {
		return &job{id: "same", from: conn.String(), delay: hours * hourMillis, listed: &sent}
	}
	other := in(3)
	other.properties = []wire.Property{{Name: "k", Value: "v"}}
	m := &mover{opt: new(Options), plan: new(Plan), from: conn, records: new(records)}
	if _, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(in(1)); f(other); return nil }); err != nil {
		t.Fatal(err)
	}
	for i, j := range []*job{in(2), in(1), in(1), in(3)} {
		if taken, err := m.takeJob(testContext(t), j, true); err != nil || taken != (i != 1) || j.inDoubt != taken {
			t.Errorf("copy %d: taken is %t, flagged is %t; %v", i, taken, j.inDoubt, err)
		}
	}
}

// The cron time has passed since an interrupted run removed the job. The next run can be interrupted too.
func TestRunThatWasDueDuringTheMoveArrives(t *testing.T) {
	for _, c := range []struct{ asActiveMQ, killed bool }{{}, {asActiveMQ: true}, {killed: true}} {
		now := time.Now()
		from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", Now: func() time.Time { return now }})
		staged := text(stagingQueue, "job", wire.Property{Name: propJob, Value: "j"}, wire.Property{Name: propCron, Value: yearlyCron},
			wire.Property{Name: propDue, Value: now.UnixMilli() - hourMillis}, wire.Property{Name: propFrom, Value: from.client("").String()},
			wire.Property{Name: "duplicate-id", Value: "d"})
		staged.OriginalDestination = queue("q")
		to.sendOn(to.clientWithPrefix(connectionIDPrefix, ""), staged) // as an earlier run has done
		o := Options{From: from.Broker, To: to.Broker, asActiveMQ: c.asActiveMQ}
		if c.killed && !runUntilKilled(t, o, "scheduled", 1) {
			t.Fatal("the run was not interrupted")
		}
		left := move(t, o).Left
		if got := to.jobs(); len(left) > 0 || len(got) != 2 || got[0].cron != "" || got[0].listed.RedeliveryCounter == 0 || got[1].cron == "" {
			t.Errorf("%+v: got %d jobs, want the flagged run and the cron job; left: %v", c, len(got), left)
		}
		to.expectNoRecords()
	}
}

// ActiveMQ does not report when a job is due, so without a timestamp it may have delivered the job just before the removal.
func TestJobWithoutTimestampIsInDoubt(t *testing.T) {
	now := time.Now().UnixMilli()
	for name, c := range map[string]struct {
		timestamp, due int64
		inDoubt        bool
	}{
		"no timestamp":      {inDoubt: true},
		"timestamp":         {timestamp: now},
		"reported due time": {due: now + 3_600_000},
	} {
		j := &job{delay: 3_600_000, due: c.due, listed: &wire.Message{Timestamp: c.timestamp}}
		if (&mover{opt: &Options{}}).markInDoubt([]*job{j}); j.inDoubt != c.inDoubt {
			t.Errorf("%s: inDoubt is %t", name, j.inDoubt)
		}
	}
}

func TestJobListedTwice(t *testing.T) {
	from, ctx := start(t, master.Config{}), testContext(t)
	from.send(text(queue("q"), "job", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	twice := from.editReplies(func(d wire.Data) []wire.Data {
		if d.Type() == wire.TypeMessageDispatch {
			return []wire.Data{d, d}
		}
		return []wire.Data{d}
	})
	for want, b := range map[int]Broker{1: from.Broker, 2: twice} {
		conn, err := b.connectAs(ctx, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.disconnect)
		n := 0
		err = conn.eachJob(ctx, func(j *job) {
			if n++; n == 1 && conn.isQuorate() {
				from.send(text(j.listed.Destination, "job", wire.Property{Name: propJob, Value: j.id}))
			}
		})
		if err != nil || n != want {
			t.Errorf("got %d jobs, %v; want %d", n, err, want)
		}
	}
}

// After the replies, ActiveMQ responds to the request and then to the pull.
func TestIncompleteListIsAnError(t *testing.T) {
	for _, refused := range []int{1, 2} {
		from, left := start(t, master.Config{}), 0
		from.sendScheduled(1)
		from.Broker = from.editReplies(func(d wire.Data) []wire.Data {
			switch r := d.(type) {
			case *wire.MessageDispatch:
				left = refused
			case *wire.Response:
				if left--; left == 0 {
					d = &wire.ExceptionResponse{Response: *r, Exception: &wire.Throwable{Message: "incomplete"}}
				}
			}
			return []wire.Data{d}
		})
		if err := from.client("").eachJob(testContext(t), func(*job) {}); err == nil || !strings.Contains(err.Error(), "incomplete") {
			t.Errorf("response %d is a refusal, but the list ends with %v", refused, err)
		}
	}
}

func TestJobChangesAfterStaging(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(2)
	ctx, old, jobs, later := testContext(t), from.node.Broker, from.jobs(), time.Now().Add(24*time.Hour)
	change := sync.OnceValue(func() error {
		return errors.Join(old.RemoveJob(ctx, jobs[0].id), old.Reschedule(ctx, jobs[1].id, later))
	})
	o.interrupt = func(string) error { return change() }
	left := move(t, o).Left
	if got := to.jobs(); len(left) > 0 || len(got) != 1 || got[0].due < later.Add(-time.Hour).UnixMilli() {
		t.Errorf("%d jobs have moved, want only the postponed one with its new time; left: %v", len(got), left)
	}
}

// Without a record, an earlier attempt may have removed the job after the list was read.
func TestRemovalIsConditionalAndRepeatable(t *testing.T) {
	for _, keep := range []time.Duration{0, time.Hour} {
		from := start(t, master.Config{Name: "old", Bin: master.Bin{Keep: keep, Bytes: 1 << 20}})
		from.sendScheduled(1)
		listed, conn := from.jobs()[0], from.client("")
		for i, want := range []bool{false, true, true} {
			j := *listed
			if j.from = conn.String(); !want {
				j.due--
			}
			m := &mover{from: conn, records: new(records), listedJobs: map[string]*listing{j.id: {contents: []content.Key{j.contentKey()}, movable: true}}}
			if taken, err := m.takeJob(testContext(t), &j, true); err != nil || taken != want || (len(from.jobs()) == 0) != want {
				t.Errorf("binTime %v, attempt %d: taken is %t, and %d jobs stay; %v", keep, i, taken, len(from.jobs()), err)
			}
		}
	}
}

func TestOnlyAnUnreadableJobStays(t *testing.T) {
	from, to, o := startBrokers(t)
	for _, p := range []wire.Property{{Name: propSent, Value: "x"}, {Name: propPeriod}, {Name: propRepeat}, {Name: propCron}, {Name: propPeriod, Value: float32(1 << 30)}} {
		from.send(text(queue("q"), "job", wire.Property{Name: propDelay, Value: 3.6e6}, p))
	}
	left := move(t, o).Left
	if stay := from.jobs(); len(stay) != 1 || len(to.jobs()) != 4 || len(left) != 1 || !strings.HasSuffix(left[0].Place, "ID:job-1") {
		t.Errorf("%d jobs stay and %d have moved; left: %v", len(stay), len(to.jobs()), left)
	}
}
