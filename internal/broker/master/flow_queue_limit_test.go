package master

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A logBuffer collects log output.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

// count returns the number of lines that contain all the words.
func (l *logBuffer) count(words ...string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
lines:
	for line := range strings.Lines(l.buf.String()) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue lines
			}
		}
		n++
	}
	return n
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func TestAFullQueueRejects(t *testing.T) {
	seen := make(chan Event, 100)
	r := newRig(t, func(c *Config) {
		c.Observe = func(e Event) { seen <- e }
		c.Policies.Entries = []policy.Entry{
			{Pattern: "few", Policy: policyWith(func(p *policy.Policy) {
				p.QueueMessages, p.ProducerFlowControl, p.Advise.WhenFull = 2, false, true
			})},
			{Pattern: "small", Policy: policyWith(func(p *policy.Policy) { p.QueueBytes, p.ProducerFlowControl = 1000, false })},
			{Pattern: "drops", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 1, policy.OverflowDropOldest })},
		}
	})
	a := r.connect("me")
	a.sends(queueNamed("few"), 1, 1)
	a.send(volatileMessage(queueNamed("few"), "2"), nil)
	r.quiet()
	err := a.trySend(persistent(queueNamed("few"), "3"), nil)
	wantKind(t, err, broker.KindResourceLimit)
	if want := "send: queue://few is Full, 100% of 2 messages. Stopping producer (me) to prevent flooding queue://few: 2 messages of "; !strings.HasPrefix(err.Error(), want) {
		t.Fatalf("got  %v\nwant %v", err, want)
	}
	for e := await(t, seen); e.Kind != LimitReached; e = await(t, seen) {
		continue
	}
	tx, _ := a.c.Begin()
	a.send(persistent(queueNamed("few"), "3"), tx)
	wantKind(t, wait(t, tx.Commit), broker.KindResourceLimit)
	big := persistent(queueNamed("small"), "1")
	big.Body = make([]byte, 700)
	a.send(big, nil)
	wantKind(t, a.trySend(big, nil), broker.KindResourceLimit)
	a.sends(queueNamed("drops"), 1, 1)
	a.send(persistent(queueNamed("drops"), "2"), nil)
}

// A sender that is blocked by a full queue resumes when a message leaves. Both events are logged.
func TestFullQueueBlocksItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		r := newRig(t, func(c *Config) {
			c.Logger = log.logger()
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
		})
		a, b := r.connect("a"), r.connect("b")
		a.sends(queueNamed("q"), 1, 1)
		b.subscribe(broker.Spec{Destination: queueNamed("q")})
		d := b.expect("1")[0]
		res := make(chan error, 1)
		go func() { res <- a.trySend(persistent(queueNamed("q"), "2"), nil) }()
		r.until("the sender is blocked", func() bool { return r.b.Usage().Blocked != 0 })
		ack(t, d, false)
		if err := await(t, res); err != nil {
			t.Fatal(err)
		}
		b.expect("2")
		if n := log.count("level=WARN", "queue://q is Full, 100% of 1 messages. Stopping producer (a) to prevent flooding queue://q"); n != 1 {
			t.Fatalf("%d warnings, want 1", n)
		}
		if n := log.count("level=INFO", "Producer (a) to queue://q resumed"); n != 1 {
			t.Fatalf("%d lines about the resumed producer, want 1", n)
		}
	})
}

type usedStore struct {
	Store
	used *atomic.Int64
}

func (s usedStore) Usage() store.Usage { return store.Usage{Used: s.used.Load()} }

// limitedTo3 limits the queue and the topic "small", and makes that queue the dead letter queue of "source".
func limitedTo3(change func(*policy.Policy)) func(*Config) {
	return func(c *Config) {
		withBin(c)
		small := policyWith(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl = 3, false; change(p) })
		c.Policies.Entries = []policy.Entry{
			{Pattern: "small", Policy: small}, {Kind: message.Topic, Pattern: "small", Policy: small},
			{Pattern: "source", Policy: policyWith(func(p *policy.Policy) {
				p.DeadLetter.Queue, p.QueueMessages, p.Overflow = "small", 5, policy.OverflowDropOldest
			})},
		}
	}
}

