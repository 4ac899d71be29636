package master

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// If an expiry scan stops among expired messages, the next scan starts early.
func TestExpiryScanSpeedsUp(t *testing.T) {
	m := queue.New(queue.Limits{Messages: 8, Bytes: 1000, ExpirePage: 1}, 1000, true)
	box := &mailbox{machine: m}
	box.policyCache.Store(&boundPolicy{ExpirePeriod: 30 * time.Second})
	s := &shard{}
	s.expire(box, 1)
	s.expire(box, 30_001)
	if box.expiry != 60_001 {
		t.Fatalf("the next scan is at %d", box.expiry)
	}
	for seq := uint64(1); !m.Overdue(); seq++ {
		asked := m.Take(nil)
		if len(asked) == 0 {
			t.Fatal("the scan ended before the backlog did")
		}
		at := queue.Place{Seq: seq}
		m.Loaded(asked[len(asked)-1].Query, []*queue.Entry{{Place: at, Expires: 1}}, at, false)
	}
	if s.expire(box, 30_100); box.expiry != 31_100 {
		t.Errorf("the next scan is at %d, want 31100", box.expiry)
	}
	if s.expire(box, 31_100); m.Overdue() {
		t.Error("no new scan was started")
	}
}

// No time passes here, so the periodic scan releases nothing.
func TestShortConnectionsLeaveFewMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Shards = 1 })
		for i := range spareMachines + 10 {
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: queueNamed(strconv.Itoa(i))})
			c.c.Close()
			synctest.Wait()
		}
		s, n := r.b.current().shards[0], 0
		r.must(s.runAndWait(t.Context(), func() { n = len(s.boxes) }))
		if n > 20 {
			t.Errorf("%d machines are open", n)
		}
	})
}

// The number of shards changes neither the memory that one queue may use nor the total.
func TestMemoryLimitIsIndependentOfShards(t *testing.T) {
	const limit, size = 256 << 10, 12800
	body := strings.Repeat("x", size)
	for _, shards := range []int{1, 4, 6, 16} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory, c.Shards = limit, shards })
			o := r.connect("o")
			send := func(queue string) {
				o.send(volatileMessage(queueNamed(queue), body), nil)
				r.quiet()
				r.syncShards()
			}
			for range 4 { // less than a quarter of the limit, but more than a sixteenth
				send("busy")
			}
			if used := r.b.Usage().Memory; used < 4*size {
				t.Errorf("one queue keeps only %d of its %d bytes in memory", used, 4*size)
			}
			for i := range 100 {
				send(fmt.Sprint("q.", i))
				if used := r.b.Usage().Memory; used > limit+maxMemoryPools*2*size {
					t.Fatalf("%d queues hold %d bytes, and the limit is %d", i+2, used, limit)
				}
			}
		})
	}
}

// Many queues with one message each and no consumers stay within the memory limit, and all messages
// are still delivered.
func TestManyQueuesRespectTheMemoryLimit(t *testing.T) {
	const limit, queues = 256 << 10, 200
	body := strings.Repeat("x", 12800)
	for name, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		t.Run(name, func(t *testing.T) {
			r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory = limit })
			o := r.connect("o")
			for i := range queues {
				o.send(compose(queueNamed(fmt.Sprint("q.", i)), body), nil)
				r.quiet()
			}
			if used := r.b.Usage().Memory; used > 2*limit {
				t.Errorf("the queues hold %d bytes, and the limit is %d", used, limit)
			}
			o.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 10})
			for range queues {
				d := await(t, o.got)
				if string(d.Message.Body) != body {
					t.Fatalf("a body of %d bytes", len(d.Message.Body))
				}
				ack(t, d, false)
			}
			o.nothing(r)
		})
	}
}

func TestDropOldestEndsWhenAcknowledgementsFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, disk := queueNamed("q"), &badDisk{}
		r := newRig(t, func(c *Config) {
			disk.Store, c.Store = c.Store, disk
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
				p.QueueMessages, p.Overflow, p.WindowMessages, p.DeadLetter.Kind = 4, policy.OverflowDropOldest, 2, policy.DeadLetterDiscard
			})}
		})
		a := r.connect("")
		a.sends(q, 1, 4)
		disk.failing.Store(true)
		s := a.subscribe(broker.Spec{Destination: q})
		last := a.expect("1", "2")[1]
		a.sends(q, 5, 6)
		synctest.Wait() // the trim waits for a page
		ack(t, last, true)
		r.must(wait(t, s.Close))
		disk.failing.Store(false)
		advance(2 * loadRetry)
		r.wantBodies("q", "3", "4", "5", "6")
	})
}

