package broker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker/schedule"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A scheduled message that an earlier version stored has at most the name of its sender. The broker
// checks the permissions of that user name, and delivers a message without a name unchecked.
func TestJobOfEarlierVersion(t *testing.T) {
	for owner, to := range map[string]string{"w": "t.q", "": "t.q", "r": "ActiveMQ.DLQ", "removed": "ActiveMQ.DLQ"} {
		r := newRig(t, withPermissions)
		if err := r.b.Create(t.Context(), queueNamed("t.q")); err != nil {
			t.Fatal(err)
		}
		m := persistent(queueNamed("t.q"), "x")
		if owner != "" {
			m = m.With(propOwner, owner)
		}
		plan, err := schedule.New(schedule.Request{Delay: 1})
		if err != nil {
			t.Fatal(err)
		}
		var b store.Batch
		(&outgoing{msg: m, scheduled: &scheduledSend{plan: plan}}).schedule(r.b.current(), &b)
		if _, err := r.b.current().proposeAndWait(t.Context(), "schedule", &b, nil); err != nil {
			t.Fatal(err)
		}
		r.failover()
		r.untilDepth(to, func(n uint64) bool { return n == 1 })
	}
}

// A scheduled message is neither delivered nor refused until the permissions are loaded from the
// LDAP server.
func TestJobWaitsForDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		var asked atomic.Int64
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			guard.Store(c.Access())
			c.Access = func() *access.Guard { asked.Add(1); return guard.Load() }
		})
		r.login("wa").send(scheduledTo(queueNamed("t.q"), "x"), nil)
		jobs, err := r.b.Jobs(store.JobPos{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		known := guard.Swap(access.AskingDirectory(guard.Load().Login, &access.DirectoryMap{}))
		before := asked.Load()
		if err := r.b.Reschedule(t.Context(), jobs[0].ID, time.Now()); err != nil {
			t.Fatal(err)
		}
		r.until("the scheduler asks for the permissions", func() bool { return asked.Load() > before })
		guard.Store(known)
		r.untilDepth("t.q", func(n uint64) bool { return n == 1 })
	})
}

// After a failover, the topic of a scheduled message may not exist on the new master. The message
// is still delivered, even if its sender may not create topics.
func TestScheduledTopicAfterFailover(t *testing.T) {
	r := newRig(t, withPermissions)
	news := topicNamed("t.news")
	r.login("root").send(persistent(news, "0"), nil)
	r.login("w").send(scheduledTo(news, "x"), nil)
	r.failover()
	reader := r.login("root")
	reader.subscribe(Spec{Destination: topicNamed("t.>"), Prefetch: 1})
	jobs, err := r.b.Jobs(store.JobPos{}, 1)
	if err == nil {
		err = r.b.Reschedule(t.Context(), jobs[0].ID, time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	reader.expect("x")
}

// A prepared branch is protected from other users even if it only publishes to non-durable
// subscribers.
func TestInMemoryBranchOfAnotherUser(t *testing.T) {
	r := newRig(t, withPermissions)
	o := r.login("wa")
	o.send(&message.Message{Destination: topicNamed("t.news"), Persistent: true}, o.begin(branchName))
	if _, err := o.prepare(branchName); err != nil {
		t.Fatal(err)
	}
	other := r.loginAgain("r")
	if n := len(other.c.Branches()); n != 0 {
		t.Errorf("another user sees %d branches", n)
	}
	wantKind(t, other.rollback(branchName), KindSecurity)
	wantKind(t, other.commit(branchName, false), KindSecurity)
	if err := r.loginAgain("w").commit(branchName, false); err != nil {
		t.Errorf("a user who may write to the topic cannot commit: %v", err)
	}
}

func TestJobFromBeforeTheLogins(t *testing.T) {
	for claimed, to := range map[string]string{"w": "t.q", "r": "ActiveMQ.DLQ", "stranger": "ActiveMQ.DLQ"} {
		r := newRig(t, func(*Config) {})
		r.login(claimed).send(scheduledTo(queueNamed("t.q"), "x").With(propOwner, []byte(byOperator)), nil)
		withPermissions(&r.cfg)
		r.failover()
		r.fireFirstJob()
		r.untilDepth(to, func(n uint64) bool { return n == 1 })
	}
}

func TestJobOfAConsoleUser(t *testing.T) {
	for record, to := range map[string]string{"": "q", "operator": "q", "removed": "ActiveMQ.DLQ"} {
		r := newRig(t, func(c *Config) { c.OperatorMaySend = func(record string) bool { return record == "operator" } })
		if _, err := r.b.Post(WithOperator(t.Context(), record), scheduledTo(queueNamed("q"), "x")); err != nil {
			t.Fatal(err)
		}
		r.fireFirstJob()
		r.untilDepth(to, func(n uint64) bool { return n == 1 })
	}
}

func (r *rig) fireFirstJob() {
	r.t.Helper()
	jobs, err := r.b.Jobs(store.JobPos{}, 1)
	if err == nil {
		err = r.b.Reschedule(r.t.Context(), jobs[0].ID, time.Now())
	}
	if err != nil {
		r.t.Fatal(err)
	}
}