func TestConcurrentSendersFillAQueueExactly(t *testing.T) {
	for limit, change := range map[string]func(*policy.Policy){"messages": func(*policy.Policy) {}, "bytes": func(p *policy.Policy) { p.QueueMessages, p.QueueBytes = 0, 35000 }} {
		for mode, build := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "volatile": volatileMessage} {
			simulate(t, limit+"/"+mode, func(t *testing.T) {
				r := newRig(t, limitedTo3(change))
				r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "small"}))
				var senders sync.WaitGroup
				for i := range 6 {
					c, m := r.connect(""), build([]message.Destination{queueNamed("small"), topicNamed("small")}[i%2], "1")
					m.Body = make([]byte, 10000)
					senders.Go(func() {
						for range 10 {
							_ = c.c.Send(broker.Producer{}, m, nil, nil) // most sends are refused
						}
					})
				}
				senders.Wait()
				synctest.Wait()
				for _, box := range r.b.current().registry.boxes() {
					if reserved := box.intake.reserved.Load().orZero(); box.pending() != 3 || reserved != (volume{}) {
						t.Errorf("%s has %d messages and the reservation %v", box.dest, box.pending(), reserved)
					}
				}
			})
		}
	}
}

func TestQueueLimitAtEveryEntrance(t *testing.T) {
	small, source := queueNamed("small"), queueNamed("source")
	for name, test := range map[string]func(*testing.T, *rig, *client){
		"transaction": func(t *testing.T, r *rig, c *client) {
			c.sends(small, 1, 2)
			tx, _ := c.c.Begin()
			c.send(persistent(small, "3"), tx)
			c.send(persistent(small, "4"), tx)
			wantKind(t, wait(t, tx.Commit), broker.KindResourceLimit)
			c.sends(small, 3, 3)
			c.subscribe(broker.Spec{Destination: small, Prefetch: 1})
			d := c.expect("1")[0]
			tx, _ = c.c.Begin()
			d.Sub.Ack(d, false, tx, nil)
			c.send(persistent(small, "4"), tx)
			r.must(wait(t, tx.Commit))
			r.wantBodies("small", "2", "3", "4")
		},
		"prepared branch": func(t *testing.T, r *rig, c *client) {
			x := store.Xid{Format: 1, Global: "g"}
			c.sends(small, 1, 2)
			c.send(persistent(small, "3"), c.begin(x))
			r.must(errorOf(c.prepare(x)))
			wantKind(t, c.trySend(persistent(small, "4"), nil), broker.KindResourceLimit)
			r.failover()
			c = r.connect("")
			wantKind(t, c.trySend(persistent(small, "4"), nil), broker.KindResourceLimit)
			r.must(c.rollback(x))
			c.sends(small, 4, 4)
		},
		"schedule": func(t *testing.T, r *rig, c *client) {
			for i := range 8 {
				c.send(dueIn(persistent(small, fmt.Sprint(i+1)), time.Second), nil)
			}
			c.send(dueIn(persistent(source, "9"), 2*time.Second), nil)
			time.Sleep(5 * time.Second)
			r.wantBodies("small", "1", "2", "3")
			r.wantBodies("source", "9")
			c.subscribe(broker.Spec{Destination: small})
			for i := range 8 {
				ack(t, c.expect(fmt.Sprint(i + 1))[0], false)
			}
			c.nothing(r)
		},
		"dead letter": func(t *testing.T, r *rig, c *client) {
			for i := 1; i <= 9; i++ {
				c.sends(source, i, i)
				synctest.Wait()
			}
			time.Sleep(3 * holdTime)
			wantKind(t, c.trySend(persistent(source, "10"), nil), broker.KindResourceLimit)
			r.wantBodies("small", "1", "2", "3")
			r.must(r.b.Purge(t.Context(), "small"))
			time.Sleep(2 * holdTime)
			c.sends(source, 10, 10)
			synctest.Wait()
			r.wantBodies("small", "4", "5")
			r.wantBodies("source", "6", "7", "8", "9", "10")
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { limitedTo3(func(*policy.Policy) {})(c); c.Limits.SendTimeout = time.Second })
			test(t, r, r.connect(""))
		})
	}
}

