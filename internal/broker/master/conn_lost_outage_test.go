package master

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// A workload is a way to send and consume numbered jobs.
type workload struct {
	spec     broker.Spec
	groups   int // the number of message groups, through which the jobs rotate
	volatile bool
}

func (l *workload) ordered() bool { return l.groups > 0 || l.spec.Exclusive }

// eachWorkload runs the test for all workloads, with a small and a large prefetch.
func eachWorkload(t *testing.T, test func(*testing.T, *worker)) {
	q := broker.Spec{Destination: queueNamed("q")}
	for name, load := range map[string]workload{
		"queue":          {spec: q},
		"non-persistent": {spec: q, volatile: true},
		"one group":      {spec: q, groups: 1},
		"two groups":     {spec: q, groups: 2},
		"exclusive":      {spec: broker.Spec{Destination: q.Destination, Exclusive: true}},
		"selector":       {spec: broker.Spec{Destination: q.Destination, Selector: "JMSPriority = 4"}},
		"durable":        {spec: broker.Spec{Destination: topicNamed("t"), DurableName: "d"}},
	} {
		for _, load.spec.Prefetch = range []int{1, 1000} {
			simulate(t, fmt.Sprintf("%s, prefetch %d", name, load.spec.Prefetch), func(t *testing.T) { test(t, newWorker(t, load)) })
		}
	}
}

// A worker is an application that a supervisor restarts.
type worker struct {
	workload
	r    *rig
	done []string
}

func newWorker(t *testing.T, load workload) *worker {
	w := &worker{workload: load, r: newRig(t, nil)}
	w.live(dyingOf()) // creates a durable subscription
	return w
}

func (w *worker) send(from, to int) {
	p := w.r.connect("")
	for i := from; i <= to; i++ {
		m := persistent(w.spec.Destination, fmt.Sprint(i))
		if m.Persistent = !w.volatile; w.groups > 0 {
			m.GroupID = fmt.Sprint(i % w.groups)
		}
		p.send(m, nil)
	}
	w.r.quiet()
}

func dyingOf(poison ...string) func(string) bool {
	return func(job string) bool { return slices.Contains(poison, job) }
}

func outage(string) bool { return true }

func (w *worker) live(kills func(job string) bool) (crashed bool) { return w.liveFor(1000, kills) }

// liveFor runs the worker until a job kills it, it has processed n jobs, or no job arrives for five seconds.
func (w *worker) liveFor(n int, kills func(job string) bool) (crashed bool) {
	c := w.r.connect("worker")
	defer time.Sleep(200 * time.Millisecond)
	defer c.c.Close()
	c.subscribe(w.spec)
	for ; n > 0; n-- {
		select {
		case d := <-c.got:
			if time.Sleep(10 * time.Millisecond); d.Count > 6 {
				c.t.Errorf("job %s has the count %d, at which a Java client rejects it", bodyOf(d), d.Count)
			}
			if kills(bodyOf(d)) {
				return true
			}
			ack(c.t, d, false)
			w.done = append(w.done, bodyOf(d))
		case <-time.After(5 * time.Second):
			n = 0
		}
	}
	c.c.SignOff()
	return false
}

// survive restarts the worker until it no longer crashes.
func (w *worker) survive(t *testing.T, mostCrashes int, kills func(job string) bool) {
	t.Helper()
	for crashes := 1; w.live(kills); crashes++ {
		if crashes > mostCrashes {
			t.Fatalf("the worker has crashed %d times, and has processed %v", crashes, w.done)
		}
	}
}

// want checks the processed jobs in any order, and the dead letters.
func (w *worker) want(t *testing.T, done []string, dead ...string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(w.done)), done) {
		t.Errorf("the worker has processed %v, want %v", w.done, done)
	}
	c := w.r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	c.expect(dead...)
	c.nothing(w.r)
}

func jobs(from, to int) (list []string) {
	for i := from; i <= to; i++ {
		list = append(list, fmt.Sprint(i))
	}
	return list
}

// Whenever an outage ends, all jobs are processed, and at most the first one is out of order.
func TestOutageDeadLettersNothing(t *testing.T) {
	eachWorkload(t, func(t *testing.T, w *worker) {
		const longest = 30
		reordered := 0
		for crashes := 1; crashes <= longest; crashes++ {
			w.done = nil
			first := 100 + 10*crashes
			w.send(first, first+4)
			for range crashes {
				if !w.live(outage) {
					t.Fatalf("the worker gets no job during an outage of %d crashes", crashes)
				}
			}
			w.live(dyingOf())
			if len(w.done) != 5 || !slices.IsSorted(w.done[1:]) {
				t.Fatalf("after %d crashes, the worker has processed %v", crashes, w.done)
			}
			if !slices.IsSorted(w.done) {
				if reordered++; crashes < 6 {
					t.Errorf("after only %d crashes, the order is %v", crashes, w.done)
				}
			}
		}
		most := 5
		if w.ordered() {
			most = 3
		}
		if reordered > most {
			t.Errorf("%d of %d outages have changed the order", reordered, longest)
		}
		w.done = nil
		w.want(t, nil)
	})
}

func TestOutageAcrossAFailoverDeadLettersNothing(t *testing.T) {
	eachWorkload(t, func(t *testing.T, w *worker) {
		w.volatile = false
		w.send(1, 5)
		for i := range 25 {
			if w.live(outage); i == 12 {
				w.r.failover()
			}
		}
		w.live(dyingOf())
		w.want(t, jobs(1, 5))
	})
}

