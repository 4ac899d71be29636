package master

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func scheduledAs(id string, more ...message.Property) *message.Message {
	m := scheduledTo(queueNamed("t.q"), id)
	m.ID, m.Properties = id, append(m.Properties, more...)
	return m
}

func (o *client) cancel(id string) error {
	return o.manage(actionRemove, message.Property{Name: propJob, Value: id})
}

func (r *rig) wantJobs(ids ...string) {
	r.t.Helper()
	jobs, err := r.b.Jobs(store.JobPos{}, 100)
	var got []string
	for _, j := range jobs {
		got = append(got, j.Message.ID)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, ids) {
		r.t.Fatalf("the scheduled messages are %v (%v), want %v", got, err, ids)
	}
}

func TestReceivedMessageIsScheduledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("")
		c.subscribe(broker.Spec{Destination: queueNamed("q")})
		m := persistent(queueNamed("q"), "m").With(propJob, "old").With(propDelay, int64(60_000))
		began := time.Now()
		c.send(m, nil)
		time.Sleep(time.Minute - time.Second)
		r.wantJobs(m.ID)
		if id := textProperty(c.expect("m")[0].Message, propJob); id != jobName(1) || time.Since(began) < time.Minute {
			t.Errorf("the message has arrived after %v with the job id %s", time.Since(began), id)
		}
		r.must(c.c.Send(broker.Producer{Forwarded: true}, m, nil, nil))
		c.expect("m")
		r.wantJobs()
	})
}

// An application's removal uses the bin, but does not depend on it.
func TestCanceledJobsGoToTheBin(t *testing.T) {
	for limit, kept := range map[int64]uint64{1 << 20: 3, 1: 0} {
		r := newRig(t, func(c *Config) { c.Bin.Keep, c.Bin.Bytes = time.Hour, limit })
		c := r.connect("")
		for _, body := range []string{"a", "b", "c"} {
			c.send(persistent(queueNamed("q"), body).With(propDelay, int64(3_600_000)), nil)
		}
		r.must(c.cancel(jobName(1)))
		r.must(c.manage(actionRemoveAll))
		r.wantJobs()
		r.wantInBin(kept)
	}
}

func TestCancelByMessageID(t *testing.T) {
	r := newRig(t, nil)
	o := r.connect("")
	amqp := scheduledAs("amqp")
	amqp.Native = &message.Native{ID: "ID:chosen", Form: message.Lost}
	o.send(amqp, nil)
	o.send(scheduledAs("kept"), nil)
	o.send(scheduledAs("operator"), nil)
	o.send(scheduledAs("repeating", message.Property{Name: propPeriod, Value: "1000"}, message.Property{Name: propRepeat, Value: "5"}), nil)
	tx, err := o.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	o.send(scheduledAs("transacted"), tx)
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	r.failover()
	o = r.connect("")
	for _, id := range []string{"ID:chosen", "repeating", "transacted", "unknown", ""} {
		if err := o.cancel(id); err != nil {
			t.Errorf("cancel %q: %v", id, err)
		}
	}
	if err := r.b.RemoveJob(t.Context(), "operator"); err != nil {
		t.Error(err)
	}
	wantKind(t, r.b.RemoveJob(t.Context(), "operator"), broker.KindNotFound)
	r.wantJobs("kept")
}

// withJobRestoredAsMessage restores a removed job like a message, to the queue whose
// name the bin entry has.
func withJobRestoredAsMessage(t *testing.T) *rig {
	r := newRig(t, withBin)
	synctest.Wait() // this master must not find the job when it starts
	r.connect("").send(scheduledAs("job"), nil)
	r.must(r.b.RemoveJob(t.Context(), "job"))
	bin := r.st.InBin()[0].ID
	page, err := r.st.Load(bin, store.Pos{}, 1, 1)
	r.must(err)
	r.createMany(1, func(b *store.Batch, _ int) { b.CreateQueue(store.KindQueue, removedJobs, nil) })
	queues := r.st.Queues()
	to := queues[slices.IndexFunc(queues, func(q store.QueueInfo) bool { return q.Name == removedJobs })].ID
	r.createMany(1, func(b *store.Batch, _ int) { b.Shift(bin, page[0].Pos, to, page[0].Pos.Lane, 0, page[0].Header) })
	return r
}

func TestJobRestoredAsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withJobRestoredAsMessage(t)
		r.cfg.Limits.Store = 1 // the restored job fills the store
		for range 2 {
			r.failover()
			advance(time.Second)
			r.wantJobs("job")
		}
	})
}

func TestJobRestoredAsMessageWaitsForDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withJobRestoredAsMessage(t)
		var free atomic.Int64
		r.cfg.Room = func() FreeSpace { return FreeSpace{Store: free.Load(), Temp: 1 << 30} }
		r.failover()
		advance(time.Second)
		r.wantJobs()
		free.Store(1 << 30)
		advance(3 * binPeriod)
		r.wantJobs("job")
	})
}

func TestCancelByMessageIDNeedsPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	root, writer := r.login("root"), r.login("w")
	root.send(persistent(queueNamed("t.q"), "creates the queue"), nil)
	root.send(scheduledAs("same"), nil)
	writer.send(scheduledAs("same"), nil)
	wantKind(t, root.cancel("same"), broker.KindInvalidArgument) // root may remove both
	r.wantJobs("same", "same")
	if err := writer.cancel("same"); err != nil {
		t.Fatal(err)
	}
	wantKind(t, writer.cancel("same"), broker.KindSecurity)
	r.wantJobs("same")
}

func TestOperatorsSchedulerRequestUsesTheBin(t *testing.T) {
	for action, removed := range map[string]int{actionRemove: 1, actionRemoveAll: 2} {
		for _, limit := range []int64{0, 5} {
			simulate(t, action, func(t *testing.T) {
				r := newRig(t, func(c *Config) { withBin(c); c.Bin.Bytes = limit })
				c := r.connect("")
				c.send(scheduledAs("a"), nil)
				c.send(scheduledAs("b"), nil)
				request := volatileMessage(topicNamed(broker.JobDestination), "").With(propAction, action).With(propJob, "a")
				if _, err := r.b.Post(t.Context(), request); limit > 0 {
					wantKind(t, err, broker.KindResourceLimit)
				} else {
					r.must(err)
					r.restoreAll(Change{Done: removed})
				}
				if jobs, err := r.b.Jobs(store.JobPos{}, 10); len(jobs) != 2 {
					t.Errorf("%d of 2 jobs are left: %v", len(jobs), err)
				}
			})
		}
	}
}

// Whatever the limit of the bin, REMOVEALL removes all jobs or none.
func TestOperatorsRemoveAllIsCheckedAsAWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = concurrentJobRemovals + 1
		r := newRig(t, func(c *Config) { withBin(c); c.Bin.Bytes = 1 })
		c := r.connect("")
		for i := range n {
			c.send(scheduledAs(strconv.Itoa(i)), nil)
		}
		request := volatileMessage(topicNamed(broker.JobDestination), "").With(propAction, actionRemoveAll)
		for limit := &r.b.cfg.Bin.Bytes; errorOf(r.b.Post(t.Context(), request)) != nil; *limit += 100 {
			if in := r.b.InBin(); len(in) > 0 {
				t.Fatalf("the refused request has removed %d of %d jobs", in[0].Messages, n)
			}
		}
		if in := r.b.InBin()[0]; in.Messages != n || int64(in.Bytes) > r.b.cfg.Bin.Bytes {
			t.Errorf("the bin has %d of %d jobs with %d bytes, and its limit is %d", in.Messages, n, in.Bytes, r.b.cfg.Bin.Bytes)
		}
	})
}

func TestBrowseReplyToAQueueNamesTheBrowsingUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { withPermissions(c); c.UserIDs = true })
		root, q := r.login("root"), queueNamed("t.payments")
		root.subscribe(broker.Spec{Destination: q})
		root.send(scheduledTo(queueNamed("t.drafts"), "pay"), nil)
		other := r.login("rwa")
		for _, to := range []message.Destination{q, other.temp(message.TempQueue, "queue://t.payments,")} {
			other.send((&message.Message{Destination: topicNamed(broker.JobDestination), ReplyTo: to}).With(propAction, actionBrowse), nil)
			if user := root.expect("pay")[0].Message.UserID; user != "rwa" {
				t.Errorf("the reply to %s names %q as its sender", to, user)
			}
		}
	})
}

