//go:build linux

package limits

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/codec/mqtt"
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
		{"consumers with large regular expressions", limits.Consumers / 100, "maxConsumers",
			stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "selector:REGEX('"+strings.Repeat(`\\pL`, 100)+"', a#)")},
		{"durable subscriptions with long selectors", limits.Durables / 30, "maxDurableSubscriptions|maxConsumers",
			stompFrames(never, "SUBSCRIBE", "id:#", "destination:/topic/t", "activemq.subscriptionName:#", "selector:"+strings.Repeat("a+", 4000)+"b=#")},
		// The sweep of offline sessions makes room once a minute.
		{"stored MQTT sessions with long client ids", 2 * limits.BaseMemory / len(longName), "0x97", mqttSessions("#" + longName)},
		{"stored MQTT subscriptions with long filters", limits.BaseMemory * 3 / 4 / len(longName), "0x97", mqttOfflineSubscriptions(100, "#"+longName)},
		{"retained messages with long topics", limits.BaseMemory*3/4/len(longName) + 1, "0x97", mqttRetained("#" + longName)},
		{"durable subscriptions", limits.Durables, "0x97", mqttSubscriptions(10_000, 1, true, "t/#")},
		{"wildcard matches", limits.WildcardMatches / 1000, "maxWildcardMatches",
			after(1000, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#"), stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q.>", "selector:false"))},
		{"producers of a connection", limits.ConnectionProducers, "ProducersAllowed", openWireCommands(never, openWireProducer)},
		{"producers of the broker", limits.Producers, "maxProducers", openWireCommands(10_000, openWireProducer)},
		{"temporary destinations of a connection", 10_000, "temporary destinations", openWireCommands(never, temporaryQueue)},
		{"destinations", limits.Destinations, "maxDestinations", openWireCommands(10_000, temporaryQueue)},
		{"queues with a message", limits.Destinations, "broker.memory", stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#")},
		{"destinations with long names", limits.Destinations / 17, "maxDestinations", stompFrames(never, "SEND", "persistent:false", "destination:/queue/#"+longName)},
		{"OpenWire sessions", limits.BaseMemory * 3 / 4 / limits.StateBytes, "sessions", openWireCommands(never, openWireSession)},
		{"AMQP sessions", 1 << 15, "channel.max", amqpSenders(1, never)},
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
				began, ran := time.Now(), n.processorTime()
				if err := request(i); err != nil {
					n.checkRefusal(c.name, i, time.Since(began), n.processorTime()-ran, err, c.refusal)
					return
				}
			}
			t.Errorf("%d requests were accepted", c.most+1)
		})
	}
}

// checkRefusal checks that the node refused a request within one second. On a busy machine the
// refusal may take up to ten seconds, provided that the node used at most one second of processor
// time.
func (n *node) checkRefusal(name string, accepted int, took, ran time.Duration, err error, pattern string) {
	t, peak := n.t, n.peakMemory()
	t.Logf("| %s | %d | %d ms | %d ms of processor time | %d MB |", name, accepted, took.Milliseconds(), ran.Milliseconds(), peak>>20)
	if !regexp.MustCompile(pattern).MatchString(err.Error()) {
		t.Errorf("the error does not match %q: %.300v", pattern, err)
	}
	if min(took, ran) > time.Second || took > 10*time.Second {
		t.Error("want a refusal within a second")
	}
	if _, err := n.request("/leaderz", ""); err != nil {
		t.Errorf("after the refusal: %v", err)
	}
}

// TestAllLimitsTogether creates objects of all kinds in turn on one node, until the node has refused each kind.
func TestAllLimitsTogether(t *testing.T) {
	n := start(t)
	kinds := []struct {
		name     string
		round    int // requests per round
		request  step
		accepted int
		refusal  error
	}{
		{name: "queues", round: 1000, request: stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#")(n)},
		{name: "consumers with wildcards", round: 1, request: openWireCommands(never, wildcardConsumer("q.>"))(n)},
		{name: "consumers of a topic", round: 500, request: mqttSubscriptions(10_000, 0, false, "t")(n)},
		{name: "durable subscriptions", round: 500, request: mqttSubscriptions(10_000, 2, true, "t/#")(n)},
		{name: "producers", round: 1000, request: amqpSenders(1000, 10_000)(n)},
		{name: "retained messages", round: 100, request: mqttRetained("#" + strings.Repeat("x", 5000))(n)},
	}
	for open := len(kinds); open > 0; {
		for i := range kinds {
			k := &kinds[i]
			for end := k.accepted + k.round; k.refusal == nil && k.accepted < end; {
				if k.refusal = k.request(k.accepted); k.refusal == nil {
					k.accepted++
				} else {
					open--
				}
			}
		}
	}
	for _, k := range kinds {
		t.Logf("| %s | %d | %d MB |", k.name, k.accepted, n.peakMemory()>>20)
		if !regexp.MustCompile(`broker\.memory|usage\.max|0x97`).MatchString(k.refusal.Error()) {
			t.Errorf("%s: want the error of a limit, got %.300v", k.name, k.refusal)
		}
	}
}

// TestFlood repeats requests that do not make the node close the connection. The node's memory and
// log output must stay small.
func TestFlood(t *testing.T) {
	padding := list(6, "padding#:"+strings.Repeat("x", 10_000), "\n")
	for _, c := range []struct {
		name     string
		requests int
		refused  bool
		load     load
	}{
		{"new topic names", 300_000, false, mqttTopicBatches(100, "reply/#")},
		{"new topic names with a wildcard subscriber", 300_000, false,
			after(1, stompFrames(never, "SUBSCRIBE", "id:1", "destination:/topic/reply.>", "selector:false"), mqttTopicBatches(100, "reply/#"))},
		{"queues created by frames of 60 KB", 5000, false, stompFrames(never, "SEND", "persistent:false", "destination:/queue/q.#", "expires:1", padding)},
		{"consumers created by frames of 60 KB", 5000, false, stompFrames(never, "SUBSCRIBE", "id:#", "destination:/queue/q", "selector:a=#", padding)},
		{"durable subscriptions created by frames of 60 KB", 5000, false,
			stompFrames(never, "SUBSCRIBE", "id:#", "destination:/topic/t.#", "activemq.subscriptionName:#", padding)},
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
			const allowed = 256<<20 + 32<<20 // with the store's block cache; the padding alone would take 286 MB
			if n.peakMemory() > allowed || log.Size() > 1<<20 {
				t.Errorf("want at most %d MB of memory and 1 MB of log", allowed>>20)
			}
		})
	}
}
