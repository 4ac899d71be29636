package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// A fault is what others do while clients work. It starts them, or some in their place that behave, and gives what
// ends them.
type fault struct {
	name  string
	start func(s system, o options, name string, bad bool) (stop func(), err error)
}

// faults are those of one misbehaving client.
var faults = []fault{
	{"a consumer that reads nothing", stalledConsumer},
	{"a consumer that takes 100 ms for a message", slowConsumer},
	{"a consumer that refuses every message", rejectingConsumer},
	{"a producer at its limit", blockedProducer},
}

// isolation measures what other clients achieve beside each fault, relative
// to the rounds before and after it in which the same client behaves.
func isolation(dir string, o options, w io.Writer) error { return measureFaults(dir, o, w, faults) }

// monitors measures the same beside open consoles and all who scrape.
func monitors(dir string, o options, w io.Writer) error {
	return measureFaults(dir, o, w, []fault{{"ten consoles and all scrapers", startPollers}})
}

func measureFaults(dir string, o options, w io.Writer, faults []fault) error {
	o.load.rateOnly = true
	rows := [][]string{{"beside", "broker", "messages/s without", "with", "ratio", "p99 without", "p99 with"}}
	p := newProgress(len(o.systems) * len(faults) * (2*o.rounds + 1))
	for _, name := range o.systems {
		err := withSystem(name, filepath.Join(dir, name), func(s system) error {
			for i, f := range faults {
				row, err := measureFault(s, o, i, f, p)
				if err != nil {
					p.step("%s beside %s: %v", s.Name(), f.name, err)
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

// beside alternates rounds without and with the fault, and begins and ends without.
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

// ratio compares each round with the fault to the two around it, so that a drift of the machine's speed does not
// count. It returns the median, and between what half of the rounds are.
func ratio(without, with []result) string {
	all := make([]float64, len(with))
	for i := range with {
		all[i] = 2 * with[i].rate / (without[i].rate + without[i+1].rate)
	}
	slices.Sort(all)
	n := len(all)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", all[n/2], all[n/4], all[n-1-n/4])
}

// faultRate is how many messages a second come for the client with the fault.
const faultRate = 500

// consuming has a queue filled at faultRate and gives it a consumer that
// follows the tally.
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
	wg.Go(func() { _ = p.Send(q, nil) }) // both end with their connections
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

// stopped subscribes and never reads, so what is sent to it fills its connection.
func stalledConsumer(s system, o options, name string, bad bool) (func(), error) {
	if bad {
		return startConsumer(s, o, name, 10_000, nil)
	}
	return startConsumer(s, o, name, 10_000, newTally())
}

// limited fills what there is for non-persistent messages and is then held up.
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
	next := func() producer { // nil after the end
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
		for p := next(); p != nil; p = next() { // an error answers it in the end, and it tries again
			_ = p.Send(full, nil)
		}
	})
	if err := waitBlocked(full); err != nil {
		return nil, err
	}
	waitIdle(s.Pids()) // what was taken in is on disk; from now on the producer is only held up
	return func() {
		mu.Lock()
		ended = true
		for _, p := range slices.Backward(open) {
			p.Close()
		}
		mu.Unlock()
		wg.Wait()
	}, nil
}

// reached waits until the producers of a quota stand still.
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
