package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

var branchName = store.Xid{Format: 1, Global: "global", Branch: "branch"}

func (o *client) begin(x store.Xid) broker.Tx {
	o.t.Helper()
	tx, err := o.c.Branch(x, false)
	if err != nil {
		o.t.Fatal(err)
	}
	return tx
}

// prepare reports whether the branch was read only.
func (o *client) prepare(x store.Xid) (readOnly bool, err error) {
	o.t.Helper()
	err = wait(o.t, func(done func(error)) {
		o.c.Prepare(x, func(only bool, err error) { readOnly = only; done(err) })
	})
	return readOnly, err
}

func (o *client) commit(x store.Xid, onePhase bool) error {
	o.t.Helper()
	return wait(o.t, func(done func(error)) { o.c.CommitBranch(x, onePhase, done) })
}

func (o *client) rollback(x store.Xid) error {
	o.t.Helper()
	return wait(o.t, func(done func(error)) { o.c.RollbackBranch(x, done) })
}

// prepared prepares a branch that acknowledges the first of three messages, and sends two messages
// to another queue.
func (r *rig) prepared(redelivers bool) (*client, broker.Subscription) {
	r.t.Helper()
	a := r.connect("")
	a.sends(queueNamed("in"), 1, 3)
	s := a.subscribe(broker.Spec{Destination: queueNamed("in"), Prefetch: 1, Redelivers: redelivers})
	tx := a.begin(branchName)
	d := a.expect("1")[0]
	if err := wait(r.t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }); err != nil {
		r.t.Fatal(err)
	}
	a.expect("2")
	a.send(persistent(queueNamed("out"), "p"), tx)
	a.send(volatileMessage(queueNamed("out"), "v"), tx)
	if only, err := a.prepare(branchName); only || err != nil {
		r.t.Fatalf("prepare: read only %v, %v", only, err)
	}
	return a, s
}

// A commit applies the work of a branch, and a rollback reverts it. The decision may come from the
// preparing connection, from another connection, or from a later master.
func TestBranch(t *testing.T) {
	for _, who := range []string{"the same connection", "another connection", "the next master", "the master after that"} {
		for _, commits := range []bool{true, false} {
			name := who + " rolls back"
			if commits {
				name = who + " commits"
			}
			t.Run(name, func(t *testing.T) {
				r := newRig(t, nil)
				a, _ := r.prepared(false)
				if who != "the same connection" {
					a.c.Close()
				}
				if who == "the next master" || who == "the master after that" {
					r.failover()
				}
				if who == "the master after that" {
					r.failover()
				}
				b := r.connect("")
				b.subscribe(broker.Spec{Destination: queueNamed("in")})
				b.subscribe(broker.Spec{Destination: queueNamed("out")})
				if who == "the same connection" {
					b.expect("3") // the first consumer holds message 2
				} else {
					b.expect("2", "3")
				}
				b.nothing(r)
				if n := len(b.c.Branches()); n != 1 {
					t.Fatalf("%d prepared branches, want 1", n)
				}
				if only, err := b.prepare(branchName); only || err != nil {
					t.Errorf("prepared again: read only %v, %v", only, err)
				}
				end := b
				if who == "the same connection" {
					end = a
				}
				if commits {
					for range 2 {
						if err := end.commit(branchName, false); err != nil {
							t.Fatal(err)
						}
					}
					b.expect("p", "v")
					if err := end.rollback(branchName); !errors.Is(err, broker.ErrBranchFinished) {
						t.Errorf("rolled back after the commit: %v", err)
					}
				} else {
					if err := end.rollback(branchName); err != nil {
						t.Fatal(err)
					}
					if d := b.expect("1")[0]; !d.Redelivered {
						t.Error("the rolled-back message lacks the redelivered flag")
					}
					if err := end.rollback(branchName); !errors.Is(err, broker.ErrNoBranch) {
						t.Errorf("rolled back again: %v", err)
					}
				}
				b.nothing(r)
				want := uint64(3)
				if commits {
					want = 2
				}
				if n := r.depth(queueNamed("in")); n != want {
					t.Errorf("%d messages are left, want %d", n, want)
				}
				if n := len(b.c.Branches()); n != 0 {
					t.Errorf("%d branches are left", n)
				}
			})
		}
	}
}

