package main

import (
	"errors"
	"fmt"
	"time"
)

// A layout selects the destinations of the well-behaved clients.
type layout int

const (
	ownQueues   layout = iota // four queues that the faulty client does not use
	sharedQueue               // one queue, from which the faulty client also receives
	sharedTopic               // one topic, to which the faulty client also subscribes
)

const (
	sceneClients = 4      // number of producers, and of well-behaved consumers
	scenePrefix  = "good" // of the names of their destinations
)

// destinations returns the destinations of the well-behaved clients.
func (l layout) destinations() []destination {
	n := 1
	if l == ownQueues {
		n = sceneClients
	}
	var all []destination
	for _, name := range queueNames(scenePrefix, n) {
		all = append(all, destination{name, l == sharedTopic})
	}
	return all
}

// A scene is a broker with well-behaved clients and a disturbance. The consumers stay connected, and
// the producers send only during the scene's periods.
type scene struct {
	s           system
	load        load
	layout      layout
	disturbance disturbance
	consumers   []consumer
	tally       *tally
	received    <-chan error
	lat         latencies

	due      total // messages that the consumers must receive, including the disturbance's part of a shared queue
	messages int64 // sent in the measured periods
	took     time.Duration
}

func openScene(s system, l load, f fault, bad bool) (*scene, error) {
	sc, to := &scene{s: s, load: l, layout: f.layout, tally: newTally()}, f.layout.destinations()
	var err error
	sc.consumers, err = open(sceneClients, func(i int) (consumer, error) {
		return attach(s, to[i%len(to)], fmt.Sprint(scenePrefix, i), 200)
	})
	if err != nil {
		return nil, err
	}
	if sc.disturbance, err = f.start(s, l, bad); err != nil {
		closeAll(sc.consumers)
		return nil, err
	}
	sc.received = startReceiving(sc.consumers, sc.tally, &sc.lat)
	return sc, nil
}

// attach returns a consumer of a queue, or a durable subscriber of a topic.
func attach(s system, from destination, name string, prefetch int) (consumer, error) {
	if from.topic {
		return s.Subscriber(from.name, name, prefetch)
	}
	return s.Consumer([]string{from.name}, prefetch)
}

// measure runs a period that counts for the result.
func (sc *scene) measure(d time.Duration) error {
	n, took, err := sc.run(d)
	sc.messages += n
	sc.took += took
	return err
}

// run sends for d, and waits for the well-behaved consumers. It returns the number of messages sent
// and the time until they were received.
func (sc *scene) run(d time.Duration) (n int64, took time.Duration, err error) {
	to := sc.layout.destinations()
	producers, err := open(sceneClients, func(i int) (producer, error) {
		return sc.s.Producer([]destination{to[i%len(to)]}, window(sc.load.size), sc.load.size)
	})
	if err != nil {
		return 0, 0, err
	}
	defer closeAll(producers)
	disturbed := make(chan error, 1)
	go func() { disturbed <- sc.disturbance.during(d) }()
	began, q := time.Now(), newQuota(d, 0)
	if err = sendAll(producers, q, nil); err == nil {
		sent := q.total()
		if sc.layout == sharedTopic {
			sent = sent.times(sceneClients)
		}
		sc.due = total{sc.due.count + sent.count, sc.due.sum + sent.sum}
		err = sc.awaitConsumers()
	}
	took = time.Since(began)
	return q.sent.Load(), took, errors.Join(err, <-disturbed)
}

// awaitConsumers waits until the well-behaved consumers have every message that they can get.
func (sc *scene) awaitConsumers() error {
	for deadline := time.Now().Add(sc.load.limit); ; <-time.After(time.Millisecond) {
		taken, held := sc.disturbance.share()
		missing := sc.due.count - taken.count - held - sc.tally.received.Load()
		if missing <= 0 {
			return nil
		}
		if sc.tally.finished() || time.Now().After(deadline) {
			return fmt.Errorf("%w: %d did not arrive", errMismatch, missing)
		}
	}
}

// finish disconnects the clients. Unless the periods failed, it verifies the received messages and
// returns the result.
func (sc *scene) finish(failed error) (result, error) {
	defer closeAll(sc.consumers)
	if err := errors.Join(failed, sc.disturbance.stop()); err != nil {
		sc.tally.end()
		return result{}, errors.Join(err, <-sc.received)
	}
	taken, _ := sc.disturbance.share()
	if err := sc.tally.await(total{sc.due.count - taken.count, sc.due.sum - taken.sum}, sc.load.limit, sc.received); err != nil {
		return result{}, err
	}
	r := result{system: sc.s.Name(), rate: float64(sc.messages) / sc.took.Seconds()}
	r.p50, r.p99, r.p999 = sc.lat.quantiles()
	return r, nil
}
