package master

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// settledBodies returns the bodies that arrive until the broker is idle. "!" marks a retained message.
func (o *client) settledBodies() (all []string) {
	for synctest.Wait(); len(o.got) > 0; synctest.Wait() {
		m := (<-o.got).Message
		body := string(m.Body)
		if v, _ := m.Property(propRetained); v == true {
			body += "!"
		}
		all = append(all, body)
	}
	return all
}

func (o *client) wantSettled(want string) {
	o.t.Helper()
	if got := strings.Join(o.settledBodies(), " "); got != want {
		o.t.Errorf("got %q, want %q", got, want)
	}
}

func TestRetroactiveSubscriberGetsRetainedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, 2 }))
		a := r.connect("")
		for _, m := range [][2]string{{"t.a", "old"}, {"t.a", "a"}, {"t.b", "b"}, {"t.c", "c"}, {"t.c", ""}, {"w.*", "w"}, {"u", "u"}} {
			a.sendRetained(m[0], m[1], 0)
		}
		r.failover()
		a = r.connect("")
		a.send(persistent(topicNamed("u,v"), "1"), nil)
		a.sendRetained("v", "v", 0)
		for _, c := range [][2]string{{"t.*", "a! b!"}, {"t.a", "a!"}, {"t.a,t.>", "a! b!"}, {"t.c", ""}, {"w.x,w.y", "w!"}, {"u", "u! 1"}, {"v", "1 v"}} {
			for _, durable := range []string{"", "d"} {
				late := r.connect(durable + c[0])
				late.subscribe(broker.Spec{Destination: topicNamed(c[0]), DurableName: durable, Retroactive: true})
				late.wantSettled(c[1])
			}
		}
		for _, spec := range []broker.Spec{{}, {Retroactive: true, Selector: "x = 1"}, {Retroactive: true, Resumed: true}, {Retroactive: true, Via: "[east]"}} {
			spec.Destination = topicNamed("t.a")
			a.subscribe(spec)
			a.wantSettled("")
		}
	})
}

func TestRetainedReplayNeedsReadPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withPolicy(func(p *policy.Policy) { p.AlwaysRetroactive = true })(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "t.a", Read: []string{"a"}})
		})
		root, a := r.login("root"), r.login("a")
		root.sendRetained("t.a", "a", 0)
		root.sendRetained("t.b", "secret", 0)
		a.subscribe(broker.Spec{Destination: topicNamed("t.*")})
		a.wantSettled("a!")
	})
}

func TestRetainedReplayDuringPublishing(t *testing.T) {
	for _, size := range []int64{0, 2} {
		simulate(t, fmt.Sprint("buffer of ", size), func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) {
				if size > 0 {
					p.Recovery, p.RecoverySize = policy.RecoverCount, size
				}
			}))
			a := r.connect("")
			var all []*client
			for i := 10; i <= 30; i++ {
				late := r.connect("")
				all = append(all, late)
				go late.subscribe(broker.Spec{Destination: topicNamed("t"), Retroactive: true})
				a.sendRetained("t", fmt.Sprint(i), 0)
			}
			for _, late := range all {
				got := late.settledBodies()
				for i := range got {
					got[i] = strings.TrimSuffix(got[i], "!")
				}
				if !slices.IsSorted(got) || !slices.Contains(got, "30") || len(slices.Compact(slices.Clone(got))) != len(got) {
					t.Errorf("got %v, want ascending values up to 30", got)
				}
			}
		})
	}
}

// A change of master neither loses nor repeats the replayed messages of a durable subscription.
func TestDurableReplaySurvivesChangeOfMaster(t *testing.T) {
	for name, change := range map[string]func(*rig){"failover": (*rig).failover, "transfer": func(r *rig) { r.transfer() }} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverLast }))
			spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
			a := r.connect("a")
			a.sendRetained("t", "1", 0)
			a.sendVolatile(topicNamed("t"), "2")
			a.subscribe(spec).Close(nil)
			a.c.Close()
			change(r)
			a = r.connect("a")
			a.subscribe(spec)
			ack(t, a.expect("1", "2")[1], true)
			change(r)
			a = r.connect("a")
			a.subscribe(spec)
			a.wantSettled("")
		})
	}
}

// storedSubscriptions returns the names of the stored subscriptions, except for the retained message store.
func (r *rig) storedSubscriptions() (names []string) {
	synctest.Wait()
	for _, q := range r.st.Queues() {
		if q.Subscription != nil && *q.Subscription != retainedSubscription {
			names = append(names, q.Name)
		}
	}
	return names
}

func TestRefusedBackfillLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		r := newRig(t, func(c *Config) { c.Room = func() FreeSpace { return FreeSpace{Store: free.Load(), Temp: 1 << 30} } })
		r.connect("").sendRetained("t", "1", 0)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		free.Store(0)
		r.failover()
		if _, err := r.connect("a").c.Subscribe(spec); broker.KindOf(err) != broker.KindResourceLimit || !strings.Contains(err.Error(), "90%") {
			t.Errorf("got %v, want a refusal that names the limit", err)
		}
		if names := r.storedSubscriptions(); names != nil {
			t.Errorf("the store has %q", names)
		}
		free.Store(1 << 30)
		r.failover()
		a := r.connect("a")
		a.subscribe(spec)
		a.wantSettled("1!")
	})
}

// A marker deletes only a subscription that was created with it.
func TestMarkerOfBackfill(t *testing.T) {
	for name, want := range map[string][]string{"unfinished": nil, "existed": {"a:d"}} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			if name == "existed" {
				r.connect("a").subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
			}
			var b store.Batch
			m := r.b.current()
			(&backfill{master: m}).mark(&b, "a:d")
			b.CreateQueue(store.KindSubscription, "a:d", &store.Subscription{Client: "a", Name: "d", Topic: "t"})
			if _, err := m.proposeAndWait(t.Context(), "test", &b, nil); err != nil {
				t.Fatal(err)
			}
			r.failover()
			if got := r.storedSubscriptions(); !slices.Equal(got, want) {
				t.Errorf("the store has %q, want %q", got, want)
			}
		})
	}
}

// A master that ends right after its term record leaves the unfinished subscription to the next one.
func TestUnfinishedBackfillAfterTwoTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a := r.connect("a")
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		a.sendRetained("t", "1", 0)
		synctest.Wait()
		st.beforeBody.Store(new(func() { r.log.failWith(store.ErrUnknown) }))
		if _, err := a.c.Subscribe(spec); err == nil {
			t.Fatal("the subscription was confirmed without its copies")
		}
		r.b.Stop(broker.ErrUnknown)
		r.log.failWith(nil)
		var b store.Batch
		r.log.term++
		b.BeginTerm(r.log.term, 1, 0)
		r.st.Propose(&b, func(store.Result, error) {})
		synctest.Wait()
		r.startMaster()
		a = r.connect("a")
		a.subscribe(spec)
		a.wantSettled("1!")
	})
}

// A non-durable shared subscription is not unused while its first consumer waits for the backfill.
func TestSlowBackfillOfSharedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a := r.connect("a")
		a.sendRetained("t", "1", 0)
		synctest.Wait()
		reads := 0
		var slow func()
		slow = func() {
			time.Sleep(nonDurableSharedGrace + time.Second)
			if reads++; reads < 10 {
				st.beforeBody.Store(&slow)
			}
		}
		st.beforeBody.Store(&slow)
		a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Group: broker.SharedBy("", false), Retroactive: true})
		if reads != 1 {
			t.Errorf("the backfill ran %d times, want once", reads)
		}
	})
}

// The marker is deleted even if someone else has deleted the subscription.
func TestRefusedBackfillOfDeletedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t", "1", 0)
		synctest.Wait()
		st.beforeBody.Store(new(func() {
			_ = wait(t, func(done func(error)) { b.c.RemoveDurable("a", "d", done) })
			r.b.current().usage.store.full.Store(true)
		}))
		_, err := a.c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true})
		if names := r.storedSubscriptions(); names != nil {
			t.Errorf("after %v, the store has %q", err, names)
		}
	})
}

// The replayed copy in another backlog must not follow the newer retained message.
func TestBackfillSkipsReplayedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true, Backfill: true}
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t", "old", 0)
		a.subscribe(spec)
		a.send(volatileMessage(topicNamed("t"), "new").With(broker.PropRetain, true), nil)
		b.subscribe(spec)
		b.wantSettled("new!")
	})
}

func TestBackfillCopiesAForwardedRetainedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true, Backfill: true}
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t", "1", 0)
		a.subscribe(spec)
		forwarded := persistent(topicNamed("t"), "2")
		forwarded.Properties = a.expect("1")[0].Message.Properties
		a.send(forwarded, nil)
		b.subscribe(spec)
		b.wantSettled("1! 2!")
	})
}