// With Redelivers, the client keeps its deliveries after the rollback of a branch, and no other
// consumer receives them.
func TestBranchOfRedeliveringClient(t *testing.T) {
	r := newRig(t, nil)
	a, s := r.prepared(true)
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("in")})
	b.expect("3")
	if err := a.rollback(branchName); err != nil {
		t.Fatal(err)
	}
	b.nothing(r)
	if n := s.Outstanding(); n != 2 {
		t.Errorf("the client holds %d messages, want 2", n)
	}
	a.c.Close()
	b.expect("1", "2")
}

// An unprepared branch ends with its connection. It can be committed in one phase, but not in two.
func TestBranchWithoutPrepare(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("q")})
	a.send(persistent(queueNamed("q"), "lost"), a.begin(branchName))
	a.c.Close()
	if _, err := b.prepare(branchName); !errors.Is(err, broker.ErrTorn) {
		t.Errorf("prepare: %v", err)
	}
	a = r.connect("")
	a.send(persistent(queueNamed("q"), "1"), a.begin(branchName))
	b.send(persistent(queueNamed("q"), "2"), b.begin(branchName)) // joins the branch
	if err := b.commit(branchName, false); !errors.Is(err, broker.ErrNotPrepared) {
		t.Errorf("commit in two phases: %v", err)
	}
	b.nothing(r)
	if err := b.commit(branchName, true); err != nil {
		t.Fatal(err)
	}
	b.expect("1", "2")
	a.begin(branchName)
	if only, err := a.prepare(branchName); !only || err != nil {
		t.Errorf("an empty branch: read only %v, %v", only, err)
	}
	tx := a.begin(branchName)
	a.send(persistent(queueNamed("q"), "3"), tx)
	tx.Fail(errors.New("a reason"))
	if _, err := a.prepare(branchName); broker.KindOf(err) != broker.KindTxRolledBack {
		t.Errorf("a branch that has failed: %v", err)
	}
	b.nothing(r)
}

// A connection can open at most maxOpenBranches branches.
func TestManyOpenBranches(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	for i := range maxOpenBranches {
		a.begin(store.Xid{Format: int32(i)})
	}
	_, err := a.c.Branch(branchName, false)
	wantKind(t, err, broker.KindResourceLimit)
	_, err = r.connect("").c.Branch(branchName, false) // this connection could commit without the refused work
	wantKind(t, err, broker.KindTxRolledBack)
	a.begin(store.Xid{Format: 1}) // an existing branch is not refused
	a.c.Close()
	if n := len(r.b.current().branches.all); n != 0 {
		t.Errorf("%d branches remain of a closed connection", n)
	}
}

// After an operator has ended an XA branch, the broker reports the operator's decision to the
// transaction manager as an error, until the transaction manager forgets the branch.
func TestBranchEndedByOperator(t *testing.T) {
	for _, commits := range []bool{true, false} {
		r := newRig(t, nil)
		a, _ := r.prepared(true)
		name := branchName.String()
		if err := r.b.EndBranch(context.Background(), name, commits); err != nil {
			t.Fatal(err)
		}
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: queueNamed("out")})
		b.subscribe(broker.Spec{Destination: queueNamed("in")})
		want, left := broker.ErrForcedBack, []string{"1", "3"}
		if commits {
			want, left = broker.ErrForced, []string{"p", "v", "3"}
		}
		got := map[string]bool{}
		for range left {
			got[bodyOf(await(t, b.got))] = true
		}
		for _, body := range left {
			if !got[body] {
				t.Errorf("%s was not delivered: %v", body, got)
			}
		}
		b.nothing(r)
		if err := a.commit(branchName, false); !errors.Is(err, want) {
			t.Errorf("commit: %v, want %v", err, want)
		}
		if err := r.b.EndBranch(context.Background(), name, commits); !errors.Is(err, want) {
			t.Errorf("ended again: %v, want %v", err, want)
		}
		if err := wait(t, func(done func(error)) { a.c.ForgetBranch(branchName, done) }); err != nil {
			t.Fatal(err)
		}
		if err := r.b.EndBranch(context.Background(), name, commits); !errors.Is(err, broker.ErrNoBranch) {
			t.Errorf("ended after it was forgotten: %v", err)
		}
	}
}

