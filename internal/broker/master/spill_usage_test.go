package master

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// Messages that the spill refuses block only the senders of non-persistent messages. A consumer's
// commits free space, and are not queued behind the blocked senders.
func TestCommitUnblocksSenders(t *testing.T) {
	r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.InFlight = 20_000 })
	a, b, q := r.connect("a"), r.connect("b"), queueNamed("q")
	spill.full.Store(true)
	const n = 60
	sent := make(chan error, n)
	go func() {
		for i := range n {
			if err := a.c.Send(broker.Producer{}, numbered(q, i), nil, func(err error) { sent <- err }); err != nil {
				sent <- err
			}
		}
	}()
	r.until("a sender waits", func() bool { return r.b.current().usage.blockedCount.Load() > 0 })
	b.send(persistent(queueNamed("other"), strings.Repeat("x", 5000)), nil)
	s := b.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	for range n {
		d := await(t, b.got)
		tx, err := b.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		s.Ack(d, false, tx, nil)
		if err := wait(t, func(done func(error)) { go tx.Commit(done) }); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		if err := await(t, sent); err != nil {
			t.Fatal(err)
		}
	}
}

// A message on its way to the spill is in flight all the time. A sender could otherwise admit so many
// that a failed spill blocks persistent messages too.
func TestMessageIsInFlightUntilItsRoundEnds(t *testing.T) {
	r, _ := spillRig(t, 4000, nil)
	a, q := r.connect("a"), queueNamed("q")
	a.send(numbered(q, 0), nil)
	m := r.b.current()
	box, _ := m.registry.find(q)
	held, resume, counted := make(chan struct{}), make(chan struct{}), make(chan int64, 1)
	box.shard.inbox.post(event{kind: evFunc, call: func() { close(held); <-resume }})
	<-held
	second := numbered(q, 1)
	a.send(second, nil)
	box.shard.inbox.post(event{kind: evFunc, call: func() { counted <- m.admission.inFlight() }})
	close(resume)
	if n := await(t, counted); n < int64(second.Size()) {
		t.Errorf("%d bytes are in flight, want at least %d", n, second.Size())
	}
}

// Each copy of a non-persistent message counts toward the in-flight limit, so the spill exceeds its
// own limit only slightly.
func TestCopiesAreAdmitted(t *testing.T) {
	const queues, limit = 50, 100_000
	r, spill := spillRig(t, 1000, func(c *Config) {
		c.Limits = Limits{Temp: limit, InFlight: limit, SendTimeout: -1}
	})
	a := r.connect("a")
	for i := range queues {
		a.send(volatileMessage(queueNamed(fmt.Sprintf("Consumer.%d.VirtualTopic.t", i)), "x"), nil)
	}
	r.quiet()
	sent := 0
	for ; ; sent++ {
		if err := a.c.Send(broker.Producer{}, numbered(topicNamed("VirtualTopic.t"), sent), nil, nil); err != nil {
			wantKind(t, err, broker.KindResourceLimit)
			break
		}
	}
	r.quiet()
	if n := spill.Usage(); n > queues/5*limit { // allows for the copies in flight; uncounted copies would reach 50 times the limit
		t.Errorf("%d bytes are in the spill, its limit is %d", n, limit)
	}
	for i := range queues {
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: queueNamed(fmt.Sprintf("Consumer.%d.VirtualTopic.t", i)), Prefetch: 1})
		if got := b.drain(r); len(got) != sent+1 {
			t.Fatalf("%d messages of %d", len(got), sent+1)
		}
	}
}

func TestLoggedMessagesObeyTempUsage(t *testing.T) {
	const limit = 50_000
	topic := topicNamed("t")
	for name, send := range map[string]func(a *client, i int) error{
		"prepared": func(a *client, i int) error {
			x := store.Xid{Format: 1, Global: fmt.Sprint(i)}
			a.send(numbered(topic, i), a.begin(x))
			if _, err := a.prepare(x); err != nil {
				return err
			}
			return a.commit(x, false)
		},
		"scheduled": func(a *client, i int) error {
			return a.trySend(numbered(queueNamed("q"), i).With(propDelay, int64(1)), nil)
		},
		"wildcard": func(a *client, i int) error {
			m := numbered(queueNamed("q,topic://*"), i)
			m.Persistent = true
			return a.trySend(m, nil)
		},
		"also stored": func(a *client, i int) error {
			m := numbered(queueNamed("q,topic://t"), i)
			m.Persistent = true
			return a.trySend(m, nil)
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r, spill := spillRig(t, 4000, func(c *Config) {
				c.Limits.Temp, c.Limits.SendTimeout, c.Policies.Default.Policy.PendingLimit = limit, time.Second, -1
			})
			a := r.connect("a")
			r.connect("slow").subscribe(broker.Spec{Destination: topic, Prefetch: 1})
			for i := 0; i < 400 && send(a, i) == nil; i++ {
				time.Sleep(100 * time.Millisecond)
			}
			if n := spill.Usage(); n < limit/2 || n > limit*3/2 {
				t.Errorf("the spill has %d bytes, and its limit is %d", n, limit)
			}
		})
	}
}

