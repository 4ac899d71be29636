package master

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// After a purge, delivered messages count as pending until they are settled or returned. They are
// not redelivered.
func TestPurgeWhileAcknowledged(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	q := queueNamed("q")
	for _, body := range []string{"1", "2", "3"} {
		a.send(volatileMessage(q, body), nil)
	}
	s := b.subscribe(broker.Spec{Destination: q, Prefetch: 2})
	tx, err := b.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	s.Ack(b.expect("1", "2")[0], false, tx, nil)
	b.expect("3")
	if err := r.b.Purge(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if n := r.depth(q); n != 3 {
		t.Errorf("the consumer holds %d messages, want 3", n)
	}
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	if err := wait(t, s.Close); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if n := r.queueBox("q").stats.volatile.Load(); n != 0 {
		t.Errorf("%d messages are counted in an empty queue", n)
	}
	a.send(volatileMessage(q, "4"), nil)
	r.quiet()
	if n := r.depth(q); n != 1 {
		t.Errorf("%d messages, want 1", n)
	}
	b.subscribe(broker.Spec{Destination: q})
	b.expect("4")
}

func dueIn(m *message.Message, d time.Duration) *message.Message {
	return m.With(propDelay, d.Milliseconds())
}

func errorOf[T any](_ T, err error) error { return err }

// Each request is previewed, and then either uses the bin or needs force.
func TestRequestsUseTheBinOrAreRefused(t *testing.T) {
	requests := map[string]func(context.Context, *Broker) error{
		"purge":        func(ctx context.Context, b *Broker) error { return b.Purge(ctx, "q") },
		"delete":       func(ctx context.Context, b *Broker) error { return b.Delete(ctx, "q") },
		"remove":       func(ctx context.Context, b *Broker) error { return errorOf(b.Remove(ctx, "q", Selection{})) },
		"subscription": func(ctx context.Context, b *Broker) error { return b.DeleteDurable(ctx, "c", "s") },
		"job":          func(ctx context.Context, b *Broker) error { return b.RemoveJob(ctx, jobName(1)) },
	}
	bins := map[string]func(*Config){
		"available": func(*Config) {},
		"too small": func(c *Config) { c.Bin.Bytes = 5 },
		"disk full": func(c *Config) {
			c.Room = func() FreeSpace { return FreeSpace{Store: binMinFreeSpace - 1, Temp: 1 << 30} }
		},
	}
	for name, request := range requests {
		for bin, change := range bins {
			simulate(t, name+"/"+bin, func(t *testing.T) {
				r := newRig(t, func(c *Config) { withBin(c); change(c) })
				r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
				c := r.connect("")
				c.sends(queueNamed("q"), 1, 1)
				c.sends(topicNamed("t"), 1, 1)
				c.send(dueIn(persistent(queueNamed("later"), "1"), time.Minute), nil)
				wantStored := func(want uint64) {
					t.Helper()
					n := uint64(r.b.Usage().Jobs)
					for _, q := range r.st.Queues() {
						n += q.Depth
					}
					if n != want {
						t.Fatalf("%d messages are stored, want %d", n, want)
					}
				}
				force := bin != "available"
				if force {
					wantKind(t, request(t.Context(), r.b), broker.KindResourceLimit)
				}
				preview := &Review{DryRun: true, Force: force}
				if err := request(WithReview(t.Context(), preview), r.b); err != ErrDryRun || preview.Expected.Done != 1 || preview.Permanent != force {
					t.Fatalf("preview: %+v, %v", preview, err)
				}
				wantStored(3)
				r.must(request(WithReview(t.Context(), &Review{Force: force}), r.b))
				wantStored(2)
				if force {
					return
				}
				r.failover()
				r.restoreAll(Change{Done: 1})
				wantStored(3)
				r.wantBodies("later")
				time.Sleep(2 * time.Minute)
				r.wantBodies("later", "1")
			})
		}
	}
}

func TestPurgeDisplacesNoRecentBinEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skipped atomic.Int64 // a time.Duration
		r := newRig(t, func(c *Config) {
			c.Bin = Bin{Keep: 24 * time.Hour, Bytes: 1500}
			c.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
		})
		for _, name := range []string{"a", "b"} {
			m := volatileMessage(queueNamed(name), "1")
			m.Body = make([]byte, 1000)
			r.connect("").send(m, nil)
		}
		r.must(r.b.Purge(t.Context(), "a"))
		wantKind(t, r.b.Purge(t.Context(), "b"), broker.KindResourceLimit)
		skipped.Store(int64(binGrace))
		r.must(r.b.Purge(t.Context(), "b"))
	})
}

