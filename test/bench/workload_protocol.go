package main

import (
	"errors"
	"fmt"
)

// protocolWorkloads send, drain and receive persistent messages over one protocol, in each size.
var protocolWorkloads = []workload{
	protocolWorkload("stomp", false, func(b broker) system { return b }),
	protocolWorkload("openwire", false, func(b broker) system { return &goClients{b, openWire} }),
	protocolWorkload("amqp", false, withAMQP),
	protocolWorkload("mqtt", true, withMQTT),
}

// protocolLanes is the number of destinations of a protocol workload.
const protocolLanes = 4

// protocolWorkload returns a workload that uses the given clients. With topics, durable subscriptions
// take the place of queues.
func protocolWorkload(name string, topics bool, clients func(broker) system) workload {
	return workload{name, "sending, draining and receiving", func(s system, l load) (all []result, failed error) {
		b, ok := s.(broker)
		if !ok {
			return nil, unsupportedError("only Quorate and ActiveMQ run this workload")
		}
		for _, l.size = range l.sizes {
			t := protocolTrial{s: clients(b), name: name, topics: topics, load: l}
			rs, err := t.run()
			for _, action := range protocolActions[len(rs):] {
				rs = append(rs, absentResult(s, t.work(action), err))
			}
			for i := range rs {
				rs[i].system = s.Name() // the workload already names the protocol
			}
			all, failed = append(all, rs...), errors.Join(failed, err)
		}
		return all, failed
	}}
}

// protocolActions lists the results of a protocolTrial in order.
var protocolActions = []string{"send", "drain", "receive"}

// A protocolTrial measures one protocol with one message size. Each of its destinations has one
// pipelining producer and one consumer.
type protocolTrial struct {
	s      system
	name   string
	topics bool
	load   load
}

func (t protocolTrial) work(action string) string {
	return fmt.Sprintf("%s, %d bytes, %s", t.name, t.load.size, action)
}

// run returns one result for each of protocolActions, up to the first failure.
func (t protocolTrial) run() ([]result, error) {
	err := t.withClients("warm", func(ps []producer, cs []consumer) error {
		l := t.load
		l.time = l.warmUp
		_, err := transfer(ps, cs, l, nil, unchanged)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.work("warm-up"), err)
	}
	all, err := t.sendAndDrain()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.work("send and drain"), err)
	}
	err = t.withClients("live", func(ps []producer, cs []consumer) error {
		m := beginMeasurement(t.s, t.work("receive"), t.load)
		n, err := transfer(ps, cs, t.load, &m.lat, unchanged)
		rs, err := m.end(n, n, err)
		all = append(all, rs...)
		return err
	})
	if err != nil {
		return all, fmt.Errorf("%s: %w", t.work("receive"), err)
	}
	return all, nil
}

func unchanged(sent total) total { return sent }

// sendAndDrain measures the producers without consumers, and then the consumers on that backlog. The
// drain verifies both measurements.
func (t protocolTrial) sendAndDrain() (all []result, err error) {
	var sent total
	err = t.withClients("backlog", func(ps []producer, cs []consumer) error {
		// The consumers have created the destinations, and now disconnect.
		if err := receiveBacklog(cs, total{}, t.load); err != nil {
			return err
		}
		closeAll(cs)
		m := beginMeasurement(t.s, t.work("send"), t.load)
		q := newQuota(t.load.time, 0)
		err := sendAll(ps, q, &m.lat)
		sent = q.total()
		all, err = m.end(sent.count, sent.count, err)
		return err
	})
	if err != nil {
		return nil, err
	}
	m := beginMeasurement(t.s, t.work("drain"), t.load)
	cs, err := t.consumers("backlog")
	if err == nil {
		defer closeAll(cs)
		err = receiveBacklog(cs, sent, t.load)
	}
	rs, err := m.end(sent.count, sent.count, err)
	return append(all, rs...), err
}

// receiveBacklog runs the consumers until they have the sent messages, and verifies those.
func receiveBacklog(cs []consumer, sent total, l load) error {
	t := newTally()
	return t.await(sent, l.limit, startReceiving(cs, t, nil))
}

// withClients calls f with the producers and consumers of a phase. Each phase has its own destinations.
func (t protocolTrial) withClients(phase string, f func([]producer, []consumer) error) error {
	cs, err := t.consumers(phase)
	if err != nil {
		return err
	}
	defer closeAll(cs)
	ps, err := open(protocolLanes, func(i int) (producer, error) {
		return t.s.Producer([]destination{t.destination(phase, i)}, window(t.load.size), t.load.size)
	})
	if err != nil {
		return err
	}
	defer closeAll(ps)
	return f(ps, cs)
}

func (t protocolTrial) consumers(phase string) ([]consumer, error) {
	return open(protocolLanes, func(i int) (consumer, error) {
		from := t.destination(phase, i)
		return attach(t.s, from, from.name, 2*window(t.load.size))
	})
}

func (t protocolTrial) destination(phase string, i int) destination {
	return destination{fmt.Sprintf("%s-%d-%s-%d", t.name, t.load.size, phase, i), t.topics}
}
