package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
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
}

// A server manages the processes of a system.
type server interface {
	Start(dir string) error
	Stop()
	Pids() []int
}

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

// A quota limits the messages that a group of producers sends. It has a deadline, an optional
// message limit and an optional rate.
type quota struct {
	until    time.Time
	limit    int64 // maximum number of messages; 0 means no limit
	interval time.Duration
	next     atomic.Int64 // time of the next send in Unix nanoseconds; used if interval is set
	sent     atomic.Int64
}

// newQuota returns a quota that lasts for d. If n is not 0, it also ends after n messages.
func newQuota(d time.Duration, n int) *quota {
	return &quota{until: time.Now().Add(d), limit: int64(n)}
}

// paced limits the quota to n messages per second.
func (q *quota) paced(n int) *quota {
	q.interval = time.Second / time.Duration(n)
	q.next.Store(time.Now().UnixNano())
	return q
}

// take waits until the rate allows another message, and reports whether the quota permits sending
// it.
func (q *quota) take() bool {
	if q.interval > 0 {
		at := time.Unix(0, q.next.Add(int64(q.interval)))
		if at.After(q.until) {
			return false
		}
		<-time.After(time.Until(at))
	}
	if n := q.sent.Add(1); (q.limit > 0 && n > q.limit) || !time.Now().Before(q.until) {
		q.sent.Add(-1)
		return false
	}
	return true
}

// A tally counts the messages that a group of consumers receives, and signals the consumers to
// stop.
type tally struct {
	reject bool          // reject every message instead of acknowledging it
	delay  time.Duration // simulated processing time per message

	received atomic.Int64
	goal     atomic.Int64
	once     sync.Once
	done     chan struct{}
}

func newTally() *tally {
	t := &tally{done: make(chan struct{})}
	t.goal.Store(1 << 62)
	return t
}

// add counts one message.
func (t *tally) add() {
	if t.received.Add(1) >= t.goal.Load() {
		t.end()
	}
}

// expect sets the number of messages at which the tally is complete.
func (t *tally) expect(n int64) {
	t.goal.Store(n)
	if t.received.Load() >= n {
		t.end()
	}
}

func (t *tally) end() { t.once.Do(func() { close(t.done) }) }

func (t *tally) finished() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// systems lists the brokers that the -systems flag accepts.
var systems = []struct {
	name string
	make func() system
}{
	{"quorate", func() system { return &quorate{} }},
	{"other", func() system { return &quorate{otherBuild: true} }},
	{"spread", func() system { return &quorate{spread: true} }},
	{"tls", func() system { return &quorate{tls: true} }},
	{"stomp", func() system { return &quorateClient{} }},
	{"openwire", func() system { return &quorateClient{openWire: true} }},
	{"nats", func() system { return newNats(true) }},
	{"nats-default", func() system { return newNats(false) }},
	{"rabbitmq", func() system { return &rabbit{} }},
	{"activemq", func() system { return &activemq{} }},
	{"activemq-openwire", func() system { return &activemqOpenWire{} }},
	{"mqtt", func() system { return newQuorateMQTT() }},
	{"mosquitto", func() system { return &mosquitto{} }},
	{"amqp", quorateAMQP},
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
