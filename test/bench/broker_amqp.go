package main

import "github.com/quorate/quorate/client"

// overAMQP is a broker that is measured with AMQP 1.0 clients.
type overAMQP struct {
	server
	name    func() string
	brokers func() []string // returns the listen addresses; valid after Start
	address func(queue string) string
	declare func(queue string) error // nil if the broker creates queues on first use
}

func (o *overAMQP) Name() string { return o.name() + ", AMQP" }

func withAMQP(b broker) system {
	return &overAMQP{server: b, name: b.Name, brokers: func() []string { return b.addresses(amqp10) }, address: func(queue string) string { return "queue://" + queue }}
}

// rabbitAMQP returns RabbitMQ with AMQP 1.0 clients. It declares quorum queues in advance because
// an AMQP 1.0 address cannot specify the queue type.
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

const errOnlyQueues = unsupportedError("the benchmark's AMQP client has no topics")

func (o *overAMQP) Transactional() (*client.Client, error) {
	return nil, unsupportedError("the benchmark's AMQP client has no transactions")
}

func (o *overAMQP) Subscriber(string, string, int) (consumer, error) { return nil, errOnlyQueues }

// addresses declares the queues if necessary and returns their AMQP addresses.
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
