//go:build linux

package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// maxGrowth is the factor by which processor time and memory may grow when the input is ten times
// as large.
const maxGrowth = 15

// memoryResolution is the resolution of the memory figures: the Go heap grows in steps of this
// size.
const memoryResolution = 4 << 20

// A job returns the load for an input size, and the number of requests to make.
type job func(size int) (load, int)

// requests returns a job whose input size is the number of requests.
func requests(l load) job { return func(size int) (load, int) { return l, size } }

// large returns a job that makes count requests. Its input size is the size of each request.
func large(count int, l func(size int) load) job {
	return func(size int) (load, int) { return l(size), count }
}

func jolokia(count int, body func(size int) string) job {
	return large(count, func(size int) load { return post("/api/jolokia", func() string { return body(size) }) })
}

// TestGrowth compares the processor time and memory of two nodes, one of which receives ten times
// as much input. The time includes the cost of disconnecting the clients.
func TestGrowth(t *testing.T) {
	for _, c := range []struct {
		name string
		size int
		job  job
	}{
		{"consumers of one queue", 4000, requests(openWireCommands(never, openWireConsumer))},
		{"exclusive consumers of one queue", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "activemq.exclusive:true"))},
		{"consumers of one queue with different selectors", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "selector:a=#"))},
		{"wildcard consumers of one queue", 2000,
			requests(after(1, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.1"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>")))},
		{"wildcard consumers of one queue with different selectors", 2000,
			requests(after(1, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.1"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>", "selector:a=#")))},
		{"subscriptions to one topic", 4000, requests(stompFrames(never, "SUBSCRIBE", "id:#", "destination:/topic/t"))},
		{"subscriptions to different topics", 4000, requests(mqttSubscriptions(never, 0, false, "t/#"))},
		{"wildcard subscriptions, each with a topic", 4000, requests(both(mqttTopics("t/#/a"), mqttSubscriptions(never, 0, false, "t/#/+")))},
		{"durable subscriptions", 2000, requests(mqttSubscriptions(never, 1, true, "t/#"))},
		{"durable subscriptions with QoS 2", 2000, requests(mqttSubscriptions(never, 2, true, "t/#"))},
		{"producers", 4000, requests(amqpSenders(1000, never))},
		{"queues", 9000, requests(stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#"))},
		{"temporary queues", 9000, requests(openWireCommands(10_000, temporaryQueue))},
		{"topics", 9000, requests(mqttTopics("t/#"))},
		{"topics with a wildcard subscriber", 9000,
			requests(after(1, stompFrames(never, "SUBSCRIBE", "id:1", "destination:/topic/t.>", "selector:false"), mqttTopics("t/#")))},
		{"properties, MQTT", 1000, large(200, func(size int) load { return mqttPacket(func() []byte { return publication("t", size) }) })},
		{"properties, STOMP", 99, large(2000, func(size int) load {
			return stompFrames(never, "SEND", "destination:/topic/t", list(size, "h#:v", "\n"))
		})},
		{"properties, AMQP", 1000, large(200, amqpProperties)},
		{"Jolokia: requests in a bulk request", 100, jolokia(50, func(size int) string { return "[" + list(size, `{"type":"version"}`, ",") + "]" })},
		{"Jolokia: bytes of a path", 10_000, jolokia(200, func(size int) string {
			return `{"type":"read","mbean":"java.lang:type=Memory","path":"` + strings.Repeat("a", size) + `"}`
		})},
		{"Jolokia: keys of a name", 3000, jolokia(50, func(size int) string { return `{"type":"search","mbean":"a:` + list(size, "k#=1", ",") + `"}` })},
	} {
		t.Run(c.name, func(t *testing.T) {
			var took [2]time.Duration
			var memory [2]int
			for i, size := range []int{c.size, 10 * c.size} {
				if !t.Run(fmt.Sprint(size), func(t *testing.T) { took[i], memory[i] = measure(t, c.job, size) }) || took[i] == 0 {
					t.SkipNow()
				}
			}
			timeRatio, memoryRatio := float64(took[1])/float64(took[0]), float64(memory[1])/float64(max(memory[0], memoryResolution))
			t.Logf("| %s | %d | %d ms, %d ms | %.1f | %d MB, %d MB | %.1f |", c.name, c.size,
				took[0].Milliseconds(), took[1].Milliseconds(), timeRatio, memory[0]>>20, memory[1]>>20, memoryRatio)
			if timeRatio > maxGrowth || memoryRatio > maxGrowth {
				t.Errorf("want at most %d times the processor time and the memory", maxGrowth)
			}
		})
	}
}

// measure returns the processor time that a node spends on a job, and the increase of the node's
// peak memory.
func measure(t *testing.T, j job, size int) (time.Duration, int) {
	n := start(t)
	l, count := j(size)
	request := l(n)
	began, memory := n.awaitIdle(), n.peakMemory()
	for i := range count {
		check(t, request(i))
	}
	n.disconnect()
	return n.awaitIdle() - began, n.peakMemory() - memory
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