func TestOperatorsNeitherExceedNorDisplace(t *testing.T) {
	small := queueNamed("small")
	for name, overflow := range map[string]policy.Overflow{"reject": policy.OverflowReject, "dropOldest": policy.OverflowDropOldest} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, limitedTo3(func(p *policy.Policy) { p.Overflow = overflow }))
			ctx, c, want := t.Context(), r.connect(""), Change{Done: 3, Left: 2}
			c.sends(queueNamed("q"), 1, 5)
			preview := &Review{DryRun: true}
			if _, err := r.b.Move(WithReview(ctx, preview), "q", Selection{}, small); err != ErrDryRun || preview.Expected != want || !strings.Contains(preview.Cause, "maxQueueMessages of 3") {
				t.Errorf("preview: %+v, %v", preview, err)
			}
			if _, exists := r.b.Destination(small); exists {
				t.Error("the preview has created the target")
			}
			if got, err := r.b.Move(ctx, "q", Selection{}, small); got != want || err != nil {
				t.Errorf("moved %+v, %v", got, err)
			}
			wantKind(t, errorOf(r.b.Copy(ctx, "q", Selection{}, small)), broker.KindResourceLimit)
			r.wantBodies("q", "4", "5")
			r.must(r.b.Purge(ctx, "small"))
			c.sends(small, 6, 6)
			preview = &Review{DryRun: true}
			if _, err := r.b.RestoreFromBin(WithReview(ctx, preview), r.b.InBin()[0].ID); err != ErrDryRun || preview.Expected != (Change{Done: 2, Left: 1}) || !strings.Contains(preview.Cause, "maxQueueMessages of 3") {
				t.Errorf("preview of the restore: %+v, %v", preview, err)
			}
			if got, err := r.b.RestoreFromBin(ctx, r.b.InBin()[0].ID); got != (Change{Done: 2, Left: 1}) || err != nil {
				t.Errorf("restored %+v, %v", got, err)
			}
			r.wantBodies("small", "6", "1", "2")
			r.wantInBin(1)
		})
	}
}

func TestReloadDrops(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: 1})
	c.sends(queueNamed("q"), 1, 5)
	c.sends(topicNamed("t"), 1, 5)
	r.quiet()
	next := policy.Set{Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow, p.PendingLimit = 2, policy.OverflowDropOldest, 2 })}}
	const stored = "queue://q: 3 of 5 pending messages exceed the new limit, and would be dead-lettered to queue://ActiveMQ.DLQ, where as many messages can exceed its own limit and be destroyed"
	if got, err := r.b.ReloadDrops(next, false); err != nil || len(got) != 2 || got[0] != stored || !strings.HasPrefix(got[1], "topic://t: 2 of 5 ") {
		t.Errorf("master: %q, %v", got, err)
	}
	if got := StoredDrops(r.st.Queues(), policy.Set{}, next, false); len(got) != 1 || got[0] != stored {
		t.Errorf("slave: %q", got)
	}
	next = policy.Set{Entries: []policy.Entry{{Kind: message.Queue, Pattern: "q", Policy: next.Default.Policy}}}
	for _, fate := range []string{"be dead-lettered", "be dead-lettered; non-persistent messages would be destroyed"} {
		if got, err := r.b.ReloadDrops(next, false); err != nil || len(got) != 1 || !strings.HasSuffix(got[0], fate) {
			t.Errorf("got %q, %v, want %q", got, err, fate)
		}
		c.sendVolatile(queueNamed("q"), "6")
		r.quiet()
	}
}

func TestReloadDropsNamesTheBin(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*policy.Policy)
		fate   string
		inBin  uint64
	}{
		"discarded": {func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard }, "moved to the bin", 3},
		"full dead letter queue": {func(*policy.Policy) {},
			"dead-lettered to queue://ActiveMQ.DLQ, where as many messages can exceed its own limit and be moved to the bin", 1},
		"dead letter topic": {func(p *policy.Policy) {
			p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, true
		}, "dead-lettered to topic://ActiveMQ.DLQ.Queue.q, and moved to the bin unless a subscription keeps them", 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, withBin)
				r.connect("").sends(queueNamed("q"), 1, 5)
				next := defaultEntry(func(p *policy.Policy) {
					p.QueueMessages, p.Overflow = 2, policy.OverflowDropOldest
					c.change(p)
				})
				want := []string{"queue://q: 3 of 5 pending messages exceed the new limit, and would be " + c.fate}
				if got, err := r.b.ReloadDrops(next.Policies, true); err != nil || !slices.Equal(got, want) {
					t.Errorf("master: %q, %v; want %q", got, err, want)
				}
				if got := StoredDrops(r.st.Queues(), policy.Set{}, next.Policies, true); !slices.Equal(got, want) {
					t.Errorf("slave: %q, want %q", got, want)
				}
				r.reload(next)
				time.Sleep(2 * holdTime)
				r.wantInBin(c.inBin)
			})
		})
	}
}