// In a nearly full store, a replacement is refused only if it has earlier messages, and the old subscription remains.
func TestRefusedBackfillKeepsOldSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		r := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.AlwaysRetroactive = true })(c)
			c.Room = func() FreeSpace { return FreeSpace{Store: free.Load(), Temp: 1 << 30} }
		})
		r.connect("").sendRetained("t", "1", 0)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d"}
		a := r.connect("a")
		a.subscribe(spec)
		ack(t, a.expect("1")[0], false)
		free.Store(0)
		r.failover()
		a, spec.Selector = r.connect("a"), "x IS NULL"
		_, err := a.c.Subscribe(spec)
		wantKind(t, err, broker.KindResourceLimit)
		if names := r.storedSubscriptions(); len(names) != 1 {
			t.Errorf("the store has %q, want the old subscription", names)
		}
		spec.Selector = "x = 1"
		a.subscribe(spec)
	})
}

// A refused subscription that cannot be deleted receives no messages, and the next request replaces it.
func TestRefusedBackfillThatRemains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a, spec := r.connect("a"), broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		a.sendRetained("t", "1", 0)
		synctest.Wait()
		st.beforeBody.Store(new(func() { r.log.failWith(store.ErrTooLarge) }))
		_, err := a.c.Subscribe(spec)
		wantKind(t, err, broker.KindResourceLimit)
		r.log.failWith(nil)
		if len(r.b.current().registry.durablesOf("t")) != 0 {
			t.Error("the refused subscription is in the routes")
		}
		a.subscribe(spec)
		a.send(persistent(topicNamed("t"), "2"), nil)
		r.failover()
		a = r.connect("a")
		a.subscribe(spec)
		a.wantSettled("1! 2")
	})
}

// A session cannot use a subscription before its backfill has ended.
func TestSessionWaitsForBackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a, b, group := r.connect("a"), r.connect("b"), broker.SharedBy("", true)
		a.sendRetained("t", "1", 0)
		synctest.Wait()
		changed := make(chan error, 1)
		st.beforeBody.Store(new(func() {
			target := session.Target{From: topicNamed("t"), Durable: "d", Group: group, Replaces: "t"}
			go b.local().ChangeSession(session.Change{Targets: []session.Target{target}}, func(_ []error, err error) { changed <- err })
			if time.Sleep(time.Second); len(changed) > 0 {
				t.Error("the change was confirmed during the backfill")
			}
		}))
		a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Group: group, Retroactive: true})
		if err := await(t, changed); err != nil {
			t.Error(err)
		}
	})
}

func TestReplayThatFallsBehindIsRefused(t *testing.T) {
	for _, durable := range []string{"", "d"} {
		simulate(t, "durable "+durable, func(t *testing.T) {
			st := new(interruptedStore)
			r := newRig(t, func(c *Config) { st.Store, c.Store, c.Limits.InFlight = c.Store.(*store.Store), st, 1000 })
			a, b := r.connect("a"), r.connect("b")
			a.sendRetained("t.a", "a", 0)
			synctest.Wait()
			st.beforeBody.Store(new(func() {
				for i := range 3 {
					b.sendRetained("t.b", fmt.Sprintf("%600d", i), 0)
				}
			}))
			if _, err := a.c.Subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: durable, Retroactive: true}); broker.KindOf(err) != broker.KindResourceLimit {
				t.Errorf("got %v, want a refusal", err)
			}
			if names := r.storedSubscriptions(); names != nil {
				t.Errorf("the store has %q", names)
			}
		})
	}
}

// A non-durable subscriber gets as many copies of a retained message as of a live one.
func TestReplayOfListFollowsAudit(t *testing.T) {
	for audit, want := range map[bool][2]string{false: {"1 1", "1! 1!"}, true: {"1", "1!"}} {
		for _, name := range []string{"t.*", "t.a,t.b"} {
			simulate(t, fmt.Sprint(name, " ", audit), func(t *testing.T) {
				r := newRig(t, withPolicy(func(p *policy.Policy) { p.Audit = audit }))
				live, late, spec := r.connect(""), r.connect(""), broker.Spec{Destination: topicNamed(name), Retroactive: true}
				live.subscribe(spec)
				live.sendRetained("t.a,t.b", "1", 0)
				live.wantSettled(want[0])
				late.subscribe(spec)
				late.wantSettled(want[1])
			})
		}
	}
}

// interruptedRig returns a rig whose reads of bodies a test can interrupt.
func interruptedRig(t *testing.T) (*rig, *interruptedStore) {
	st := new(interruptedStore)
	return newRig(t, func(c *Config) { st.Store, c.Store = c.Store.(*store.Store), st }), st
}