// The queues of a prepared branch cannot be deleted, because its commit must succeed.
func TestBranchKeepsItsQueues(t *testing.T) {
	r := newRig(t, nil)
	a, _ := r.prepared(false)
	a.c.Close()
	ctx := context.Background()
	for _, name := range []string{"in", "out"} {
		wantKind(t, r.b.Delete(ctx, name), broker.KindInUse)
	}
	if err := r.b.Purge(ctx, "in"); err != nil {
		t.Fatal(err)
	}
	if err := r.connect("").rollback(branchName); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	for _, name := range []string{"in", "out"} {
		if n := r.depth(queueNamed(name)); n != 0 {
			t.Errorf("%d messages are in %s", n, name)
		}
		if err := r.b.Delete(ctx, name); err != nil {
			t.Error(err)
		}
	}
}

// recoverBranch prepares a branch with the work of fill, and returns a client of the next master.
func (r *rig) recoverBranch(fill func(*client, broker.Tx)) *client {
	r.t.Helper()
	a := r.connect("")
	fill(a, a.begin(branchName))
	if _, err := a.prepare(branchName); err != nil {
		r.t.Fatal(err)
	}
	r.failover()
	return r.connect("")
}

func (o *client) mustCommit() {
	o.t.Helper()
	if err := o.commit(branchName, false); err != nil {
		o.t.Fatal(err)
	}
}

func TestRecoveredBranchSchedules(t *testing.T) {
	for name, delay := range map[string]int{"overdue": 1000, "not due yet": 10_000} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, nil), queueNamed("q")
				b := r.recoverBranch(func(a *client, tx broker.Tx) { a.send(delayed(q, "branch", delay), tx) })
				b.subscribe(broker.Spec{Destination: q})
				b.send(delayed(q, "other", 2000), nil) // moves the scheduler past an overdue job
				time.Sleep(3 * time.Second)
				b.expect("other")
				b.mustCommit()
				time.Sleep(8 * time.Second)
				synctest.Wait()
				if n := r.depth(q); n != 2 {
					t.Fatalf("the queue has %d messages, want 2", n)
				}
				b.expect("branch")
			})
		})
	}
}

func TestRecoveredBranchRetains(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sendRetained("replaced,cleared", "old", 0)
	b := r.recoverBranch(func(a *client, tx broker.Tx) {
		for topic, body := range map[string]string{"replaced": "new", "cleared": "", "added": "new"} {
			a.send(persistent(topicNamed(topic), body).With(broker.PropRetain, true), tx)
		}
	})
	r.wantRetained(map[string]string{"replaced": "old", "cleared": "old"})
	b.mustCommit()
	want := map[string]string{"replaced": "new", "added": "new"}
	r.wantRetained(want)
	r.failover()
	r.wantRetained(want)
}

func TestRecoveredBranchFeedsDurableSubscriptions(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	for _, id := range []string{"deleted", "kept"} {
		o := r.connect(id)
		o.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
		o.c.Close()
	}
	b := r.recoverBranch(func(a *client, tx broker.Tx) { a.send(persistent(topic, "1"), tx) })
	if err := wait(t, func(done func(error)) { r.connect("deleted").c.RemoveDurable("deleted", "s", done) }); err != nil {
		t.Fatal(err)
	}
	kept := r.connect("kept")
	kept.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
	b.mustCommit()
	kept.expect("1")
	kept.nothing(r)
}

// A selector reads other headers on each way to a topic.
func TestNewerSubscriptionSelectsOnAnyWay(t *testing.T) {
	for _, selector := range []string{"JMSDestination = 'queue://q'", "JMSDestination = 'topic://via'"} {
		simulate(t, selector, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []policy.Composite{
					{Destination: queueNamed("q"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("via")}, {Destination: topicNamed("t")}}},
					{Destination: topicNamed("via"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("t")}}},
				}
			})
			a := r.connect("a")
			a.send(persistent(queueNamed("q"), "1"), a.begin(branchName))
			r.must(errorOf(a.prepare(branchName)))
			a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Selector: selector})
			a.mustCommit()
			a.wantSettled("1")
		})
	}
}

func TestRecoveredBranchIsCounted(t *testing.T) {
	r := newRig(t, nil)
	r.prepared(false)
	r.failover()
	b := r.connect("")
	box := func(d message.Destination) *mailbox {
		box, err := b.local().master.registry.queue(t.Context(), "test", d)
		if err != nil {
			t.Fatal(err)
		}
		return box
	}
	in, out := box(queueNamed("in")), box(queueNamed("out"))
	space := in.gate.wait()
	b.mustCommit()
	await(t, space)
	if dequeued, enqueued := in.stats.dequeued.Load(), out.stats.enqueued.Load(); dequeued != 1 || enqueued != 2 {
		t.Errorf("%d dequeued and %d enqueued, want 1 and 2", dequeued, enqueued)
	}
}

func TestRecoveredBranchDeletesTheDelayRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := delayRig(t, nil), queueNamed("q")
		r.recoverBranch(func(a *client, tx broker.Tx) {
			a.subscribe(broker.Spec{Destination: q})
			a.sends(q, 1, 1)
			rejectDelivery(t, a.expect("1")[0])
			advance(firstDelay)
			d := a.expect("1")[0]
			r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		})
		synctest.Wait() // the new master has pruned the records
		r.connect("").mustCommit()
		if n := r.storedRecords(); n != 0 {
			t.Fatalf("%d records are left", n)
		}
	})
}

func TestSharedBranchIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		r := newRig(t, func(c *Config) { c.Logger = log.logger() })
		a, b := r.connect("").c, r.connect("").c
		for i, c := range []broker.FullConn{a, a.Session(), b, b} {
			_, err := c.Branch(branchName, false)
			r.must(err)
			if n := log.count("rmIdFromConnectionId"); n != i/2 {
				t.Errorf("%d warnings after %d joins, want %d", n, i, i/2)
			}
		}
	})
}

// A prepared branch keeps only the replacements of subscriptions that still exist, and its commit reaches those.
func TestPreparedBranchReleasesDeletedSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := newRig(t, nil), topicNamed("t")
		a, device := r.connect(""), r.connect("device")
		a.send(persistent(topic, "x"), a.begin(branchName))
		_, err := a.prepare(branchName)
		r.must(err)
		for i := range 10 {
			name := strconv.Itoa(i)
			s := device.subscribe(broker.Spec{Destination: topic, DurableName: name})
			device.local().replaceSubscription(topic.Name, s.storedMailbox())
			if i != 4 {
				r.must(wait(t, s.Close))
				synctest.Wait()
				r.must(wait(t, func(done func(error)) { device.c.RemoveDurable("device", name, done) }))
			}
		}
		<-time.After(2 * auditPeriod)
		bs, held := &r.b.current().branches, 0
		_, prepared := bs.get(bs.known(branchName))
		for e := prepared.sends[0].epoch; e.ended(); e = e.next.Load() {
			held++
		}
		if held != 2 {
			t.Errorf("the branch holds %d later epochs, want that of the remaining subscription and the current one", held)
		}
		r.must(a.commit(branchName, false))
		device.expect("x")
	})
}

// A prepared send keeps its lane if the next master has another setting for priorities.
func TestPreparedSendKeepsItsLane(t *testing.T) {
	policies := func(prioritized bool) policy.Set {
		return defaultEntry(func(p *policy.Policy) { p.Prioritized = prioritized }).Policies
	}
	for _, spec := range []broker.Spec{{Destination: queueNamed("q")}, {Destination: topicNamed("t"), DurableName: "d"}} {
		for _, before := range []bool{false, true} {
			simulate(t, fmt.Sprint(spec.Destination, " prioritized ", before), func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.Policies = policies(before) })
				a := r.connect("c")
				a.subscribe(spec)
				a.send(persistent(spec.Destination, "prepared"), a.begin(branchName))
				r.must(errorOf(a.prepare(branchName)))
				r.cfg.Policies = policies(!before)
				r.transfer()
				b := r.connect("c")
				sub := b.subscribe(spec)
				r.must(wait(t, sub.Close))
				r.must(b.commit(branchName, false))
				b.send(persistent(spec.Destination, "later"), nil)
				b.subscribe(spec)
				for _, d := range b.expect("prepared", "later") {
					ack(t, d, false)
				}
				r.transfer()
				c := r.connect("c")
				c.subscribe(spec)
				c.nothing(r)
			})
		}
	}
}