// The oldest messages can be much smaller than the average, so a count would promise too small a loss.
func TestReloadDropsGivesBytesForAByteLimit(t *testing.T) {
	queues := []store.QueueInfo{{Name: "q", Depth: 200, Bytes: 200_000}}
	next := defaultEntry(func(p *policy.Policy) {
		p.QueueBytes, p.Overflow, p.DeadLetter.Kind = 190_000, policy.OverflowDropOldest, policy.DeadLetterDiscard
	}).Policies
	const want = "queue://q: the oldest of 200 pending messages exceed the new limit by 10000 of 200000 bytes, and would be destroyed"
	if got := StoredDrops(queues, policy.Set{}, next, false); len(got) != 1 || got[0] != want {
		t.Errorf("got %q", got)
	}
}

// A full dead letter queue holds back the excess of an earlier reload, which has promised to keep the messages.
func TestReloadDropsReportsAWorseFate(t *testing.T) {
	policies := func(dlq policy.Overflow) policy.Set {
		return policy.Set{Entries: []policy.Entry{
			{Kind: message.Queue, Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 1, policy.OverflowDropOldest })},
			{Kind: message.Queue, Pattern: "ActiveMQ.DLQ", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 1, dlq })},
		}}
	}
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("").sends(queueNamed("q"), 1, 6)
		r.must(r.b.Reload(Rules{Policies: policies(policy.OverflowReject)}))
		time.Sleep(time.Second)
		if got, err := r.b.ReloadDrops(policies(policy.OverflowReject), false); len(got) != 0 || err != nil {
			t.Errorf("without a change: %q, %v", got, err)
		}
		got, err := r.b.ReloadDrops(policies(policy.OverflowDropOldest), false)
		r.must(err)
		r.must(r.b.Reload(Rules{Policies: policies(policy.OverflowDropOldest)}))
		time.Sleep(2 * holdTime)
		if left := r.depth(queueNamed("q")) + r.depth(queueNamed("ActiveMQ.DLQ")); left != 2 || len(got) != 1 || !strings.Contains(got[0], "4 of 5") {
			t.Errorf("%d of 6 messages are left after the preview %q", left, got)
		}
	})
}

// A refusal would tell the sender that a stored message was not stored.
func TestResendNeedsNoSpace(t *testing.T) {
	small := queueNamed("small")
	for name, test := range map[string]struct {
		p             broker.Producer
		m             *message.Message
		tx, storeFull bool
	}{
		"sequence":    {p: broker.Producer{Name: "p", Sequence: 1}, m: persistent(small, "3")},
		"id":          {p: broker.Producer{ID: "x"}, m: persistent(small, "3")},
		"transaction": {p: broker.Producer{ID: "x"}, m: persistent(small, "3"), tx: true},
		"full store":  {p: broker.Producer{ID: "x"}, m: persistent(small, "3"), storeFull: true},
		"bridge":      {p: broker.Producer{ID: "x", Forwarded: true}, m: volatileMessage(small, "3")},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { limitedTo3(func(*policy.Policy) {})(c); c.Limits.SendTimeout = -1 })
			c := r.connect("")
			c.sends(small, 1, 2)
			for range 2 {
				var tx broker.Tx
				if test.tx {
					tx, _ = c.c.Begin()
				}
				r.must(wait(t, func(done func(error)) { r.must(c.c.Send(test.p, test.m, tx, done)) }))
				if test.tx {
					r.must(wait(t, tx.Commit))
				}
				r.b.current().usage.store.full.Store(test.storeFull)
			}
			wantKind(t, c.c.Send(broker.Producer{Name: "p", Sequence: 1, New: true}, test.m, nil, nil), broker.KindResourceLimit)
			r.wantBodies("small", "1", "2", "3")
		})
	}
}

