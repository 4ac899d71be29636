package main

import (
	"errors"
	"fmt"
	"time"
)

const requesters = 8

// requestReply measures requesters that each send a request and wait for the reply of their
// responder. Both messages are persistent. The rate counts round trips.
func requestReply(s system, l load) ([]result, error) {
	// Queue 2*i has the requests of requester i, and queue 2*i+1 has the replies.
	queues := queueNames("j", 2*requesters)
	cs, err := open(len(queues), func(i int) (consumer, error) { return s.Consumer(queues[i:i+1], 100) })
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	ps, err := open(len(queues), func(i int) (producer, error) { return s.Producer([]destination{queue(queues[i])}, 1, l.size) })
	if err != nil {
		return nil, err
	}
	defer closeAll(ps)
	m := beginMeasurement(s, "j", l)
	q := newQuota(l.time, 0)
	err = parallel(requesters, func(i int) error {
		requests := startRelay(ps[2*i], cs[2*i], make(chan stamp, 1))
		replies := startRelay(ps[2*i+1], cs[2*i+1], requests.out)
		return converse(requests, replies, q, &m.lat, l.limit)
	})
	return m.end(q.sent.Load(), 2*q.sent.Load(), err)
}

// A relay passes stamps through a queue. Its producer sends one message for each stamp from in, and
// its consumer writes the stamp of each message to out.
type relay struct {
	in, out        chan stamp
	producer       producer
	quota          *quota
	tally          *tally
	sent, received <-chan error
}

func startRelay(p producer, c consumer, in chan stamp) *relay {
	sent := make(chan error, 1)
	r := &relay{in: in, out: make(chan stamp, 1), producer: p, quota: &quota{turns: in}, tally: newTally(), sent: sent}
	r.tally.forward = r.out
	r.received = startReceiving([]consumer{c}, r.tally, nil)
	go func() { sent <- p.Send(r.quota, nil) }()
	return r
}

// stop ends the relay and verifies its messages. Nothing may write to r.in any more. If abort is
// true, stop does not wait for confirmations.
func (r *relay) stop(abort bool) error {
	close(r.in)
	if abort {
		r.producer.Close()
	}
	r.tally.end()
	if err := errors.Join(<-r.sent, <-r.received); err != nil {
		return err
	}
	return r.tally.verify(r.quota.total())
}

// converse sends one request at a time until the quota is used up, and then stops the relays. A reply
// repeats the stamp of its request.
func converse(requests, replies *relay, q *quota, lat *latencies, patience time.Duration) error {
	var ds []time.Duration
	var err error
	for err == nil {
		now, ok := q.take()
		if !ok {
			break
		}
		request := stamp(now.UnixNano())
		requests.in <- request
		select {
		case reply := <-replies.out:
			if reply != request {
				err = fmt.Errorf("%w: a reply belongs to another request", errMismatch)
			}
			ds = append(ds, time.Since(now))
		case <-time.After(patience):
			err = fmt.Errorf("%w: no reply for %v", errMismatch, patience)
		}
	}
	lat.add(ds)
	return errors.Join(err, requests.stop(err != nil), replies.stop(err != nil))
}