func TestProbeKeepsTheOrderOfAGroupIfAnotherGroupHasAMessage(t *testing.T) {
	simulate(t, "two groups", func(t *testing.T) {
		w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: 1000}, groups: 2})
		for _, job := range []int{1, 3, 4} {
			w.send(job, job)
		}
		for range 6 {
			w.live(outage)
		}
		if w.live(dyingOf()); !slices.Equal(w.done, []string{"4", "1", "3"}) {
			t.Errorf("the order is %v", w.done)
		}
	})
}

func TestPoisonMessagesDoNotBlock(t *testing.T) {
	for poisoned, mostCrashes := range map[int]struct{ plain, ordered int }{1: {7, 11}, 2: {18, 35}, 4: {43, 80}} {
		t.Run(fmt.Sprint(poisoned, " adjacent"), func(t *testing.T) {
			eachWorkload(t, func(t *testing.T, w *worker) {
				most := mostCrashes.plain
				if w.ordered() {
					most = mostCrashes.ordered
				}
				w.send(1, poisoned+1)
				w.survive(t, most, dyingOf(jobs(1, poisoned)...))
				w.want(t, jobs(poisoned+1, poisoned+1), jobs(1, poisoned)...)
			})
		})
	}
}

func TestLonePoisonMessageStaysUntilAnotherArrives(t *testing.T) {
	eachWorkload(t, func(t *testing.T, w *worker) {
		w.send(1, 1)
		for i := range 20 {
			if !w.live(dyingOf("1")) {
				t.Fatalf("the message is gone after %d crashes", i)
			}
		}
		w.send(2, 3)
		w.survive(t, 16, dyingOf("1"))
		w.want(t, jobs(2, 3), "1")
	})
}

func TestPoisonMessageOfAClientWithAConnectionForEachMessage(t *testing.T) {
	simulate(t, "queue", func(t *testing.T) {
		w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: 1}})
		w.send(1, 3)
		for range 7 + 2 {
			w.liveFor(1, dyingOf("1"))
		}
		w.want(t, jobs(2, 3), "1")
	})
}

// The healthy worker is busy whenever the first job is free, and has the address of the broken one.
func TestHealthyWorkerIsNoWitness(t *testing.T) {
	simulate(t, "queue", func(t *testing.T) {
		w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: 1}})
		w.send(1, 40)
		broken, healthy := w.r.connect(""), w.r.connect("")
		broken.subscribe(w.spec)
		broken.expect("1")
		healthy.subscribe(w.spec)
		for range 25 {
			broken.c.Close()
			time.Sleep(2 * time.Second)
			broken = w.r.connect("")
			broken.subscribe(w.spec)
			await(t, broken.got)
			ack(t, await(t, healthy.got), false)
			w.r.quiet()
		}
		w.want(t, nil)
	})
}

// One listener needs the database, and another one does not.
func TestOtherQueueIsNoWitnessAgainstABacklog(t *testing.T) {
	simulate(t, "queue", func(t *testing.T) {
		w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: 1}})
		w.send(1, 2)
		for i := range 25 {
			c, audit := w.r.connect(""), queueNamed("audit")
			c.subscribe(broker.Spec{Destination: audit})
			c.sends(audit, i, i)
			ack(t, await(t, c.got), false)
			c.subscribe(w.spec)
			await(t, c.got)
			c.c.Close()
			time.Sleep(2 * time.Second)
		}
		w.live(dyingOf())
		w.want(t, jobs(1, 2))
	})
}

// A consumer that acknowledges only full batches must not wait longer because the outage was long.
func TestBatchFollowsSoonAfterALongOutage(t *testing.T) {
	simulate(t, "queue", func(t *testing.T) {
		w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: 1000}})
		w.send(1, 5)
		for range 25 {
			w.live(outage)
		}
		c := w.r.connect("")
		c.subscribe(w.spec)
		if time.Sleep(5 * time.Second); len(c.got) != 5 {
			t.Errorf("the consumer has %d of 5 messages", len(c.got))
		}
	})
}

func TestPoisonMessageOfAConsumerThatAcknowledgesOnlyBatches(t *testing.T) {
	for _, prefetch := range []int{4, 1000} {
		simulate(t, fmt.Sprint("prefetch ", prefetch), func(t *testing.T) {
			w := newWorker(t, workload{spec: broker.Spec{Destination: queueNamed("q"), Prefetch: prefetch}})
			w.send(1, 7)
			for life := 0; len(w.done) < 6 || w.r.depth(w.spec.Destination) > 0; life++ {
				if life > 10 {
					t.Fatalf("after %d lives, the worker has processed %v", life, w.done)
				}
				w.liveInBatches(3, "1")
			}
			w.want(t, jobs(2, 7), "1")
		})
	}
}

// liveInBatches runs a worker that acknowledges only full batches, until the poison arrives or no job does for a minute.
func (w *worker) liveInBatches(size int, poison string) {
	c := w.r.connect("worker")
	defer time.Sleep(200 * time.Millisecond)
	defer c.c.Close()
	c.subscribe(w.spec)
	var batch []string
	for {
		select {
		case d := <-c.got:
			if time.Sleep(10 * time.Millisecond); bodyOf(d) == poison {
				return
			}
			if batch = append(batch, bodyOf(d)); len(batch) == size {
				ack(c.t, d, true)
				w.done, batch = append(w.done, batch...), nil
			}
		case <-time.After(time.Minute):
			c.c.SignOff()
			return
		}
	}
}