func TestInternalQueuesAreProtected(t *testing.T) {
	r := newRig(t, withBin)
	ctx, c, progress := t.Context(), r.connect(""), queueNamed("Quorate.Migration.Imported")
	c.sends(progress, 1, 1)
	c.sends(queueNamed("q"), 1, 1)
	for name, err := range map[string]error{
		"purge":           r.b.Purge(ctx, progress.Name),
		"delete":          r.b.Delete(ctx, progress.Name),
		"client's delete": wait(t, func(done func(error)) { c.c.Delete(progress, done) }),
		"remove":          errorOf(r.b.Remove(ctx, progress.Name, Selection{})),
		"move from":       errorOf(r.b.Move(ctx, progress.Name, Selection{}, queueNamed("q"))),
		"move to":         errorOf(r.b.Move(ctx, "q", Selection{}, progress)),
		"copy to":         errorOf(r.b.Copy(ctx, "q", Selection{}, progress)),
		"consume":         c.trySubscribe(broker.Spec{Destination: progress}),
		"consume a list":  c.trySubscribe(broker.Spec{Destination: queueNamed("q," + progress.Name)}),
	} {
		if err == nil {
			t.Errorf("%s was not refused", name)
		}
	}
	r.wantBodies(progress.Name, "1")
	r.must(r.b.Purge(WithReview(ctx, &Review{Force: true}), progress.Name))
	r.wantInBin(1)
}

func TestSelectorWithoutQuotesSelectsNothing(t *testing.T) {
	r := newRig(t, nil)
	c, q := r.connect(""), queueNamed("q")
	c.send(persistent(q, "1").With("color", "red").With("wanted", "red"), nil)
	c.send(persistent(q, "2"), nil)
	for _, text := range []string{"color = red", "color <> red", "NOT (color = red)", "color = order-17", "'red' <> color"} {
		s := Selection{Selector: text}
		r.must(errorOf(r.b.Remove(t.Context(), "q", s)))
		r.must(errorOf(r.b.Move(t.Context(), "q", s, queueNamed("other"))))
	}
	r.wantBodies("q", "1", "2")
	r.must(errorOf(r.b.Remove(t.Context(), "q", Selection{Selector: "color = wanted"})))
	r.wantBodies("q", "2")
}

func TestRemovalReportsMessagesOfPreparedBranches(t *testing.T) {
	r := newRig(t, nil)
	c, x := r.connect(""), store.Xid{Format: 1, Global: "g"}
	c.sends(queueNamed("q"), 1, 1)
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	d, tx := c.expect("1")[0], c.begin(x)
	r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
	r.must(errorOf(c.prepare(x)))
	for range 2 {
		if got, err := r.b.Remove(t.Context(), "q", Selection{}); got != (Change{Busy: 1}) || err != nil {
			t.Errorf("removed %+v, %v", got, err)
		}
		r.failover()
	}
}

func TestMovesAndRestoresRespectTheStoreLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx := newRig(t, withBin), t.Context()
		for _, name := range []string{"a", "b"} {
			r.must(r.b.CreateDurable(ctx, store.Subscription{Client: "c", Name: name, Topic: "t"}))
			r.connect("").sends(queueNamed(name), 1, 2)
		}
		r.must(r.b.Purge(ctx, "b"))
		r.connect("").send(volatileMessage(queueNamed("v"), "1"), nil)
		r.quiet()
		r.b.current().usage.store.left.Store(0)
		want := func(c Change) func(Change, error) {
			return func(got Change, err error) {
				t.Helper()
				if got != c || err != nil {
					t.Errorf("got %+v, %v, want %+v", got, err, c)
				}
			}
		}
		preview := &Review{DryRun: true}
		if _, err := r.b.Move(WithReview(ctx, preview), "a", Selection{}, topicNamed("t")); err != ErrDryRun || preview.Expected.Left != 2 {
			t.Errorf("preview: %+v, %v", preview, err)
		}
		want(Change{Left: 2})(r.b.Move(ctx, "a", Selection{}, topicNamed("t")))
		want(Change{Left: 1})(r.b.Move(ctx, "v", Selection{}, queueNamed("c")))
		want(Change{Done: 2})(r.b.Move(ctx, "a", Selection{}, queueNamed("c")))
		r.b.current().usage.store.left.Store(1)
		preview = &Review{DryRun: true}
		if _, err := r.b.RestoreFromBin(WithReview(ctx, preview), r.b.InBin()[0].ID); err != ErrDryRun || preview.Expected != (Change{Done: 1, Left: 1}) {
			t.Errorf("preview of the restore: %+v, %v", preview, err)
		}
		want(Change{Done: 1, Left: 1})(r.b.RestoreFromBin(ctx, r.b.InBin()[0].ID))
	})
}

// A message that waits for its dead letter queue is still pending, so a request must not omit it silently.
func TestRemovalReportsPendingDeadLetters(t *testing.T) {
	for _, name := range []string{"persistent", "non-persistent"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies = defaultEntry(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll }).Policies
			})
			c, q := r.connect(""), queueNamed("q")
			m := persistent(q, "1")
			m.Persistent = name == "persistent"
			c.send(m, nil)
			c.subscribe(broker.Spec{Destination: q})
			d := c.expect("1")[0]
			r.log.failWith(store.ErrRefused) // the creation of the dead letter queue fails
			reject(d, nil)
			synctest.Wait()
			r.log.failWith(nil)
			if got, err := r.b.Remove(t.Context(), "q", Selection{}); got != (Change{Busy: 1}) || err != nil {
				t.Errorf("removed %+v, %v, and %d messages are pending", got, err, r.depth(q))
			}
		})
	}
}

func TestRemovalFromAStalledQueueReportsWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		c := r.connect("")
		c.sends(queueNamed("ActiveMQ.DLQ"), 1, 1)
		c.sends(q, 1, 5)
		r.reload(Rules{Policies: policy.Set{
			Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })},
			Entries: []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 2, policy.OverflowDropOldest })}},
		}})
		synctest.Wait()
		got, err := r.b.Remove(t.Context(), "q", Selection{})
		synctest.Wait()
		if left := int(r.depth(q)); err != nil || got.Busy != left {
			t.Errorf("removed %+v, %v, and %d messages are pending", got, err, left)
		}
	})
}

func TestPurgeForgetsPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		a := r.connect("")
		a.send(persistent(q, "1"), nil)
		a.subscribe(broker.Spec{Destination: q})
		r.must(wait(t, a.expect("1")[0].Pin))
		a.c.Close()
		r.must(r.b.Purge(t.Context(), "q"))
		if synctest.Wait(); len(r.b.current().retained.state.list(pinPrefix)) > 0 {
			t.Error("the pin remains")
		}
	})
}

func TestPostRefusesAListWithAMigrationQueue(t *testing.T) {
	_, err := newRig(t, nil).b.Post(t.Context(), persistent(queueNamed("q,Quorate.Migration"), "m"))
	wantKind(t, err, broker.KindInvalidArgument)
}

// An existing queue a/b would take the sends away from the consumers of a.b.
func TestOperatorsConvertPathSeparators(t *testing.T) {
	to := queueNamed("a/b")
	for name, request := range map[string]func(*testing.T, *Broker) error{
		"create": func(t *testing.T, b *Broker) error { return b.Create(t.Context(), to) },
		"move": func(t *testing.T, b *Broker) error {
			_, err := b.Move(t.Context(), "q", Selection{}, to)
			return err
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Virtual.PathSeparators = "/" })
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: to})
			c.sends(queueNamed("q"), 1, 1)
			r.must(request(t, r.b))
			c.sends(to, 1, 1)
			c.expect("1")
		})
	}
	r := newRig(t, func(c *Config) { c.Virtual.PathSeparators = "/" })
	r.connect("").sends(queueNamed("q"), 1, 1)
	_, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("Quorate/Migration"))
	wantKind(t, err, broker.KindInvalidArgument)
}