func TestAdvisoryBacklogBeyondTempUsageDisconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 50_000
		r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.Temp, c.Policies.Default.Policy.PendingLimit = limit, -1 })
		stalled, a := r.connect("stalled"), r.connect("a")
		stalled.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.>"), Prefetch: 1})
		for len(stalled.closed) == 0 {
			a.subscribe(broker.Spec{Destination: queueNamed("q")}).Close(nil)
			if time.Sleep(10 * time.Millisecond); spill.Usage() > 2*limit {
				t.Fatalf("the spill has %d bytes, and its limit is %d", spill.Usage(), limit)
			}
		}
		wantKind(t, <-stalled.closed, broker.KindResourceLimit)
	})
}

func TestWaitingJobsKeepTheirOrderAtTempUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) { c.Limits.Temp = 50_000 })
		a, q := r.connect("a"), queueNamed("q")
		a.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		const n = 600
		for i := range n {
			a.send(numbered(q, i).With(propDelay, int64(1000)), nil)
			time.Sleep(5 * time.Millisecond)
		}
		for i := range n {
			d := await(t, a.got)
			if got := strings.TrimSpace(bodyOf(d)); got != fmt.Sprint(i) {
				t.Fatalf("received %s, want %d", got, i)
			}
			ack(t, d, false)
		}
	})
}

func TestNonPersistentJobsFreeAFullStoreBehindARepeatingJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 1<<20, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = 1<<20, -1 })
		a, q := r.connect("a"), queueNamed("q")
		a.send(persistent(q, "beat").With(propDelay, int64(30_000)).With(propPeriod, int64(30_000)).With(propRepeat, int64(-1)), nil)
		for n := 0; a.trySend(volatileMessage(q, fmt.Sprintf("%-32000d", n)).With(propDelay, int64(60_000)), nil) == nil; n++ {
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		if jobs := r.b.Usage().Jobs; jobs != 1 {
			t.Errorf("%d jobs are left, want only the repeating one", jobs)
		}
	})
}

func TestJobsWaitForTheLimitsOfTheirOwnCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) { c.Limits.Temp, c.Limits.SendTimeout = 50_000, time.Second })
		a, q := r.connect("a"), queueNamed("q")
		a.subscribe(broker.Spec{Destination: q})
		for i := 0; a.trySend(numbered(queueNamed("other"), i), nil) == nil; i++ {
			time.Sleep(100 * time.Millisecond)
		}
		a.send(volatileMessage(q, strings.Repeat("waits", 1000)).With(propDelay, int64(1000)), nil)
		a.send(persistent(q, "stored").With(propDelay, int64(2000)), nil)
		time.Sleep(time.Minute)
		a.wantSettled("stored")
	})
}

func TestBurstToSlowSubscribersObeysTempUsage(t *testing.T) {
	for _, to := range []string{"t", "*"} {
		simulate(t, to, func(t *testing.T) {
			const limit = 400_000
			r, spill := spillRig(t, 1000, func(c *Config) {
				c.Shards, c.Limits, c.Policies.Default.Policy.PendingLimit = 1, Limits{Temp: limit, InFlight: limit / 4, SendTimeout: -1}, -1
			})
			a, topic := r.connect(""), topicNamed("t")
			for range 50 {
				a.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
			}
			r.b.current().shards[0].inbox.post(event{kind: evFunc, call: func() { time.Sleep(time.Millisecond) }}) // the burst outruns the shard
			var err error
			for i := 0; i < 1000 && err == nil; i++ {
				err = a.c.Send(broker.Producer{}, numbered(topicNamed(to), i), nil, nil)
			}
			wantKind(t, err, broker.KindResourceLimit)
			if r.quiet(); spill.Usage() > 2*limit {
				t.Errorf("the burst has spilled %d bytes, and the limit is %d", spill.Usage(), limit)
			}
		})
	}
}

func TestCommitToAWideTopicDoesNotFillTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 1<<20, func(c *Config) {
			c.Shards, c.Limits = 1, Limits{Store: 4 << 20, Temp: 4 << 20, InFlight: 1 << 20, SendTimeout: -1}
		})
		a, b, wide, other := r.connect(""), r.connect("b"), topicNamed("wide"), topicNamed("other")
		b.subscribe(broker.Spec{Destination: other, DurableName: "s"})
		b.sends(other, 1, 1)
		tx, err := a.c.Begin()
		r.must(err)
		for i := range 60 {
			a.subscribe(broker.Spec{Destination: wide, Prefetch: 1})
			a.send(numbered(wide, i), tx)
		}
		r.b.current().shards[0].inbox.post(event{kind: evFunc, call: func() { time.Sleep(2 * usagePeriod) }})
		tx.Commit(nil)
		advance(usagePeriod) // the store is measured while the commit is in flight
		b.sends(other, 2, 2)
	})
}

func TestFullSpillReportsItsCurrentUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 1000, func(c *Config) { c.Limits = Limits{Temp: 100_000, SendTimeout: -1} })
		a := r.connect("a")
		var err error
		for i := 0; err == nil; i++ {
			err = a.trySend(numbered(queueNamed("q"), i), nil)
			synctest.Wait()
		}
		if !strings.Contains(err.Error(), "Temp Store is Full, 92% of") {
			t.Error(err)
		}
	})
}