// Job ids are consecutive, so a request can name a job that is still on its way into the log.
func TestRemoveOfAMissingJobSparesTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPermissions)
		root, writer := r.login("root"), r.login("w")
		root.send(scheduledAs("a"), nil)
		wantKind(t, writer.cancel(jobName(1)), broker.KindSecurity)
		resume, done := r.log.pause(), make(chan error, 2)
		r.must(root.c.Send(broker.Producer{}, scheduledAs("b"), nil, func(err error) { done <- err }))
		go func() { done <- writer.cancel(jobName(2)) }()
		synctest.Wait()
		resume()
		r.must(await(t, done))
		r.must(await(t, done))
		r.wantJobs("a", "b")
	})
}

func TestCopyExecutesNoRequest(t *testing.T) {
	r := newRig(t, func(c *Config) { withBin(c); c.Statistics.Enabled = true })
	c, m := r.connect(""), persistent(queueNamed("q"), "").With(propAction, actionRemoveAll)
	m.ReplyTo = queueNamed("replies")
	c.send(scheduledAs("a"), nil)
	c.send(m, nil)
	for _, name := range []string{broker.JobDestination, broker.BrokerStatistics} {
		_, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed(name))
		r.wantJobs("a")
		wantKind(t, err, broker.KindInvalidDestination)
	}
}

// A distantStore adds the round trip of a cluster to each proposal.
type distantStore struct{ *store.Store }

func (s distantStore) Propose(b *store.Batch, done func(store.Result, error)) {
	own := *b
	time.AfterFunc(10*time.Millisecond, func() { s.Store.Propose(&own, done) })
}

// A delivery is always in flight if the period is shorter than a commit.
func TestRapidJobReachesTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { withBin(c); c.Store = distantStore{c.Store.(*store.Store)} })
		o, m := r.connect(""), persistent(queueNamed("q"), "x").With(propPeriod, "1").With(propRepeat, "500")
		m.ID = "rapid"
		o.send(m, nil)
		o.send(persistent(queueNamed("q"), "later").With(propDelay, "200"), nil)
		advance(55 * time.Millisecond)
		r.must(o.manage(actionRemove, message.Property{Name: propJob, Value: m.ID}, message.Property{Name: propJobMove, Value: true}))
		advance(200 * time.Millisecond)
		if r.wantJobs(); len(r.b.InBin()) != 1 {
			t.Error("the job is not in the bin")
		}
	})
}

func TestOrdinaryUserCannotMoveJobsToTheBin(t *testing.T) {
	r := newRig(t, func(c *Config) { withBin(c); withPermissions(c); c.Bin.Bytes = 1500 }) // the job would fill more than half
	o, m := r.login("rwa"), scheduledTo(queueNamed("t.q"), "own")
	m.Body = make([]byte, 800)
	o.send(m, nil)
	remove := func() error {
		return o.manage(actionRemove, message.Property{Name: propJob, Value: jobName(1)}, message.Property{Name: propJobMove, Value: true})
	}
	wantKind(t, remove(), broker.KindSecurity)
	r.wantJobs(m.ID)
	r.must(o.cancel(jobName(1)))
	r.must(remove()) // after a refusal, the migration would discard its copy
	if len(r.b.InBin()) != 0 {
		t.Error("the job is in the bin")
	}
}

// A restored cluster may repeat the number of a job that its store lacks. The application's id of that job must not match.
func TestJobIDsAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		for _, recovery := range []string{"a1", "b2", "b2"} {
			r.connect("").send(delayed(q, "job", 60_000), nil)
			r.cfg.RecoveryID = recovery
			r.failover()
			synctest.Wait()
		}
		c := r.connect("")
		r.must(c.cancel("ID:job-2"))
		r.must(c.cancel("ID:job-3-ra1"))
		jobs, err := r.b.Jobs(store.JobPos{}, 10)
		r.must(err)
		var ids []string
		for _, j := range jobs {
			ids = append(ids, j.ID)
			r.must(c.cancel(j.ID))
		}
		if got, want := strings.Join(ids, " "), "ID:job-1 ID:job-2-ra1 ID:job-3-rb2"; got != want {
			t.Errorf("the jobs are %q, want %q", got, want)
		}
		if jobs, _ = r.b.Jobs(store.JobPos{}, 10); len(jobs) > 0 {
			t.Errorf("%d jobs remain after their removal", len(jobs))
		}
	})
}

