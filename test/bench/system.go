package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/client"
)

// A system is a broker under test. A replicated broker is a cluster of three nodes. Queues and
// topics have plain names such as "a.0". The queues of the many-queues workload are named "many.0",
// "many.1" and so on.
type system interface {
	server
	Name() string
	// Producer returns a pipelined producer that sends to the destinations round-robin.
	Producer(to []destination, window, size int) (producer, error)
	// Consumer returns a consumer that receives from the queues and acknowledges each message.
	Consumer(queues []string, prefetch int) (consumer, error)
	// Subscriber returns a durable subscriber of the topic. The subscription exists when the call
	// returns.
	Subscriber(topic, name string, prefetch int) (consumer, error)
	// Transactional returns a client that can acknowledge and send in one atomic transaction.
	Transactional() (*client.Client, error)
}

// A server manages the processes of a system.
type server interface {
	Start(dir string) error
	Stop()
	Pids() []int
}

// A protocol is the scheme of a connector's URI.
type protocol string

const (
	stomp    protocol = "stomp"
	openWire protocol = "tcp"
	amqp10   protocol = "amqp"
	mqtt311  protocol = "mqtt"
)

// A broker is a system with a connector for every protocol: Quorate or ActiveMQ. Its own producers
// and consumers use STOMP.
type broker interface {
	system
	// addresses returns the addresses that a new connection tries, in order. It is valid after Start.
	addresses(p protocol) []string
}

// An unsupportedError reports that a broker, or the benchmark's client for it, lacks a feature that a
// workload needs. Its text appears in the table instead of a rate.
type unsupportedError string

func (e unsupportedError) Error() string { return string(e) }

// A destination is a queue or a topic.
type destination struct {
	name  string
	topic bool
}

func queue(name string) destination { return destination{name: name} }

// A producer sends persistent messages.
type producer interface {
	// Send sends until the quota is used up, with at most window messages unconfirmed. It returns
	// when all messages are confirmed.
	Send(q *quota, lat *latencies) error
	Close()
}

// A consumer receives and acknowledges until the tally is complete, and
// returns when the broker has its acknowledgements.
type consumer interface {
	Receive(t *tally, lat *latencies) error
	Close()
}

// systems lists the brokers that the -systems flag accepts.
var systems = []struct {
	name string
	make func() system
}{
	{"quorate", func() system { return &quorate{} }},
	{"other", func() system { return &quorate{otherBuild: true} }},
	{"slave", func() system { return &quorate{route: throughSlave} }},
	{"other-slave", func() system { return &quorate{route: throughSlave, otherBuild: true} }},
	{"tls", func() system { return &quorate{tls: true} }},
	{"other-tls", func() system { return &quorate{tls: true, otherBuild: true} }},
	{"spread", func() system { return &quorate{route: toAllNodes} }},
	{"rtt0", func() system { return &distant{} }},
	{"rtt2", func() system { return &distant{roundTrip: 2 * time.Millisecond} }},
	{"rtt30", func() system { return &distant{roundTrip: 30 * time.Millisecond} }},
	{"stomp", func() system { return &goClients{&quorate{}, stomp} }},
	{"openwire", func() system { return &goClients{&quorate{}, openWire} }},
	{"nats", func() system { return newNats(true) }},
	{"nats-default", func() system { return newNats(false) }},
	{"kafka", func() system { return &kafka{&sharedKafka, true} }},
	{"kafka-default", func() system { return &kafka{&sharedKafka, false} }},
	{boundID, func() system { return &bound{} }},
	{"rabbitmq", func() system { return &rabbit{} }},
	{"activemq", func() system { return &activemq{} }},
	{"activemq-openwire", func() system { return &goClients{&activemq{}, openWire} }},
	{"mqtt", func() system { return withMQTT(&quorate{}) }},
	{"mosquitto", func() system { return mosquittoMQTT() }},
	{"amqp", func() system { return withAMQP(&quorate{}) }},
	{"other-amqp", func() system { return withAMQP(&quorate{otherBuild: true}) }},
	{"rabbitmq-amqp", rabbitAMQP},
	{"artemis-amqp", artemisAMQP},
}

func newSystem(name string) (system, error) {
	var names []string
	for _, s := range systems {
		if s.name == name {
			return s.make(), nil
		}
		names = append(names, s.name)
	}
	return nil, fmt.Errorf("broker %q is not one of %s", name, strings.Join(names, ", "))
}