// The log does not wait for a subscription's disk reads, however often retained messages change.
func TestRetainedReplayDoesNotBlockTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a := r.connect("")
		var want []string
		for i := range 5 {
			a.sendRetained(fmt.Sprint("t.", i), "old", 0)
			want = append(want, "old!", fmt.Sprint(i, "!"))
		}
		reads, publishing := 0, &r.b.current().retained.publishing
		var interrupt func()
		interrupt = func() {
			if synctest.Wait(); !publishing.TryLock() {
				t.Error("a retained message is read while the log cannot apply another one")
				return
			}
			publishing.Unlock()
			a.sendRetained("t.busy", fmt.Sprint(reads), 0)
			reads++
			st.beforeBody.Store(&interrupt)
		}
		st.beforeBody.Store(&interrupt)
		a.subscribe(broker.Spec{Destination: topicNamed("t.*"), Retroactive: true})
		a.wantSettled(strings.Join(want, " "))
	})
}

// As in ActiveMQ, the replay precedes the backlog. A message that is in both arrives once.
func TestRetainedMessagesPrecedeBackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount }))
		a := r.connect("a")
		a.sendRetained("t.b", "b", 0)
		r.failover() // empties the buffers
		a = r.connect("a")
		a.subscribe(broker.Spec{Destination: topicNamed("t.a"), DurableName: "old"}).Close(nil)
		a.sendRetained("t.a", "a", 0)
		a.send(persistent(topicNamed("t.a"), "1"), nil)
		a.send(persistent(topicNamed("t.c"), "c"), nil)
		a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "new", Retroactive: true, Backfill: true})
		a.wantSettled("b! c a 1")
	})
}

// A new durable subscription receives a retained message whose route is older than the subscription.
func TestRetainedMessageWithEarlierRoute(t *testing.T) {
	for selector, want := range map[string]string{"": "old! new", "late IS NULL": "old!"} {
		simulate(t, selector, func(t *testing.T) {
			r := newRig(t, nil)
			a := r.connect("a")
			a.sendRetained("t", "old", 0)
			a.send(persistent(topicNamed("t"), "new").With(broker.PropRetain, true).With("late", true), a.begin(branchName))
			if _, err := a.prepare(branchName); err != nil {
				t.Fatal(err)
			}
			a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true, Selector: selector})
			a.mustCommit()
			a.wantSettled(want)
		})
	}
}

// A message that directly follows the creation of a durable subscription does not cancel the replay.
func TestRetainedMessageDuringCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.sendRetained("t.a", "a", 0)
		r.failover()
		current, loaded := r.b.current(), make(chan struct{})
		a, b := r.connect("a"), r.connect("b")
		synctest.Wait()
		current.retained.loaded = loaded // holds the subscription between its creation and its replay
		go a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		synctest.Wait()
		b.send(persistent(topicNamed("t.b"), "live"), nil)
		close(loaded)
		if got := a.settledBodies(); !slices.Contains(got, "a!") {
			t.Errorf("got %q, want the retained message", got)
		}
	})
}

func TestSharedSubscriptionReplaysOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t", "1", 0)
		hold := make(chan struct{})
		r.log.mu.Lock()
		r.log.hold = hold // both consumers propose the creation
		r.log.mu.Unlock()
		for _, c := range []*client{a, b} {
			go c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Group: broker.SharedBy("", true), Retroactive: true})
			synctest.Wait()
		}
		close(hold)
		if got := append(a.settledBodies(), b.settledBodies()...); !slices.Equal(got, []string{"1!"}) {
			t.Errorf("got %q, want one retained message", got)
		}
		if names := r.storedSubscriptions(); len(names) != 1 {
			t.Errorf("the store has %q, want one subscription", names)
		}
	})
}

// A message that is published during the replay is also in the backlog that the backfill copies afterwards.
func TestMessageDuringReplayIsBackfilledOnce(t *testing.T) {
	for _, retain := range []bool{false, true} {
		simulate(t, fmt.Sprint("retain ", retain), func(t *testing.T) {
			st := new(interruptedStore)
			r := newRig(t, func(c *Config) {
				st.Store, c.Store = c.Store.(*store.Store), st
				withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount })(c)
			})
			a, b := r.connect("a"), r.connect("b")
			a.sendRetained("t.b", "b", 0)
			a.subscribe(broker.Spec{Destination: topicNamed("t.a"), DurableName: "old"}).Close(nil)
			a.send(persistent(topicNamed("t.a"), "1"), nil)
			synctest.Wait()
			st.beforeBody.Store(new(func() { b.send(persistent(topicNamed("t.a"), "2").With(broker.PropRetain, retain), nil) }))
			a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "new", Retroactive: true, Backfill: true})
			got := a.settledBodies()
			if i := slices.Index(got, "1"); len(got) != 3 || i < 0 || !slices.Contains(got[i:], "2") {
				t.Errorf("got %q, want b, and 1 before 2", got)
			}
		})
	}
}