// The application's id from the former cluster must match neither the migrated job nor a later one.
func TestJobIDsAfterAMigration(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").send(scheduledAs("own"), nil)
	r.connectAs(broker.ConnInfo{ID: broker.MigrationConnPrefix + "1"}).send(scheduledAs("migrated"), nil)
	r.failover()
	c := r.connect("")
	c.send(scheduledAs("later"), nil)
	wantKind(t, c.cancel(jobName(2)), broker.KindInvalidArgument)
	wantKind(t, r.b.RemoveJob(t.Context(), jobName(3)), broker.KindInvalidArgument)
	r.must(c.cancel(jobName(1)))
	r.wantJobs("later", "migrated")
	jobs, err := r.b.Jobs(store.JobPos{}, 10)
	r.must(err)
	for _, j := range jobs {
		r.must(c.cancel(j.ID))
	}
	r.wantJobs()
}

// The former cluster may have delivered a job that was due before the restore, and may have committed a prepared branch.
func TestDeferredMessagesAreFlaggedAfterARestore(t *testing.T) {
	for _, recovery := range []string{"", "a1"} {
		synctest.Test(t, func(t *testing.T) {
			r, q := newRig(t, nil), queueNamed("q")
			c := r.recoverBranch(func(c *client, tx broker.Tx) { c.send(persistent(q, "prepared"), tx) })
			c.send(delayed(q, "overdue", 1000).With(propPeriod, int64(100)).With(propRepeat, int32(1)), nil)
			c.send(delayed(q, "later", 3000), nil)
			r.b.Stop(broker.ErrUnknown)
			time.Sleep(2 * time.Second) // simulated time
			r.cfg.RecoveryID = recovery
			r.startMaster()
			c = r.connect("")
			c.subscribe(broker.Spec{Destination: q})
			jobs := c.expect("overdue", "overdue", "later")[1:]
			c.mustCommit()
			if sent, want := c.expect("prepared")[0], recovery != ""; jobs[0].Redelivered != want || jobs[1].Redelivered || sent.Redelivered != want {
				t.Errorf("recovery %q: the flags are %t, %t and %t", recovery, jobs[0].Redelivered, jobs[1].Redelivered, sent.Redelivered)
			}
		})
	}
}

// Another cluster has a job with the same number. Its message arrives over a bridge.
func TestJobIDOfAForwardedMessage(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Name = "west" })
	c := r.connect("")
	c.send(scheduledAs("own"), nil)
	c.subscribe(broker.Spec{Destination: queueNamed("in")})
	m := persistent(queueNamed("in"), "tick").With(propJob, jobName(1)).With(message.BrokerPath, "[east, activemq]")
	r.must(c.c.Send(broker.Producer{Forwarded: true}, m, nil, nil))
	id := textProperty(c.expect("tick")[0].Message, propJob)
	if id != "ID:job-1@east" {
		t.Errorf("the job id is %q", id)
	}
	wantKind(t, c.cancel(id), broker.KindInvalidArgument)
	wantKind(t, r.b.RemoveJob(t.Context(), id), broker.KindInvalidArgument)
	r.connectAs(broker.ConnInfo{ID: broker.MigrationConnPrefix + "1"}).send(persistent(queueNamed("in"), "migrated").With(propJob, jobName(1)), nil)
	wantKind(t, c.cancel(textProperty(c.expect("migrated")[0].Message, propJob)), broker.KindInvalidArgument)
	r.wantJobs("own")
	r.must(c.cancel("ID:job-1@west"))
	r.wantJobs()
}

// A neighbour of this version names the owner of every job but its own.
func TestJobIDFromAnUpgradedNeighbour(t *testing.T) {
	c := new(connection).newLine()
	c.Info().Cluster = "id"
	m := c.withOwners(persistent(queueNamed("in"), "tick").With(propJob, jobName(1)).With(message.BrokerPath, "[east, hub]"))
	if id := textProperty(m, propJob); id != "ID:job-1@hub" {
		t.Errorf("the job id is %q", id)
	}
}

func TestRemoveByTheIDThatAnAMQPSenderChose(t *testing.T) {
	r := newRig(t, nil)
	c, m := r.connect(""), scheduledAs("a")
	m.Native = &message.Native{ID: "ID:order-1", Form: message.Lost}
	c.send(m, nil)
	r.must(c.cancel("order-1"))
	r.wantJobs()
	m = scheduledAs("number")
	m.Native = &message.Native{ID: "ID:AMQP_ULONG:7", Form: message.Lost}
	c.send(m, nil)
	r.must(c.cancel("ID:AMQP_NO_PREFIX:7")) // the string "7"
	r.wantJobs("number")
}
