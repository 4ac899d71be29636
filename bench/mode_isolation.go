package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// A fault is a disruptive activity that runs next to the measured clients. start starts the
// disruptive clients if bad is true, and well-behaved equivalents otherwise. It returns a function
// that stops them.
type fault struct {
	name  string
	start func(s system, o options, name string, bad bool) (stop func(), err error)
}

// faults lists the ways in which a single client can misbehave.
var faults = []fault{
	{"a consumer that never reads", stalledConsumer},
	{"a consumer that takes 100 ms per message", slowConsumer},
	{"a consumer that rejects every message", rejectingConsumer},
	{"a producer blocked by flow control", blockedProducer},
}

// isolation measures the throughput of well-behaved clients during each fault. The baseline is the
// rounds before and after, in which the faulty client behaves normally.
func isolation(dir string, o options, w io.Writer) error { return measureFaults(dir, o, w, faults) }

// monitors is like isolation, but the disturbance is open consoles and monitoring systems.
func monitors(dir string, o options, w io.Writer) error {
	return measureFaults(dir, o, w, []fault{{"ten consoles and all monitoring systems", startPollers}})
}

func measureFaults(dir string, o options, w io.Writer, faults []fault) error {
	o.load.rateOnly = true
	rows := [][]string{{"fault", "broker", "messages/s baseline", "with fault", "ratio", "p99 baseline", "p99 with fault"}}
	p := newProgress(len(o.systems) * len(faults) * (2*o.rounds + 1))
	for _, name := range o.systems {
		err := withSystem(name, filepath.Join(dir, name), func(s system) error {
			for i, f := range faults {
				row, err := measureFault(s, o, i, f, p)
				if err != nil {
					p.step("%s with %s: %v", s.Name(), f.name, err)
					continue
				}
				rows = append(rows, row)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	markdown(w, rows)
	return nil
}

// measureFault alternates baseline rounds and rounds with the fault. The first and last rounds are
// baseline rounds.
func measureFault(s system, o options, fault int, f fault, p *progress) ([]string, error) {
	var without, with []result
	for round := range 2*o.rounds + 1 {
		queues := queueNames(fmt.Sprintf("good%d-%d", fault, round), 4)
		if err := prepare(s, queues, o.load.size); err != nil {
			return nil, err
		}
		stop, err := f.start(s, o, fmt.Sprintf("other%d-%d", fault, round), round%2 == 1)
		if err != nil {
			return nil, err
		}
		rs, err := runEndToEnd(s, f.name, o.load, 4, 4, queues, 200)
		stop()
		if err != nil {
			return nil, err
		}
		if round%2 == 1 {
			with = append(with, rs...)
		} else {
			without = append(without, rs...)
		}
		p.step("%s %s", s.Name(), rs[0])
	}
	a, b := median(without), median(with)
	return []string{f.name, s.Name(), formatNumber(a.rate), formatNumber(b.rate), ratio(without, with), formatDuration(a.p99), formatDuration(b.p99)}, nil
}

// ratio compares each round with the fault to the two adjacent baseline rounds, which cancels drift
// in the machine's speed. It returns the median ratio and the interquartile range.
func ratio(without, with []result) string {
	all := make([]float64, len(with))
	for i := range with {
		all[i] = 2 * with[i].rate / (without[i].rate + without[i+1].rate)
	}
	slices.Sort(all)
	n := len(all)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", all[n/2], all[n/4], all[n-1-n/4])
}

// faultRate is the number of messages per second that are sent to the faulty consumer.
const faultRate = 500

// startConsumer sends to a queue at faultRate and attaches a consumer that behaves as t specifies.
// If t is nil, the consumer never reads.
func startConsumer(s system, o options, name string, prefetch int, t *tally) (stop func(), err error) {
	if err := prepare(s, []string{name}, o.load.size); err != nil {
		return nil, err
	}
	c, err := s.Consumer([]string{name}, prefetch)
	if err != nil {
		return nil, err
	}
	p, err := s.Producer([]destination{queue(name)}, 100, o.load.size)
	if err != nil {
		c.Close()
		return nil, err
	}
	q := newQuota(time.Hour, 0).paced(faultRate)
	var wg sync.WaitGroup
	wg.Go(func() { _ = p.Send(q, nil) }) // both goroutines exit when their connections close
	if t != nil {
		wg.Go(func() { _ = c.Receive(t, nil) })
	}
	return func() { p.Close(); c.Close(); wg.Wait() }, nil
}

func slowConsumer(s system, o options, name string, bad bool) (func(), error) {
	t := newTally()
	if bad {
		t.delay = 100 * time.Millisecond
	}
	return startConsumer(s, o, name, 100, t)
}

func rejectingConsumer(s system, o options, name string, bad bool) (func(), error) {
	t := newTally()
	t.reject = bad
	return startConsumer(s, o, name, 100, t)
}

// stalledConsumer subscribes and never reads, so deliveries fill its connection's buffers.
func stalledConsumer(s system, o options, name string, bad bool) (func(), error) {
	if bad {
		return startConsumer(s, o, name, 10_000, nil)
	}
	return startConsumer(s, o, name, 10_000, newTally())
}

// blockedProducer fills the space for non-persistent messages and is then blocked by flow control.
func blockedProducer(s system, o options, _ string, bad bool) (func(), error) {
	if !bad {
		return func() {}, nil
	}
	l, ok := s.(interface {
		Limited(name string, size int) (producer, error)
	})
	if !ok {
		return nil, fmt.Errorf("no limit is set up for this broker")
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
		p, err := l.Limited("limited", o.load.size)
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
	return stop, nil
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
