package limits

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/limits"
	mqtt "github.com/quorate/quorate/mqtt/wire"
)

// TestRefusal repeats a request until the node refuses it.
func TestRefusal(t *testing.T) {
	longName := strings.Repeat("x", 9000)
	for _, c := range []struct {
		name    string
		most    int // requests that may succeed
		refusal string
		load    load
	}{
		{"consumers of a connection, OpenWire", limits.ConnectionConsumers, "ResourceAllocation|ConsumersAllowed", openWireCommands(never, openWireConsumer)},
		{"consumers of a connection, MQTT", limits.ConnectionConsumers, "0x97", mqttSubscriptions(never, 0, false, "t/#")},
		{"consumers of the broker, STOMP", limits.Consumers, "maxConsumers", stompFrames(10_000, "SUBSCRIBE", "id:#", "destination:/queue/q")},
		{"consumers of the broker, MQTT", limits.Consumers, "0x97", mqttSubscriptions(10_000, 0, false, "t/#")},
		{"consumers with long selectors", limits.Consumers / 30, "maxConsumers", stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "selector:"+strings.Repeat("a=1 OR ", 1200)+"b=#")},
		{"durable subscriptions", limits.Durables, "0x97", mqttSubscriptions(10_000, 1, true, "t/#")},
		{"wildcard matches", limits.WildcardMatches / 1000, "maxWildcardMatches",
			after(1000, stompFrames(never, "SEND", "destination:/queue/q.#"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>", "selector:false"))},
		{"producers of a connection", limits.ConnectionProducers, "ProducersAllowed", openWireCommands(never, openWireProducer)},
		{"producers of the broker", limits.Producers, "maxProducers", openWireCommands(10_000, openWireProducer)},
		{"temporary destinations of a connection", 10_000, "temporary destinations", openWireCommands(never, temporaryQueue)},
		{"destinations", limits.Destinations, "maxDestinations", openWireCommands(10_000, temporaryQueue)},
		{"destinations with long names", limits.Destinations / 17, "maxDestinations", stompFrames(never, "SEND", "destination:/queue/#"+longName)},
		{"OpenWire sessions", limits.OpenWireSessions, "sessions", openWireCommands(never, openWireSession)},
		{"AMQP sessions", 1000, "resource-limit-exceeded", amqpSenders(1, never)},
		{"AMQP links of a session", 10_000, "resource-limit-exceeded", amqpSenders(never, never)},
		{"AMQP links of a connection", limits.ConnectionProducers, "ProducersAllowed", amqpSenders(1000, never)},
		{"AMQP links of the broker", limits.Producers, "maxProducers", amqpSenders(1000, 10_000)},
		{"STOMP transactions", 1000, "transactions", stompFrames(never, "BEGIN", "transaction:#")},
		{"STOMP headers", 0, "(?i)headers", stompFrames(never, "SEND", "destination:/queue/q", list(1001, "h#:v", "\n"))},
		{"STOMP frame size", 0, "(?i)length|too big", stompFrames(never, "SEND", "destination:/queue/q", "content-length:2000000000")},
		{"nesting of a selector", 0, "(?i)selector", stompFrames(never, "SUBSCRIBE", "id:1", "destination:/queue/q", "selector:"+strings.Repeat("(", 5000))},
		{"MQTT filters, 30 MB", 0, "0x95", mqttPacket(func() []byte {
			return (&mqtt.Unsubscribe{ID: 1, Filters: slices.Repeat([]string{"a"}, 10_000_000)}).Append(nil, mqtt.V5)
		})},
		{"MQTT properties, 30 MB", 0, "0x95", mqttPacket(func() []byte { return publication("t", 2_200_000) })},
		{"name of a destination", 0, "0x90", mqttTopics(strings.Repeat("x", 60_000))},
		{"JSON elements, 30 MB", 0, "status 4", post("/api/v1/queues/q/remove", func() string { return `{"places":[` + strings.Repeat(`"",`, 10_000_000) + `""]}` })},
		{"Jolokia bulk request, 1 MB", 0, "1,?000", post("/api/jolokia", func() string { return "[" + strings.Repeat("{}, ", 250_000) + "{}]" })},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := start(t)
			request := c.load(n)
			for i := 0; i <= c.most; i++ {
				began := time.Now()
				if err := request(i); err != nil {
					n.checkRefusal(c.name, i, time.Since(began), err, c.refusal)
					return
				}
			}
			t.Errorf("%d requests were accepted", c.most+1)
		})
	}
}

func (n *node) checkRefusal(name string, accepted int, took time.Duration, err error, pattern string) {
	t, peak := n.t, n.peakMemory()
	t.Logf("| %s | %d | %d ms | %d MB |", name, accepted, took.Milliseconds(), peak>>20)
	if !regexp.MustCompile(pattern).MatchString(err.Error()) {
		t.Errorf("the error does not match %q: %.300v", pattern, err)
	}
	if took > time.Second || peak > memoryCap {
		t.Errorf("want a refusal within a second, and at most %d MB", memoryCap>>20)
	}
	if _, err := n.request("/leaderz", ""); err != nil {
		t.Errorf("after the refusal: %v", err)
	}
}

// TestAllLimitsTogether fills one limit after the other on the same node.
func TestAllLimitsTogether(t *testing.T) {
	n := start(t)
	for _, c := range []struct {
		name string
		load load
	}{
		{"queues", func(n *node) step {
			send := stompFrames(never, "SEND", "destination:/queue/q.#")(n)
			return func(i int) error {
				if i == limits.Destinations/2 {
					return errors.New("the durable subscriptions need the other half")
				}
				return send(i)
			}
		}},
		{"wildcard matches", stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>", "selector:false")},
		{"durable subscriptions", mqttSubscriptions(10_000, 2, true, "t/#")},
		{"producers", amqpSenders(1000, 10_000)},
	} {
		request, accepted := c.load(n), 0
		for request(accepted) == nil {
			accepted++
		}
		t.Logf("| %s | %d | %d MB |", c.name, accepted, n.peakMemory()>>20)
	}
	if n.peakMemory() > memoryCap {
		t.Errorf("want at most %d MB", memoryCap>>20)
	}
}

// TestFlood repeats requests that the node does not end the connection for. Memory and log must stay small.
func TestFlood(t *testing.T) {
	for _, c := range []struct {
		name     string
		requests int
		refused  bool
		load     load
	}{
		{"new topic names", 300_000, false, mqttTopics("reply/#")},
		{"new topic names with a wildcard subscriber", 300_000, false,
			after(1, stompFrames(never, "SUBSCRIBE", "id:1", "destination:/topic/reply.>", "selector:false"), mqttTopics("reply/#"))},
		{"refused names of 60 KB", 7000, true, mqttTopics("#" + strings.Repeat("x", 60_000))},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := start(t)
			request := c.load(n)
			for i := range c.requests {
				if err := request(i); (err != nil) != c.refused {
					t.Fatalf("request %d: %v", i, err)
				}
			}
			log, err := os.Stat(n.log)
			check(t, err)
			t.Logf("| %s | %d | %d MB | %d KB of log |", c.name, c.requests, n.peakMemory()>>20, log.Size()>>10)
			if n.peakMemory() > memoryCap/2 || log.Size() > 1<<20 {
				t.Errorf("want at most %d MB of memory and 1 MB of log", memoryCap>>21)
			}
		})
	}
}