// The replay to a durable subscription needs neither bytes in flight nor the connection that has begun it.
func TestDurableReplayOutlivesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		spec := broker.Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true}
		a, admission := r.connect("a"), &r.b.current().admission
		a.sendRetained("t.a", "a", 0)
		a.sendRetained("t.b", "b", 0)
		synctest.Wait()
		admission.take(admission.limit)
		defer admission.release(admission.limit)
		st.beforeBody.Store(new(a.c.Close))
		_, _ = a.c.Subscribe(spec) // the connection is closed
		synctest.Wait()            // the backfill closes it, and frees the client id last
		b := r.connect("a")
		b.subscribe(spec)
		b.wantSettled("a! b!")
	})
}

// A durable subscription gets one copy of a message that reaches several of its topics.
func TestRetainedListWithEarlierRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.send(persistent(topicNamed("t.a,t.b"), "1").With(broker.PropRetain, true), a.begin(branchName))
		if _, err := a.prepare(branchName); err != nil {
			t.Fatal(err)
		}
		a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		a.mustCommit()
		a.wantSettled("1")
	})
}

// A durable subscription that is deleted during its replay leaves no bytes in flight, and starts again.
func TestDurableIsDeletedDuringReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t.a", "a", 0)
		a.sendRetained("t.b", "b", 0)
		synctest.Wait()
		st.beforeBody.Store(new(func() {
			if err := wait(t, func(done func(error)) { b.c.RemoveDurable("a", "d", done) }); err != nil {
				t.Error(err)
			}
		}))
		a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		a.wantSettled("a! b!")
		if used := r.b.current().admission.used; used != 0 {
			t.Errorf("%d bytes are in flight", used)
		}
	})
}

func TestBufferedListIsReplayedOnce(t *testing.T) {
	for audit, want := range map[bool]string{true: "1 2", false: "1 1 2"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery, p.Audit = policy.RecoverCount, audit }))
			a := r.connect("a")
			a.send(persistent(topicNamed("t.a,t.b"), "1"), nil)
			a.send(persistent(topicNamed("t.b,u"), "2"), nil)
			a.subscribe(broker.Spec{Destination: topicNamed("t.*"), Retroactive: true})
			if got := slices.Sorted(slices.Values(a.settledBodies())); strings.Join(got, " ") != want {
				t.Errorf("audit %v: got %q, want %q", audit, got, want)
			}
		})
	}
}

func TestReplayKeepsTheSelectedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.Recovery, p.Audit = policy.RecoverCount, true })(c)
			c.Virtual = forwardingTopic("in", "t.a")
			c.Virtual.Composites = append(c.Virtual.Composites, forwardingTopic("t.a", "t.b").Composites...)
			c.Virtual.Composites[1].ForwardOnly = false
		})
		a := r.connect("a")
		a.send(persistent(topicNamed("in"), "1"), nil)
		a.subscribe(broker.Spec{Destination: topicNamed("t.a,t.b"), Retroactive: true, Selector: "JMSDestination = 'topic://t.a'"})
		if got := a.settledBodies(); len(got) != 1 {
			t.Errorf("got %q, want one copy", got)
		}
	})
}

// The replay gives a durable subscription one copy of a message that several of its topics retain.
func TestRetainedListIsReplayedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, st := interruptedRig(t)
		a, b := r.connect("a"), r.connect("b")
		a.sendRetained("t.a,t.b", "1", 0)
		synctest.Wait()
		st.beforeBody.Store(new(func() { b.sendRetained("t.c,t.d", "2", 0) }))
		a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		a.wantSettled("1! 2!")
	})
}

// A durable subscription that is newer than the prepare receives a retained message that a later master commits.
func TestRecoveredRetainedMessageWithEarlierRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		r.connect("early").subscribe(spec).Close(nil)
		r.connect("").sendRetained("t", "old", 0)
		r.recoverBranch(func(a *client, tx broker.Tx) {
			a.send(persistent(topicNamed("t"), "new").With(broker.PropRetain, true).With("late", true), tx)
		})
		early, late, selective := r.connect("early"), r.connect("late"), r.connect("selective")
		early.subscribe(spec)
		late.subscribe(spec)
		spec.Selector = "late IS NULL"
		selective.subscribe(spec)
		late.mustCommit()
		early.wantSettled("old new")
		late.wantSettled("old! new")
		selective.wantSettled("old!")
	})
}