// A purge has already freed the space of a message that a transaction consumes.
func TestCommitAfterAPurgeRespectsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl = 1, false }).Policies
		})
		c, q := r.connect(""), queueNamed("q")
		c.sends(q, 1, 1)
		sub := c.subscribe(broker.Spec{Destination: q})
		d := c.expect("1")[0]
		tx, err := c.c.Begin()
		r.must(err)
		sub.Ack(d, false, tx, nil)
		c.send(persistent(q, "again"), tx)
		r.must(r.b.Purge(t.Context(), "q"))
		c.sends(q, 2, 2)
		err = wait(t, tx.Commit)
		r.wantBodies("q", "2")
		wantKind(t, err, broker.KindResourceLimit)
	})
}

// A purge that precedes a commit in the log must not give the space of the commit to another sender.
func TestPurgeDuringACommitRespectsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages = 1 }).Policies
		})
		c, q := r.connect(""), queueNamed("q")
		c.sends(q, 1, 1)
		sub := c.subscribe(broker.Spec{Destination: q})
		d := c.expect("1")[0]
		tx, err := c.c.Begin()
		r.must(err)
		sub.Ack(d, false, tx, nil)
		c.send(persistent(q, "again"), tx)
		resume, other := r.log.pause(), r.connect("")
		go func() { _ = r.b.Purge(t.Context(), "q") }()
		synctest.Wait()
		tx.Commit(nil)
		go func() { _ = other.c.Send(broker.Producer{}, persistent(q, "2"), nil, nil) }()
		r.log.slowly(resume)
		synctest.Wait()
		r.wantBodies("q", "again")
	})
}

// A commit that replaces its consumed message adds nothing to a queue, so no other request waits for it.
func TestReplacingCommitDelaysNobody(t *testing.T) {
	for name, limit := range map[string]int64{"commit": 2, "send": 3} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages = limit }).Policies
			})
			q := queueNamed("q")
			r.connect("").sends(q, 1, 2)
			replace := func(body string) broker.Tx {
				c := r.connect("")
				sub := c.subscribe(broker.Spec{Destination: q, Pull: true})
				r.must(sub.Flow(1, -1, func() {}))
				tx, err := c.c.Begin()
				r.must(err)
				sub.Ack(c.expect(body)[0], false, tx, nil)
				c.send(persistent(q, "again "+body), tx)
				return tx
			}
			first, second, sender := replace("1"), replace("2"), r.connect("")
			defer r.log.pause()()
			first.Commit(nil)
			admitted := make(chan error, 1)
			go func() {
				if name == "send" {
					admitted <- sender.c.Send(broker.Producer{}, persistent(q, "3"), nil, nil)
					return
				}
				second.Commit(nil)
				admitted <- nil
			}()
			if synctest.Wait(); len(admitted) == 0 {
				t.Fatal("the request waits until the log has applied the commit")
			}
			r.must(<-admitted)
		})
	}
}

// A message that arrives without its body counts with that body when it is dropped.
func TestDropOldestDropsOnlyTheExcess(t *testing.T) {
	const size, fitting = 100_000, 49
	q := queueNamed("q")
	send := func(a *client, n int, tx broker.Tx) {
		for range n {
			m := persistent(q, "m")
			m.Body = make([]byte, size)
			a.send(m, tx)
		}
	}
	for name, fill := range map[string]func(*rig, *client){
		"large commits": func(r *rig, a *client) {
			for range 3 {
				tx, err := a.c.Begin()
				r.must(err)
				send(a, 20, tx)
				r.must(wait(r.t, tx.Commit))
			}
		},
		"recovered branch": func(r *rig, a *client) {
			send(a, 10, a.begin(branchName))
			r.must(errorOf(a.prepare(branchName)))
			r.failover()
			a = r.connect("")
			a.mustCommit()
			send(a, 45, nil)
		},
		"restore": func(r *rig, a *client) {
			send(a, 40, nil)
			r.must(r.b.Purge(r.t.Context(), "q"))
			r.must(errorOf(r.b.RestoreFromBin(r.t.Context(), r.b.InBin()[0].ID)))
			send(a, 15, nil)
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withBin(c)
				c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
					p.QueueBytes, p.Overflow, p.DeadLetter.Kind = (fitting+1)*size, policy.OverflowDropOldest, policy.DeadLetterDiscard
				})}}
			})
			fill(r, r.connect(""))
			if advance(time.Second); r.depth(q) != fitting {
				t.Errorf("%d messages remain, want %d", r.depth(q), fitting)
			}
		})
	}
}

func TestDropOldestKeepsANewUrgentMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
				p.QueueMessages, p.Overflow, p.Prioritized = 3, policy.OverflowDropOldest, true
			})}}
		})
		a, urgent := r.connect(""), persistent(queueNamed("q"), "urgent")
		a.sends(queueNamed("q"), 1, 3)
		urgent.Priority = 9
		a.send(urgent, nil)
		advance(time.Second)
		r.wantBodies("q", "urgent", "2", "3")
	})
}

func TestReplacingCommitAtTheByteLimit(t *testing.T) {
	q := queueNamed("q")
	for size, m := range map[int]*message.Message{storedSize(persistent(q, "1"), 1): persistent(q, "1"), volatileMessage(q, "1").Size(): volatileMessage(q, "1")} {
		simulate(t, fmt.Sprint("persistent ", m.Persistent), func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueBytes = int64(size) }).Policies
				c.Limits.SendTimeout = time.Second
			})
			c := r.connect("")
			c.send(m, nil)
			sub := c.subscribe(broker.Spec{Destination: q})
			replace := func(body string) error {
				tx, err := c.c.Begin()
				r.must(err)
				next := *m
				next.Body = []byte(body)
				sub.Ack(c.expect("1")[0], false, tx, nil)
				c.send(&next, tx)
				return wait(t, tx.Commit)
			}
			wantKind(t, replace("22"), broker.KindResourceLimit)
			r.must(replace("2"))
			c.expect("2")
		})
	}
}

func TestDropOldestRefusesAMessageThatItWouldDestroy(t *testing.T) {
	for name, tt := range map[string]struct {
		pattern        string
		kind           policy.DeadLetterKind
		volatile, kept bool
	}{
		"dead-lettered":          {pattern: "q", kind: policy.DeadLetterShared, kept: true},
		"discarded":              {pattern: "q", kind: policy.DeadLetterDiscard},
		"non-persistent":         {pattern: "q", kind: policy.DeadLetterShared, volatile: true},
		"limited shared DLQ":     {pattern: ">", kind: policy.DeadLetterShared},
		"limited individual DLQ": {pattern: ">", kind: policy.DeadLetterIndividual},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Pattern: tt.pattern, Policy: policyWith(func(p *policy.Policy) {
					p.QueueBytes, p.Overflow, p.DeadLetter.Kind = 5000, policy.OverflowDropOldest, tt.kind
				})}}
			})
			c, q, large := r.connect(""), queueNamed("q"), strings.Repeat("x", 4999) // the header exceeds the limit
			c.sends(q, 1, 2)
			m := persistent(q, large)
			m.Persistent = !tt.volatile
			err := c.trySend(m, nil)
			synctest.Wait()
			if r.wantBodies("q", "1", "2"); tt.kept {
				r.must(err)
				r.wantBodies("ActiveMQ.DLQ", large)
				return
			}
			wantKind(t, err, broker.KindResourceLimit)
			tx, err := c.c.Begin()
			r.must(err)
			c.send(persistent(q, "3"), tx)
			c.send(m, tx)
			wantKind(t, wait(t, tx.Commit), broker.KindResourceLimit)
			if !tt.volatile { // a prepare stores it
				c.send(m, c.begin(branchName))
				wantKind(t, errorOf(c.prepare(branchName)), broker.KindTxRolledBack)
			}
			r.wantBodies("q", "1", "2")
		})
	}
}

