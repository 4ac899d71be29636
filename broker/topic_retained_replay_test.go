package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/store"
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
		r := newRig(t, withPolicy(func(p *Policy) { p.Recovery, p.RecoverySize = RecoverCount, 2 }))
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
				late.subscribe(Spec{Destination: topicNamed(c[0]), DurableName: durable, Retroactive: true})
				late.wantSettled(c[1])
			}
		}
		for _, spec := range []Spec{{}, {Retroactive: true, Selector: "x = 1"}, {Retroactive: true, Resumed: true}, {Retroactive: true, Via: "[east]"}} {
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
			withPolicy(func(p *Policy) { p.AlwaysRetroactive = true })(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "t.a", Read: []string{"a"}})
		})
		root, a := r.login("root"), r.login("a")
		root.sendRetained("t.a", "a", 0)
		root.sendRetained("t.b", "secret", 0)
		a.subscribe(Spec{Destination: topicNamed("t.*")})
		a.wantSettled("a!")
	})
}

func TestRetainedReplayDuringPublishing(t *testing.T) {
	for _, size := range []int64{0, 2} {
		simulate(t, fmt.Sprint("buffer of ", size), func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *Policy) {
				if size > 0 {
					p.Recovery, p.RecoverySize = RecoverCount, size
				}
			}))
			a := r.connect("")
			var all []*client
			for i := 10; i <= 30; i++ {
				late := r.connect("")
				all = append(all, late)
				go late.subscribe(Spec{Destination: topicNamed("t"), Retroactive: true})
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

func TestTransferDoesNotRepeatPendingReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		a := r.connect("a")
		a.sendRetained("t", "1", 0)
		a.subscribe(spec)
		a.wantSettled("1!")
		a.c.Close()
		r.transfer()
		a = r.connect("a")
		a.subscribe(spec)
		a.wantSettled("1!")
	})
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
		a.subscribe(Spec{Destination: topicNamed("t.*"), Retroactive: true})
		a.wantSettled(strings.Join(want, " "))
	})
}

// As in ActiveMQ, the replay precedes the backlog. A message that is in both arrives once.
func TestRetainedMessagesPrecedeBackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPolicy(func(p *Policy) { p.Recovery = RecoverCount }))
		a := r.connect("a")
		a.sendRetained("t.b", "b", 0)
		r.failover() // empties the buffers
		a = r.connect("a")
		a.subscribe(Spec{Destination: topicNamed("t.a"), DurableName: "old"}).Close(nil)
		a.sendRetained("t.a", "a", 0)
		a.send(persistent(topicNamed("t.a"), "1"), nil)
		a.send(persistent(topicNamed("t.c"), "c"), nil)
		a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "new", Retroactive: true, Backfill: true})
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
			a.send(persistent(topicNamed("t"), "new").With(propRetain, true).With("late", true), a.begin(branchName))
			if _, err := a.prepare(branchName); err != nil {
				t.Fatal(err)
			}
			a.subscribe(Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true, Selector: selector})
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
		go a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		synctest.Wait()
		b.send(persistent(topicNamed("t.b"), "live"), nil)
		close(loaded)
		if got := a.settledBodies(); !slices.Contains(got, "a!") {
			t.Errorf("got %q, want the retained message", got)
		}
	})
}

func TestSharedSubscriptionReplaysOnce(t *testing.T) {
	for _, exists := range []bool{false, true} {
		simulate(t, fmt.Sprint("exists ", exists), func(t *testing.T) {
			r, st := interruptedRig(t)
			spec := Spec{Destination: topicNamed("t"), DurableName: "d", Group: SharedBy("", true)}
			a, b := r.connect("a"), r.connect("b")
			a.sendRetained("t", "1", 0)
			if exists {
				a.subscribe(spec).Close(nil)
			}
			spec.Retroactive = true
			read := make(chan struct{})
			st.beforeBody.Store(new(func() { <-read }))
			for _, c := range []*client{a, b} {
				go c.subscribe(spec)
				synctest.Wait()
			}
			close(read)
			if got := append(a.settledBodies(), b.settledBodies()...); !slices.Equal(got, []string{"1!"}) {
				t.Errorf("got %q, want one retained message", got)
			}
		})
	}
}

// A message that is published during the replay is also in the backlog that the backfill copies afterwards.
func TestMessageDuringReplayIsBackfilledOnce(t *testing.T) {
	for _, retain := range []bool{false, true} {
		simulate(t, fmt.Sprint("retain ", retain), func(t *testing.T) {
			st := new(interruptedStore)
			r := newRig(t, func(c *Config) {
				st.Store, c.Store = c.Store.(*store.Store), st
				withPolicy(func(p *Policy) { p.Recovery = RecoverCount })(c)
			})
			a, b := r.connect("a"), r.connect("b")
			a.sendRetained("t.b", "b", 0)
			a.subscribe(Spec{Destination: topicNamed("t.a"), DurableName: "old"}).Close(nil)
			a.send(persistent(topicNamed("t.a"), "1"), nil)
			synctest.Wait()
			st.beforeBody.Store(new(func() { b.send(persistent(topicNamed("t.a"), "2").With(propRetain, retain), nil) }))
			a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "new", Retroactive: true, Backfill: true})
			got := a.settledBodies()
			if i := slices.Index(got, "1"); len(got) != 3 || i < 0 || !slices.Contains(got[i:], "2") {
				t.Errorf("got %q, want b, and 1 before 2", got)
			}
		})
	}
}

// The replay to a durable subscription outlives the connection that has created the subscription.
func TestDurableReplayOutlivesItsConnection(t *testing.T) {
	for _, exists := range []bool{false, true} {
		simulate(t, fmt.Sprint("exists ", exists), func(t *testing.T) {
			r, st := interruptedRig(t)
			spec := Spec{Destination: topicNamed("t.*"), DurableName: "d"}
			a, admission := r.connect("a"), &r.b.current().admission
			a.sendRetained("t.a", "a", 0)
			a.sendRetained("t.b", "b", 0)
			if exists {
				a.subscribe(spec).Close(nil)
			}
			spec.Retroactive = true
			synctest.Wait()
			st.beforeBody.Store(new(func() {
				st.beforeBody.Store(new(func() { admission.take(admission.limit) })) // the second message must wait
			}))
			go func() { _, _ = a.c.Subscribe(spec) }()
			synctest.Wait()
			go a.c.Close()
			synctest.Wait()
			admission.release(admission.limit)
			synctest.Wait()
			a = r.connect("a")
			a.subscribe(spec)
			a.wantSettled("a! b!")
		})
	}
}

// A durable subscription gets one copy of a message that reaches several of its topics.
func TestRetainedListWithEarlierRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.send(persistent(topicNamed("t.a,t.b"), "1").With(propRetain, true), a.begin(branchName))
		if _, err := a.prepare(branchName); err != nil {
			t.Fatal(err)
		}
		a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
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
		a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		a.wantSettled("a! b!")
		if used := r.b.current().admission.used; used != 0 {
			t.Errorf("%d bytes are in flight", used)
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
		a.subscribe(Spec{Destination: topicNamed("t.*"), DurableName: "d", Retroactive: true})
		a.wantSettled("1! 2!")
	})
}

// A durable subscription that is newer than the prepare receives a retained message that a later master commits.
func TestRecoveredRetainedMessageWithEarlierRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true}
		r.connect("early").subscribe(spec).Close(nil)
		r.connect("").sendRetained("t", "old", 0)
		r.recoverBranch(func(a *client, tx *Tx) {
			a.send(persistent(topicNamed("t"), "new").With(propRetain, true).With("late", true), tx)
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
