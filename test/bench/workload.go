package main

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A load holds the parameters of the workloads.
type load struct {
	size        int           // body size in bytes
	sizes       []int         // body sizes of the protocol workloads
	time        time.Duration // how long messages are sent
	warmUp      time.Duration // how long the Java and protocol workloads run before their measurement
	kafkaWarmUp time.Duration // after this time, the warm-up of Kafka starts no further run
	depth       int           // number of messages that workload d drains
	limit       time.Duration // time limit for filling, for draining, and for waiting for the next message
	queues      int           // number of queues in workload f
	subscribers int           // number of durable subscribers in workload e
	clients     int           // number of connections in mode idle
	rate        int           // messages per second in the end-to-end workloads; 0 means as many as possible
	profile     bool          // take CPU profiles of Quorate's nodes
	java        *javaClient   // runs the Java workloads
}

// A workload's run function expects a started system and returns its results.
type workload struct {
	name, title string
	run         func(s system, l load) ([]result, error)
}

// workloads lists the workloads in table order.
var workloads = slices.Concat(letterWorkloads, javaWorkloads, protocolWorkloads)

// letterWorkloads use the clients of the system.
var letterWorkloads = []workload{
	{"a", "16 producers, 100 unconfirmed messages each", manyProducers},
	{"b", "one synchronous producer", oneProducer},
	{"c", "4 producers and 4 consumers, end to end", endToEnd},
	{"d", "drain of one queue", drains},
	{"e", "topic with durable subscribers, deliveries", fanOut},
	{"f", "many queues, 16 producers and 16 consumers", manyQueues},
	{"g", "4 topics, each with a producer and a durable subscriber", pairs},
	{"h", "200 synchronous producers", synchronousProducers},
	{"i", "16 connections that receive, send and commit, transactions", transacted},
	{"j", "8 requesters, each with a responder, round trips", requestReply},
	{"k", "4 producers, messages of 256 KiB", largeMessages},
	{"l", "workload c at 70 % of its maximum rate", fixedLoad},
	{"m", "64 producers, 200 unconfirmed messages each", deepPipelines},
}

func workloadNames(ws []workload) (names []string) {
	for _, w := range ws {
		names = append(names, w.name)
	}
	return names
}

const (
	synchronousConnections = 200       // producers in workload h
	largeSize              = 256 << 10 // body size in workload k, in bytes
	fixedLoadShare         = 0.7       // share of the maximum rate in workload l
)

func manyProducers(s system, l load) ([]result, error) { return sendOnly(s, "a", l, 16, 100) }

func deepPipelines(s system, l load) ([]result, error) { return sendOnly(s, "m", l, 64, 200) }

func oneProducer(s system, l load) ([]result, error) { return sendOnly(s, "b", l, 1, 1) }

func synchronousProducers(s system, l load) ([]result, error) {
	return sendOnly(s, "h", l, synchronousConnections, 1)
}

func largeMessages(s system, l load) ([]result, error) {
	l.size = largeSize
	return sendOnly(s, "k", l, 4, window(l.size))
}

// sendOnly measures producers that send to up to four queues without consumers. After the
// measurement it drains the queues to verify that they contain the confirmed messages.
func sendOnly(s system, work string, l load, producers, window int) ([]result, error) {
	queues := queueNames(work, min(producers, 4))
	if err := prepare(s, queues, l.size); err != nil {
		return nil, err
	}
	ps, err := open(producers, func(i int) (producer, error) {
		return s.Producer([]destination{queue(queues[i%len(queues)])}, window, l.size)
	})
	if err != nil {
		return nil, err
	}
	defer closeAll(ps)
	m := beginMeasurement(s, work, l)
	q := newQuota(l.time, 0)
	err = sendAll(ps, q, &m.lat)
	rs, err := m.end(q.sent.Load(), q.sent.Load(), err)
	if err == nil {
		err = verifyBacklog(s, queues, newTally(), q.total().plus(len(queues)), l)
	}
	if err != nil {
		return nil, err
	}
	return rs, nil
}

// verifyBacklog drains the queues into t and checks that t then has the messages that were sent.
func verifyBacklog(s system, queues []string, t *tally, sent total, l load) error {
	cs, err := open(len(queues), func(i int) (consumer, error) { return s.Consumer(queues[i:i+1], 2*window(l.size)) })
	if err != nil {
		return err
	}
	defer closeAll(cs)
	return t.await(sent, l.limit, startReceiving(cs, t, nil))
}