func TestOversizedMessageDisplacesNothing(t *testing.T) {
	const name = "Consumer.A.VirtualTopic.t"
	q, large := queueNamed(name), strings.Repeat("x", 4999) // the header exceeds the limit
	for route, send := range map[string]func(*rig, *client){
		"list":          func(_ *rig, c *client) { c.send(persistent(queueNamed(name+",other"), large), nil) },
		"virtual topic": func(_ *rig, c *client) { c.send(persistent(topicNamed("VirtualTopic.t"), large), nil) },
		"schedule":      func(_ *rig, c *client) { c.send(persistent(q, large).With("AMQ_SCHEDULED_DELAY", int64(100)), nil) },
		"non-persistent": func(_ *rig, c *client) {
			m := persistent(queueNamed(name+",other"), large)
			m.Persistent = false
			c.send(m, nil)
		},
		"transaction": func(r *rig, c *client) {
			tx, err := c.c.Begin()
			r.must(err)
			c.send(persistent(queueNamed(name+",other"), large), tx)
			r.must(wait(r.t, tx.Commit))
		},
		"recovered branch": func(r *rig, c *client) {
			c.send(persistent(queueNamed(name+",other"), large), c.begin(branchName))
			r.must(errorOf(c.prepare(branchName)))
			r.failover()
			r.connect("").mustCommit()
		},
	} {
		for _, kind := range []policy.DeadLetterKind{policy.DeadLetterDiscard, policy.DeadLetterShared} {
			simulate(t, route+"/"+string(kind), func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					c.Policies.Entries = []policy.Entry{{Pattern: name, Policy: policyWith(func(p *policy.Policy) {
						p.QueueBytes, p.Overflow, p.WindowMessages = 5000, policy.OverflowDropOldest, 2
						p.DeadLetter.Kind, p.DeadLetter.ProcessNonPersistent = kind, policy.KeepAll
					})}}
				})
				c := r.connect("")
				c.sends(q, 1, 3)
				send(r, c)
				advance(time.Second)
				if r.wantBodies(name, "1", "2", "3"); kind == policy.DeadLetterShared {
					r.wantBodies("ActiveMQ.DLQ", large)
				}
			})
		}
	}
}

// The large message fits into the queue, although its size in memory exceeds the limit.
func TestUnloadedMessageIsNotOversized(t *testing.T) {
	q, large := queueNamed("q"), strings.Repeat("x", 4200)
	for name, unload := range map[string]func(*rig, *client){
		"returned": func(r *rig, c *client) {
			s := c.subscribe(broker.Spec{Destination: q})
			c.expect("1", large)
			r.must(wait(r.t, s.Close))
		},
		"restored": func(r *rig, _ *client) {
			r.must(r.b.Purge(r.t.Context(), "q"))
			r.must(errorOf(r.b.RestoreFromBin(r.t.Context(), r.b.InBin()[0].ID)))
		},
		"delayed, then loaded": func(r *rig, c *client) {
			s := c.subscribe(broker.Spec{Destination: q})
			for _, d := range c.expect("1", large) {
				r.settleAs(d, broker.Outcome{Result: broker.Failed})
			}
			r.must(wait(r.t, s.Close))
			r.failover()
			c = r.connect("")
			s = c.subscribe(broker.Spec{Destination: q})
			synctest.Wait()
			r.must(wait(r.t, s.Close))
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) {
				p.QueueMessages, p.QueueBytes, p.Overflow, p.DeadLetter.Kind = 2, 5050, policy.OverflowDropOldest, policy.DeadLetterDiscard
				p.RedeliveryDelay = time.Hour
			}))
			c := r.connect("")
			c.send(persistent(q, "1"), nil)
			m := persistent(q, large)
			m.ID = "large"
			for _, name := range "abcdefghijklmnopqrst" {
				m = m.With(string(name), true)
			}
			c.send(m, nil)
			unload(r, c)
			r.connect("").send(persistent(q, "3"), nil)
			synctest.Wait()
			r.wantBodies("q", large, "3")
		})
	}
}

func TestReloadDropsMessageWithOversizedHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		c := r.connect("")
		c.sends(q, 1, 3)
		c.send(persistent(q, "large").With("p", strings.Repeat("x", 6000)), nil)
		synctest.Wait()
		r.reload(Rules{Policies: policy.Set{Entries: []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
			p.QueueBytes, p.Overflow = 5000, policy.OverflowDropOldest
		})}}}})
		advance(time.Second)
		r.wantBodies("q", "1", "2", "3")
	})
}

func discardsAbove(bytes int64) Rules {
	return defaultEntry(func(p *policy.Policy) {
		p.QueueBytes, p.Overflow, p.DeadLetter.Kind = bytes, policy.OverflowDropOldest, policy.DeadLetterDiscard
	})
}

// Senders use the new limit before the reload reaches the shards.
func TestReloadKeepsAMessageThatFitsTheNewLimit(t *testing.T) {
	for name, rules := range map[string]Rules{"higher": discardsAbove(50_000), "removed": {}} {
		simulate(t, name, func(t *testing.T) {
			var st stallingStore
			r := newRig(t, func(c *Config) { st.wrap(c); c.Policies = discardsAbove(5000).Policies })
			c, q, large := r.connect(""), queueNamed("q"), strings.Repeat("x", 6000)
			c.sends(q, 1, 1)
			rules.Destinations = []message.Destination{queueNamed("added")}
			resume := st.stall()
			r.startReload(rules)
			c.send(persistent(q, large), nil)
			resume()
			r.wantBodies("q", "1", large)
		})
	}
}

func TestOversizedArrivalLeavesTheBinToTheStartExcess(t *testing.T) {
	for name, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		simulate(t, name, func(t *testing.T) {
			r, q := newRig(t, withBin), queueNamed("q")
			c := r.connect("")
			for i := range 5 {
				c.send(persistent(q, strings.Repeat(strconv.Itoa(i), 2000)), nil)
			}
			r.cfg.Policies = discardsAbove(5000).Policies
			r.failover()
			r.connect("").send(compose(queueNamed("q,other"), strings.Repeat("x", 9000)), nil)
			advance(time.Second)
			r.cfg.Policies = policy.Set{}
			r.failover()
			for _, entry := range r.b.InBin() {
				r.must(errorOf(r.b.RestoreFromBin(t.Context(), entry.ID)))
			}
			if kept := slices.DeleteFunc(r.bodies("q", Question{}), func(body string) bool { return body[0] == 'x' }); len(kept) != 5 {
				t.Errorf("%d earlier messages remain after the restore, want 5", len(kept))
			}
		})
	}
}

func TestOversizedMessageThatItsDLQRefusesIsDelivered(t *testing.T) {
	for name, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
						p.QueueBytes, p.Overflow, p.DeadLetter.ProcessNonPersistent = 5000, policy.OverflowDropOldest, policy.KeepAll
					})},
					{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 5000 })},
				}
			})
			c, q, large := r.connect(""), queueNamed("q"), strings.Repeat("x", 6000)
			c.sends(q, 1, 1)
			c.send(compose(queueNamed("q,other"), large), nil)
			advance(2 * holdTime)
			c.subscribe(broker.Spec{Destination: q})
			ack(t, c.expect("1", large)[1], true)
			c.sends(q, 2, 2)
			synctest.Wait()
			wantKind(t, c.trySend(compose(q, large), nil), broker.KindResourceLimit)
		})
	}
}

// The message of an XA branch arrives without its body, and a backlog in another queue evicts it.
func TestSelectorContinuesAfterMemoryPressure(t *testing.T) {
	simulate(t, "XA", func(t *testing.T) {
		r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory = 1 << 20 })
		a, q, large := r.connect("a"), queueNamed("q"), strings.Repeat("x", 100<<10)
		a.subscribe(broker.Spec{Destination: q, Selector: "JMSType = 'mine'"})
		a.send(persistent(q, large), nil)
		a.send(persistent(q, "other"), a.begin(branchName))
		r.must(errorOnly(a.prepare(branchName)))
		r.must(a.commit(branchName, false))
		for i := range 100 {
			a.send(persistent(queueNamed(fmt.Sprint("backlog.", i)), large), nil)
		}
		m := persistent(q, "mine")
		m.Type = "mine"
		a.send(m, nil)
		a.expect("mine")
	})
}