// Neither an operator nor a consumer that polls is present at the moment when a hold ends.
func TestRefusedOverflowStaysAvailable(t *testing.T) {
	q, large := queueNamed("q"), strings.Repeat("x", 6000)
	for mode, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		for name, take := range map[string]func(*rig, *client){
			"remove": func(r *rig, _ *client) {
				if got, err := r.b.Remove(r.t.Context(), "q", Selection{}); err != nil || got != (Change{Done: 1}) {
					r.t.Fatalf("got %+v, %v", got, err)
				}
			},
			"poll": func(r *rig, c *client) {
				r.must(c.subscribe(broker.Spec{Destination: q, Pull: true}).Pull(time.Second, func() {}))
				ack(r.t, c.expect(large)[0], false)
			},
		} {
			simulate(t, mode+"/"+name, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					c.Policies.Entries = []policy.Entry{
						{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
							p.QueueBytes, p.Overflow, p.DeadLetter.ProcessNonPersistent = 5000, policy.OverflowDropOldest, policy.KeepAll
						})},
						{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 5000 })},
					}
				})
				c := r.connect("")
				c.send(compose(queueNamed("q,other"), large), nil)
				advance(holdTime * 3 / 2)
				take(r, c)
				c.sends(q, 1, 1)
			})
		}
	}
}

// A new master must not admit another burst before it learns that the dead letter queue is full.
func TestStallOutlastsItsMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{
				{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
					p.QueueMessages, p.Overflow, p.ProducerFlowControl = 1, policy.OverflowDropOldest, false
				})},
				{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })},
			}
		})
		c, q := r.connect(""), queueNamed("q")
		for i := 1; i <= 3; i++ {
			c.sends(q, i, i)
			synctest.Wait()
		}
		r.failover()
		c = r.connect("")
		wantKind(t, c.trySend(persistent(q, "refused"), nil), broker.KindResourceLimit)
		c.send(dueIn(persistent(q, "job"), time.Second), nil)
		advance(2 * holdTime)
		r.wantBodies("q", "2", "3")
		r.must(r.b.Purge(t.Context(), dlq))
		advance(2 * holdTime)
		r.wantBodies("q", "3", "job")
		r.wantBodies(dlq, "2")
	})
}

// A busy queue usually has an excess at a change of master, and its consumers may hold that excess.
func TestExcessAloneIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(*Config) {})
		c := r.connect("")
		c.sends(queueNamed("q"), 1, 3)
		c.sends(queueNamed(dlq), 0, 0)
		r.cfg.Policies.Entries = []policy.Entry{
			{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 1, policy.OverflowDropOldest })},
			{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 2 })},
		}
		r.failover()
		synctest.Wait()
		if d, _ := r.b.Destination(queueNamed("q")); d.Pending != 3 { // a browser would wake the queue
			t.Errorf("%d messages are pending: the queue has moved its excess at once, like a stalled one", d.Pending)
		}
	})
}

// An operator repeats an interrupted copy, so the first one must not continue when the target has space again.
func TestInterruptedCopyStopsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			limitedTo3(func(p *policy.Policy) { p.ProducerFlowControl = true })(c)
			c.Limits.SendTimeout = time.Minute
		})
		r.connect("").sends(queueNamed("q"), 1, 5)
		ctx, interrupt := context.WithCancel(t.Context())
		go r.b.Copy(ctx, "q", Selection{}, queueNamed("small"))
		time.Sleep(time.Second)
		r.wantBodies("small", "1", "2", "3")
		interrupt()
		synctest.Wait()
		r.must(r.b.Purge(t.Context(), "small"))
		time.Sleep(time.Second)
		r.wantBodies("small")
	})
}

// The browser of a deleted queue ends as if it had seen all messages.
func TestCopyReportsDeletedSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			limitedTo3(func(p *policy.Policy) { p.ProducerFlowControl = true })(c)
			c.Limits.SendTimeout = time.Minute
		})
		c := r.connect("")
		c.sends(queueNamed("small"), 1, 3)
		for range 3 { // two messages fill a page
			_, err := r.b.Post(t.Context(), &message.Message{Destination: queueNamed("q"), Persistent: true, Body: make([]byte, maxPageBytes/2)})
			r.must(err)
		}
		go func() {
			if n, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("small")); n != 2 || broker.KindOf(err) != broker.KindInvalidDestination {
				t.Errorf("copied %d of 3 messages with the error %v, want 2 and the deletion", n, err)
			}
		}()
		time.Sleep(time.Second)
		r.must(r.b.Delete(t.Context(), "q"))
		r.must(r.b.Purge(t.Context(), "small"))
		time.Sleep(time.Second)
	})
}