// A branch can stay prepared for days, and no limit counts its memory.
func TestPreparedBranchHoldsNoBodies(t *testing.T) {
	r := newRig(t, nil)
	o, topic := r.connect(""), topicNamed("t")
	o.subscribe(broker.Spec{Destination: topic})
	tx := o.begin(branchName)
	for _, m := range []*message.Message{persistent(topic, "1"), persistent(queueNamed("q"), "2"), scheduledTo(topic, "later"), volatileMessage(topic, "3")} {
		o.send(m, tx)
	}
	r.must(errorOf(o.prepare(branchName)))
	bs := &r.b.current().branches
	_, prepared := bs.get(bs.known(branchName))
	if slices.ContainsFunc(prepared.sends, func(s outgoing) bool { return s.msg.Body != nil }) {
		t.Error("a body is in memory")
	}
	o.mustCommit()
	o.expect("1", "3")
}

func TestPreparedBranchesHaveLimits(t *testing.T) {
	for name, c := range map[string]struct {
		limits       Limits
		body, header int
	}{
		"store":  {Limits{Store: 1 << 20, SendTimeout: -1}, 64 << 10, 0},
		"memory": {Limits{Transaction: 1 << 20, Budget: budget.New(32 << 20)}, 0, 48 << 10},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(cfg *Config) { cfg.Limits = c.limits })
			o, m := r.connect(""), persistent(queueNamed("q"), "x").With("p", strings.Repeat("x", c.header))
			m.Body = make([]byte, c.body)
			for i := range 1000 {
				x := store.Xid{Global: fmt.Sprint(i)}
				o.send(m, o.begin(x))
				if _, err := o.prepare(x); err != nil {
					if !strings.Contains(err.Error(), name) {
						t.Errorf("prepare %d: %v", i, err)
					}
					return
				}
				time.Sleep(usagePeriod)
			}
			t.Error("no prepare was refused")
		})
	}
}

func TestRepeatedCommitIgnoresALaterUseOfItsID(t *testing.T) {
	r := newRig(t, withPermissions)
	root, other := r.login("root"), r.login("a")
	root.send(persistent(queueNamed("t.q"), "1"), root.begin(branchName))
	r.must(errorOf(root.prepare(branchName)))
	root.mustCommit()
	other.begin(branchName)
	other.c.Close()
	root.mustCommit()
}

func TestReusedIDDoesNotConfirmLostWork(t *testing.T) {
	for name, lose := range map[string]func(*rig, *client){
		"close":    func(_ *rig, a *client) { a.c.Close() },
		"failover": func(r *rig, _ *client) { r.failover() },
		"a reconnected part of a shared branch": func(r *rig, _ *client) {
			r.failover()
			for _, reconnected := range []bool{true, false} {
				if _, err := r.connect("").c.Branch(branchName, reconnected); err == nil {
					r.t.Error("the branch continues without a part")
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			a, q := r.connect(""), queueNamed("q")
			for _, text := range []string{"1", "2"} {
				a.send(persistent(q, text), a.begin(branchName))
				r.must(errorOf(a.prepare(branchName)))
				a.mustCommit()
			}
			a.send(persistent(q, "lost"), a.begin(branchName))
			lose(r, a)
			b := r.connect("")
			for range 2 {
				wantKind(t, errorOf(b.prepare(branchName)), broker.KindTxRolledBack)
			}
			wantKind(t, wait(t, func(done func(error)) { b.c.CommitBranch(branchName, true, done) }), broker.KindTxRolledBack)
			r.wantBodies("q", "1", "2")
		})
	}
}

// A rollback destroys the prepared messages, so the permission to send is not enough for those of another user.
func TestRollbackNeedsTheSenderOrAReader(t *testing.T) {
	for _, failover := range []bool{false, true} {
		for _, c := range []struct {
			sender, user, to string
			allowed          bool
		}{{"root", "w", "t.q", false}, {"w", "w", "t.q", true}, {"w", "root", "t.q", true}, {"root", "rw", "t.forward", false}} {
			t.Run(fmt.Sprint(c, failover), func(t *testing.T) {
				q := queueNamed(strings.Replace(c.to, "t.forward", "hidden", 1))
				r := newRig(t, func(cfg *Config) {
					withPermissions(cfg)
					cfg.Virtual.Composites = []policy.Composite{{Destination: queueNamed("t.forward"), ForwardOnly: true, Forward: []policy.Forward{{Destination: q}}}}
				})
				login := func(user string) *client { return r.connectAs(broker.ConnInfo{User: user, Password: "pw"}) }
				login("root").send(persistent(q, "first"), nil)
				a := login(c.sender)
				a.send(withWire(persistent(queueNamed(c.to), "1"), message.Wire{Sender: a.c.Sender()}), a.begin(branchName))
				r.must(errorOf(a.prepare(branchName)))
				if failover {
					r.failover()
				}
				err := wait(t, func(done func(error)) { login(c.user).c.RollbackBranch(branchName, done) })
				if c.allowed {
					r.must(err)
					r.wantBodies(q.Name, "first")
					return
				}
				wantKind(t, err, broker.KindSecurity)
				login(c.sender).mustCommit()
				r.wantBodies(q.Name, "first", "1")
			})
		}
	}
}

type storeWithoutPreparedBodies struct{ Store }

func (storeWithoutPreparedBodies) PreparedBody(*store.Touch) ([]byte, error) {
	return nil, store.ErrLost
}

func TestLostBodyDoesNotBlockACommit(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Store = storeWithoutPreparedBodies{c.Store} })
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: 1})
	tx := a.begin(branchName)
	a.send(persistent(topicNamed("t"), "lost"), tx)
	a.send(persistent(queueNamed("q"), "intact"), tx)
	r.must(errorOf(a.prepare(branchName)))
	a.mustCommit()
	r.wantBodies("q", "intact")
	if len(a.got) != 0 {
		t.Error("the subscriber has received a message without its body")
	}
}

