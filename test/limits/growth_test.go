//go:build linux

package limits

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// maxGrowth is the factor by which the processor time of an operation may grow at ten times the size.
const maxGrowth = 2

// maxMemoryGrowth is that factor for the memory that the node takes in addition to its memory after the start.
const maxMemoryGrowth = 15

// memoryResolution is the resolution of the memory figures: the Go heap grows in steps of this size.
const memoryResolution = 8 << 20

// A growthCase measures one operation at a usual size, and at ten times that size.
type growthCase struct {
	name     string
	size     int
	scenario scenario
}

// A scenario fills a new node up to a size, and returns the work to measure.
type scenario func(n *node, size int) work

// A work returns the number of its operations.
type work func() int

// repeat returns a work that has count operations.
func repeat(count int, operation func(i int)) work {
	return func() int {
		for i := range count {
			operation(i)
		}
		return count
	}
}

// requests returns a scenario whose size is the number of requests. Its work includes disconnecting the clients.
func requests(l load) scenario {
	return func(n *node, size int) work {
		request := l(n)
		return func() int {
			defer n.disconnect()
			return repeat(size, func(i int) { check(n.t, request(i)) })()
		}
	}
}

// large returns a scenario whose size is that of each of count requests. An operation is one unit of that size.
func large(count int, l func(size int) load) scenario {
	return func(n *node, size int) work {
		w := requests(l(size))(n, count)
		return func() int { return size * w() }
	}
}

func jolokia(count int, body func(size int) string) scenario {
	return large(count, func(size int) load { return post("/api/jolokia", func() string { return body(size) }) })
}

// creations are the cases in which clients create objects and then disconnect.
var creations = []growthCase{
	{"create/consumers of one queue", 4000, requests(openWireCommands(never, openWireConsumer))},
	{"create/exclusive consumers of one queue", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "activemq.exclusive:true"))},
	{"create/consumers of one queue with different selectors", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "selector:a=#"))},
	{"create/wildcard consumers of one queue", 2000,
		requests(after(1, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.1"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>")))},
	{"create/wildcard consumers of one queue with different selectors", 2000,
		requests(after(1, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.1"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>", "selector:a=#")))},
	{"create/subscriptions to one topic", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/topic/t"))},
	{"create/subscriptions to different topics", 4000, requests(mqttSubscriptions(never, 0, false, "t/#"))},
	{"create/wildcard subscriptions, each with a topic", 4000, requests(both(mqttTopics("t/#/a"), mqttSubscriptions(never, 0, false, "t/#/+")))},
	{"create/durable subscriptions", 2000, requests(mqttSubscriptions(never, 1, true, "t/#"))},
	{"create/durable subscriptions with QoS 2", 2000, requests(mqttSubscriptions(never, 2, true, "t/#"))},
	{"create/producers", 4000, requests(amqpSenders(1000, never))},
	{"create/queues", 9000, requests(stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#"))},
	{"create/temporary queues", 9000, requests(openWireCommands(10_000, temporaryQueue))},
	{"create/topics", 9000, requests(mqttTopics("t/#"))},
	{"create/topics with a wildcard subscriber", 9000,
		requests(after(1, stompFrames(never, "SUBSCRIBE", "id:1", "destination:/topic/t.>", "selector:false"), mqttTopics("t/#")))},
}

// largeInputs are the cases in which a request grows.
var largeInputs = []growthCase{
	{"input/properties, MQTT", 1000, large(200, func(size int) load { return mqttPacket(func() []byte { return publication("t", size) }) })},
	{"input/properties, STOMP", 99, large(2000, func(size int) load {
		return stompFrames(never, "SEND", "destination:/topic/t", list(size, "h#:v", "\n"))
	})},
	{"input/properties, AMQP", 1000, large(200, amqpProperties)},
	{"input/Jolokia: requests in a bulk request", 100, jolokia(50, func(size int) string { return "[" + list(size, `{"type":"version"}`, ",") + "]" })},
	{"input/Jolokia: bytes of a path", 10_000, jolokia(200, func(size int) string {
		return `{"type":"read","mbean":"java.lang:type=Memory","path":"` + strings.Repeat("a", size) + `"}`
	})},
	{"input/Jolokia: keys of a name", 3000, jolokia(50, func(size int) string { return `{"type":"search","mbean":"a:` + list(size, "k#=1", ",") + `"}` })},
}

// TestGrowth runs each case on two new nodes, and prints a table. The flag -run selects cases.
func TestGrowth(t *testing.T) {
	heading := sync.OnceFunc(func() {
		fmt.Println("| Case | Size | µs per operation | At ten times the size | Ratio | Peak MiB | Exception |\n|" + strings.Repeat(" --- |", 7))
	})
	for _, c := range growthCases {
		t.Run(c.name, func(t *testing.T) {
			var at [2]cost
			for i, size := range []int{c.size, 10 * c.size} {
				if !t.Run(fmt.Sprint(size), func(t *testing.T) { at[i] = measure(t, c.scenario, size) }) || at[i].micros == 0 {
					t.SkipNow()
				}
			}
			ratio, exception := at[1].micros/at[0].micros, growthExceptions[c.name]
			heading()
			fmt.Printf("| %s | %d | %.3g | %.3g | %.1f | %d, %d | %s |\n", strings.ReplaceAll(c.name, "/", ": "), c.size,
				at[0].micros, at[1].micros, ratio, at[0].peak>>20, at[1].peak>>20, exception)
			if ratio > maxGrowth && exception == "" {
				t.Errorf("an operation takes %.1f times the processor time, want at most %d times", ratio, maxGrowth)
			}
			if at[1].growth > maxMemoryGrowth*max(at[0].growth, memoryResolution) {
				t.Errorf("the memory grows by %d and by %d MiB, want at most %d times as much", at[0].growth>>20, at[1].growth>>20, maxMemoryGrowth)
			}
		})
	}
}

// A cost is the result of a scenario at one size.
type cost struct {
	micros       float64 // the node's processor time for each operation
	peak, growth int     // the node's highest resident memory in bytes, and its increase since the start
}

// measure runs a scenario. The time counts until the node is idle again.
func measure(t *testing.T, s scenario, size int) cost {
	n := start(t)
	memory := n.peakMemory()
	w := s(n, size)
	began := n.awaitIdle()
	operations := w()
	took, peak := n.awaitIdle()-began, n.peakMemory()
	return cost{float64(took) / float64(time.Microsecond) / float64(operations), peak, peak - memory}
}

func amqpProperties(size int) load {
	return func(n *node) step {
		sender, err := n.amqpSession(n.amqp()).NewSender(n.t.Context(), "topic://t", nil)
		check(n.t, err)
		m := &amqp.Message{ApplicationProperties: map[string]any{}}
		for i := range size {
			m.ApplicationProperties[fmt.Sprint("p", i)] = "v"
		}
		return func(int) error { return sender.Send(n.t.Context(), m, nil) }
	}
}