func endToEnd(s system, l load) ([]result, error) { return fourQueues(s, "c", "c", l) }

// fourQueues runs 4 producers and 4 consumers on new queues whose names start with prefix.
func fourQueues(s system, work, prefix string, l load) ([]result, error) {
	queues := queueNames(prefix, 4)
	if err := prepare(s, queues, l.size); err != nil {
		return nil, err
	}
	return runEndToEnd(s, work, l, 4, 4, queues, 200)
}

// fixedLoad measures the maximum rate of workload c, and then the latency at a fixed share of that
// rate.
func fixedLoad(s system, l load) ([]result, error) {
	maximum, err := fourQueues(s, "l, maximum", "lmax", l)
	if err != nil {
		return nil, err
	}
	l.rate = max(1, int(fixedLoadShare*maximum[0].rate))
	rs, err := fourQueues(s, "l", "l", l)
	return append(maximum, rs...), err
}

// runEndToEnd runs producers and consumers concurrently and measures end-to-end latency. The queues
// are divided evenly among the producers and among the consumers.
func runEndToEnd(s system, work string, l load, producers, consumers int, queues []string, prefetch int) ([]result, error) {
	share := func(i, of int) (part []string) {
		for k := i; k < max(len(queues), of); k += of {
			part = append(part, queues[k%len(queues)])
		}
		return part
	}
	cs, err := open(consumers, func(i int) (consumer, error) { return s.Consumer(share(i, consumers), prefetch) })
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	ps, err := open(producers, func(i int) (producer, error) {
		var to []destination
		for _, name := range share(i, producers) {
			to = append(to, queue(name))
		}
		return s.Producer(to, window(l.size), l.size)
	})
	if err != nil {
		return nil, err
	}
	defer closeAll(ps)
	m := beginMeasurement(s, work, l)
	// prepare sent one more message to each queue.
	n, err := transfer(ps, cs, l, &m.lat, func(sent total) total { return sent.plus(len(queues)) })
	return m.end(n, n, err)
}

// transfer runs the producers and the consumers, and returns the number of messages sent. It fails
// unless the consumers receive what expected derives from the sent messages.
func transfer(ps []producer, cs []consumer, l load, lat *latencies, expected func(sent total) total) (int64, error) {
	t := newTally()
	received := startReceiving(cs, t, lat)
	q := newQuota(l.time, 0)
	if l.rate > 0 {
		q.paced(l.rate)
	}
	if err := sendAll(ps, q, nil); err != nil {
		t.end()
		return 0, errors.Join(err, <-received)
	}
	return q.sent.Load(), t.await(expected(q.total()), l.limit, received)
}

// window returns the number of unconfirmed messages that a producer may have: 100, or 4 MiB worth
// of large messages.
func window(size int) int { return min(100, max(4, 4<<20/size)) }

func drains(s system, l load) ([]result, error) {
	var rs []result
	for _, consumers := range []int{1, 4} {
		name := fmt.Sprintf("d.%d", consumers)
		if err := prepare(s, []string{name}, l.size); err != nil {
			return rs, err
		}
		q := newQuota(l.limit, l.depth-1)
		err := produce(s, 8, 200, l.size, q, nil, func(int) []destination { return []destination{queue(name)} })
		if err != nil {
			return rs, err
		}
		r, err := drain(s, name, consumers, q.total().plus(1), l)
		rs = append(rs, r...)
		if err != nil {
			return rs, err
		}
	}
	return rs, nil
}

// drain consumes the backlog of a queue. If the time limit expires first, the rate covers the
// messages consumed so far.
func drain(s system, name string, consumers int, sent total, l load) ([]result, error) {
	work := "d, 1 consumer"
	if consumers > 1 {
		work = fmt.Sprintf("d, %d consumers", consumers)
	}
	m := beginMeasurement(s, work, l)
	cs, err := open(consumers, func(int) (consumer, error) { return s.Consumer([]string{name}, 1000) })
	if err != nil {
		return m.end(0, 0, err)
	}
	defer closeAll(cs)
	t := newTally()
	began := time.Now()
	timeout := time.AfterFunc(l.limit, t.end)
	defer timeout.Stop()
	t.expect(sent.count)
	err = <-startReceiving(cs, t, nil)
	// A drain that the time limit ends cannot be verified, but its rate counts only received messages.
	if cutShort := t.received.Load() < sent.count && time.Since(began) >= l.limit; err == nil && !cutShort {
		err = t.verify(sent)
	}
	return m.end(t.received.Load(), t.received.Load(), err)
}