func TestPreparedAcknowledgementsOfNonPersistentMessagesAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, x := newRig(t, nil), store.Xid{Format: 1, Global: "g"}
		a, q := r.connect("a"), queueNamed("q")
		a.subscribe(broker.Spec{Destination: q})
		a.send(volatileMessage(q, "1"), nil)
		d, tx := await(t, a.got), a.begin(x)
		r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		_, err := a.prepare(x)
		r.must(err)
		charged := r.b.current().branches.memory.bytes.Load() - limits.ConnectionBytes
		if r.must(a.commit(x, false)); charged == 0 || r.b.current().branches.memory.bytes.Load() != 0 {
			t.Errorf("%d bytes are charged before the commit, and %d after it", charged, r.b.current().branches.memory.bytes.Load())
		}
	})
}

func TestPreparedBranchesAreChargedForTheirConnections(t *testing.T) {
	r := newRig(t, nil)
	first, second, memory := r.connect(""), r.connect(""), &r.b.current().branches.memory.bytes
	for i, o := range []*client{first, first, second} {
		x := store.Xid{Global: fmt.Sprint(i)}
		o.send(persistent(queueNamed("q"), "1"), o.begin(x))
		r.must(errorOf(o.prepare(x)))
	}
	first.c.Close()
	for i, want := range []int64{2, 2, 1} {
		if n := memory.Load() / limits.ConnectionBytes; n != want {
			t.Errorf("%d connections are charged after %d rollbacks, want %d", n, i, want)
		}
		r.must(second.rollback(store.Xid{Global: fmt.Sprint(i)}))
	}
}

// badPreparedBody fails the first read of a prepared message.
type badPreparedBody struct {
	Store
	failed bool
}

func (s *badPreparedBody) PreparedBody(t *store.Touch) ([]byte, error) {
	if !s.failed {
		s.failed = true
		return nil, store.ErrCorrupt
	}
	return s.Store.PreparedBody(t)
}

func TestRecoveredBranchOutlastsAFailedRead(t *testing.T) {
	r := newRig(t, nil)
	a, spec := r.connect(""), broker.Spec{Destination: topicNamed("t")}
	a.subscribe(spec)
	a.send(persistent(spec.Destination, "1"), a.begin(branchName))
	r.must(errorOf(a.prepare(branchName)))
	r.cfg.Store = &badPreparedBody{Store: r.cfg.Store}
	r.failover()
	a = r.connect("")
	a.subscribe(spec)
	wantKind(t, a.commit(branchName, false), broker.KindInternal)
	a.mustCommit()
	a.expect("1")
}

func TestDryRunSkipsALockedMessageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, _ := r.prepared(false)
		a.c.Close()
		for range 2 {
			synctest.Wait()
			preview := &Review{DryRun: true}
			if _, err := r.b.Remove(WithReview(t.Context(), preview), "in", Selection{}); err != ErrDryRun || preview.Expected != (Change{Done: 2, Busy: 1}) {
				t.Errorf("preview: %+v, %v", preview.Expected, err)
			}
			r.failover()
		}
	})
}
