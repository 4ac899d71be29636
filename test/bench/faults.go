package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A fault is a disruptive activity that runs next to the measured clients. start starts the
// disruptive client if bad is true, and a well-behaved equivalent otherwise.
type fault struct {
	name   string
	layout layout
	start  func(s system, l load, bad bool) (disturbance, error)
}

// faults lists the ways in which a single client can misbehave.
var faults = []fault{
	{"a consumer of another queue that never reads", ownQueues, stalledConsumer},
	{"a consumer of another queue that takes 100 ms per message", ownQueues, slowConsumer(sideQueue)},
	{"a consumer of the same queue that takes 100 ms per message", sharedQueue, slowConsumer(sharedQueue.destinations()[0])},
	{"a durable subscriber of the same topic that takes 100 ms per message", sharedTopic, slowConsumer(sharedTopic.destinations()[0])},
	{"a consumer of another queue that rejects every message", ownQueues, rejectingConsumer},
	{"a producer blocked by flow control", ownQueues, blockedProducer(false)},
	{fullStore, ownQueues, blockedProducer(true)},
}

// fullStore names the fault for which both brokers have a storeUsage of smallStore bytes.
const fullStore, smallStore = "another queue that has filled the store", 64 << 20

// A disturbance is a started fault, or its well-behaved equivalent.
type disturbance interface {
	// during generates the disturbance's own traffic for a period of length d.
	during(d time.Duration) error
	// share returns the messages that the disturbance has consumed from a shared queue, and the
	// largest number of further messages that it can hold.
	share() (taken total, held int64)
	stop() error
}

// harmless is a disturbance that does nothing.
type harmless struct{}

func (harmless) during(time.Duration) error { return nil }

func (harmless) share() (total, int64) { return total{}, 0 }

func (harmless) stop() error { return nil }

// background is a disturbance that runs by itself until end is called.
type background struct {
	harmless
	end func()
}

func (b background) stop() error {
	b.end()
	return nil
}

// sideQueue is the queue of a faulty consumer that shares no destination with the other clients.
var sideQueue = queue("side")

// sideRate is the number of messages per second that are sent to sideQueue.
const sideRate = 500

// A faultyConsumer behaves as its tally specifies.
type faultyConsumer struct {
	s        system
	load     load
	from     destination
	prefetch int
	consumer consumer
	tally    *tally       // nil if the consumer never reads
	received <-chan error // nil if the consumer never reads
}

func startConsumer(s system, l load, from destination, prefetch int, t *tally) (disturbance, error) {
	c, err := attach(s, from, "faulty", prefetch)
	if err != nil {
		return nil, err
	}
	f := &faultyConsumer{s: s, load: l, from: from, prefetch: prefetch, consumer: c, tally: t}
	if t != nil {
		f.received = startReceiving([]consumer{c}, t, nil)
	}
	return f, nil
}

func (f *faultyConsumer) during(d time.Duration) error {
	if f.from != sideQueue {
		return nil
	}
	return produce(f.s, 1, 100, f.load.size, newQuota(d, 0).paced(sideRate), nil, func(int) []destination { return []destination{sideQueue} })
}

func (f *faultyConsumer) share() (total, int64) {
	if f.from == sideQueue || f.from.topic {
		return total{}, 0
	}
	return total{f.tally.received.Load(), f.tally.sum.Load()}, int64(f.prefetch)
}

func (f *faultyConsumer) stop() error {
	defer f.consumer.Close()
	if f.tally == nil {
		return nil
	}
	f.tally.end()
	return <-f.received
}

func slowConsumer(from destination) func(system, load, bool) (disturbance, error) {
	return func(s system, l load, bad bool) (disturbance, error) {
		t := newTally()
		if bad {
			t.delay = 100 * time.Millisecond
		}
		return startConsumer(s, l, from, 200, t)
	}
}

func rejectingConsumer(s system, l load, bad bool) (disturbance, error) {
	t := newTally()
	t.reject = bad
	return startConsumer(s, l, sideQueue, 100, t)
}

// stalledConsumer subscribes and never reads, so deliveries fill its connection's buffers.
func stalledConsumer(s system, l load, bad bool) (disturbance, error) {
	if bad {
		return startConsumer(s, l, sideQueue, 10_000, nil)
	}
	return startConsumer(s, l, sideQueue, 10_000, newTally())
}

// blockedProducer fills the space for persistent or non-persistent messages, and is then blocked by flow control.
func blockedProducer(persistent bool) func(system, load, bool) (disturbance, error) {
	return func(s system, l load, bad bool) (disturbance, error) {
		if !bad {
			return harmless{}, nil
		}
		return blockProducer(s, l, persistent)
	}
}

func blockProducer(s system, load load, persistent bool) (disturbance, error) {
	l, ok := s.(interface {
		Limited(name string, size int, persistent bool) (producer, error)
	})
	if !ok {
		return nil, errors.New("no limit is set up for this broker")
	}
	var mu sync.Mutex
	var open []producer
	ended := false
	next := func() producer { // returns nil after the fault is stopped
		mu.Lock()
		defer mu.Unlock()
		if ended {
			return nil
		}
		p, err := l.Limited("limited", load.size, persistent)
		if err != nil {
			return nil
		}
		open = append(open, p)
		return p
	}
	full := newQuota(time.Hour, 0)
	var wg sync.WaitGroup
	wg.Go(func() {
		for p := next(); p != nil; p = next() { // a blocked send eventually fails, and the producer reconnects
			_ = p.Send(full, nil)
		}
	})
	stop := func() {
		mu.Lock()
		ended = true
		for _, p := range slices.Backward(open) {
			p.Close()
		}
		mu.Unlock()
		wg.Wait()
	}
	if err := waitBlocked(full); err != nil {
		stop()
		return nil, err
	}
	waitIdle(s.Pids()) // wait until the accepted messages are on disk, so that only the blocking is measured
	return background{end: stop}, nil
}

// waitBlocked waits until the producers of a quota stop making progress.
func waitBlocked(q *quota) error {
	before := int64(-1)
	for range 120 {
		<-time.After(250 * time.Millisecond)
		now := q.sent.Load()
		if now == before {
			return nil
		}
		before = now
	}
	return fmt.Errorf("no limit was reached after %d messages", before)
}