func fanOut(s system, l load) ([]result, error) {
	return publish(s, "e", l, []string{"e"}, l.subscribers, 20, 100)
}

// pairs runs one producer and one durable subscriber per topic.
func pairs(s system, l load) ([]result, error) {
	return publish(s, "g", l, queueNames("g", 4), 1, window(l.size), 200)
}

// publish runs one producer and the given number of durable subscribers per topic. The rate counts
// deliveries.
func publish(s system, work string, l load, topics []string, subscribers, window, prefetch int) ([]result, error) {
	var cs []consumer
	defer func() { closeAll(cs) }()
	for i := range len(topics) * subscribers {
		c, err := s.Subscriber(topics[i%len(topics)], fmt.Sprintf("%s%d", work, i), prefetch)
		if err != nil {
			return nil, fmt.Errorf("durable subscriber %d: %w", i, err)
		}
		cs = append(cs, c)
	}
	ps, err := open(len(topics), func(i int) (producer, error) { return s.Producer([]destination{{topics[i], true}}, window, l.size) })
	if err != nil {
		return nil, err
	}
	defer closeAll(ps)
	m := beginMeasurement(s, work, l)
	n, err := transfer(ps, cs, l, &m.lat, func(sent total) total { return sent.times(subscribers) })
	return m.end(n*int64(subscribers), n, err)
}

func manyQueues(s system, l load) ([]result, error) {
	queues := queueNames("many", l.queues)
	err := parallel(8, func(i int) error {
		var part []string
		for k := i; k < len(queues); k += 8 {
			part = append(part, queues[k])
		}
		return prepare(s, part, l.size)
	})
	if err != nil {
		return nil, err
	}
	return runEndToEnd(s, "f", l, 16, 16, queues, 20)
}

func queueNames(work string, n int) []string {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("%s.%d", work, i))
	}
	return names
}

// prepare creates the queues by sending one message to each in turn, so that queue creation is not
// measured.
func prepare(s system, queues []string, size int) error {
	var to []destination
	for _, name := range queues {
		to = append(to, queue(name))
	}
	if len(to) == 0 {
		return nil
	}
	p, err := s.Producer(to, 1, size)
	if err != nil {
		return err
	}
	defer p.Close()
	q := newQuota(2*time.Minute, len(queues))
	q.unstamped = true
	if err := p.Send(q, nil); err != nil {
		return fmt.Errorf("create the queues: %w", err)
	}
	return nil
}

// produce connects the producers and sends until the quota is used up.
func produce(s system, producers, window, size int, q *quota, lat *latencies, to func(i int) []destination) error {
	ps, err := open(producers, func(i int) (producer, error) { return s.Producer(to(i), window, size) })
	if err != nil {
		return err
	}
	defer closeAll(ps)
	return sendAll(ps, q, lat)
}

// open connects n clients concurrently. If one fails, open closes the others.
func open[C interface{ Close() }](n int, connect func(i int) (C, error)) ([]C, error) {
	all, connected := make([]C, n), make([]bool, n)
	err := parallel(n, func(i int) (err error) {
		all[i], err = connect(i)
		connected[i] = err == nil
		return err
	})
	if err == nil {
		return all, nil
	}
	for i, c := range all {
		if connected[i] {
			c.Close()
		}
	}
	return nil, fmt.Errorf("connect: %w", err)
}

func closeAll[C interface{ Close() }](all []C) {
	for _, c := range all {
		c.Close()
	}
}

func sendAll(ps []producer, q *quota, lat *latencies) error {
	return parallel(len(ps), func(i int) error {
		if err := ps[i].Send(q, lat); err != nil {
			return fmt.Errorf("producer %d: %w", i, err)
		}
		return nil
	})
}

// startReceiving runs the consumers until the tally is complete. The channel then yields their first
// error.
func startReceiving(cs []consumer, t *tally, lat *latencies) <-chan error {
	received := make(chan error, 1)
	go func() {
		received <- parallel(len(cs), func(i int) error {
			if err := cs[i].Receive(t, lat); err != nil {
				t.end()
				return fmt.Errorf("consumer %d: %w", i, err)
			}
			return nil
		})
	}()
	return received
}

func parallel(n int, f func(i int) error) error {
	errs := make(chan error, n)
	for i := range n {
		go func() { errs <- f(i) }()
	}
	var first error
	for range n {
		if err := <-errs; err != nil && first == nil {
			first = err
		}
	}
	return first
}
