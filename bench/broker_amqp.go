package main

import "errors"

// overAMQP is a broker to which clients speak AMQP 1.0.
type overAMQP struct {
	server
	name    func() string
	brokers func() []string // where it listens, once it is started
	address func(queue string) string
	declare func(queue string) error // nil: a queue begins when it is used
}

func (o *overAMQP) Name() string { return o.name() + ", AMQP" }

func quorateAMQP() system {
	q := &quorate{allProtocols: true}
	return &overAMQP{server: q, name: q.Name, brokers: func() []string { return q.amqp }, address: func(queue string) string { return "queue://" + queue }}
}

// rabbitAMQP declares quorum queues, which a client of AMQP 1.0 cannot ask for in its address.
func rabbitAMQP() system {
	r := &rabbit{}
	return &overAMQP{server: r, name: r.Name, brokers: func() []string { return r.amqp[:1] }, address: r.address, declare: r.declare}
}

func artemisAMQP() system {
	a := &artemis{}
	return &overAMQP{server: a, name: a.Name, brokers: func() []string { return []string{a.addr} }, address: func(queue string) string { return queue }}
}

func (o *overAMQP) Producer(to []destination, window, size int) (producer, error) {
	var names []string
	for _, d := range to {
		if d.topic {
			return nil, errOnlyQueues
		}
		names = append(names, d.name)
	}
	addresses, err := o.addresses(names)
	if err != nil {
		return nil, err
	}
	return amqpProducer(o.brokers(), addresses, window, size)
}

func (o *overAMQP) Consumer(queues []string, prefetch int) (consumer, error) {
	addresses, err := o.addresses(queues)
	if err != nil {
		return nil, err
	}
	return amqpConsumer(o.brokers(), addresses, prefetch)
}

var errOnlyQueues = errors.New("AMQP is measured with queues: workloads a, b, c, d and f")

func (o *overAMQP) Subscriber(string, string, int) (consumer, error) { return nil, errOnlyQueues }

// addresses returns those of queues that exist then.
func (o *overAMQP) addresses(queues []string) (all []string, err error) {
	for _, q := range queues {
		if o.declare != nil {
			if err := o.declare(q); err != nil {
				return nil, err
			}
		}
		all = append(all, o.address(q))
	}
	return all, nil
}
