//go:build linux

package limits

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
)

// growthCases are the rows of TestGrowth. A name has the feature, the operation and what the size counts.
var growthCases = slices.Concat(
	through("consumers/acknowledge in random order, by unacknowledged messages", 900, acknowledgeShuffled, viaSTOMP, viaSTOMP11, viaOpenWire, viaAMQP),
	through("consumers/commit one acknowledgement, by unacknowledged messages", 900, commitOne, viaSTOMP, viaOpenWire, viaAMQP),
	through("consumers/disconnect with ten messages, by consumers", 1000, leaveTogether, viaSTOMP, viaOpenWire, viaAMQP),
	through("consumers/deliver, by busy consumers", 1000, besideBusy, viaSTOMP, viaOpenWire, viaAMQP),
	through("consumers/deliver, by idle consumers", 1000, besideIdle("/queue/q", "selector", "false"), viaSTOMP, viaOpenWire, viaAMQP),
	through("consumers/deliver, by idle wildcard consumers", 500, besideIdle("/queue/q.>", "selector", "false"), viaSTOMP),
	through("consumers/deliver, by consumers of lower priority", 1000, besideIdle("/queue/q", "activemq.priority", "0"), viaSTOMP),
	through("consumers/deliver, by selectors on the queue", 100, besideIdle("/queue/q", "selector", "a = '#'"), viaSTOMP),
	through("groups/deliver a new group, by consumers", 500, newGroups, viaSTOMP),
	through("transactions/send in one transaction, by its messages", 5000, oneTransaction, viaSTOMP, viaOpenWire, viaAMQP),
	through("jobs/cancel by message id, by jobs", 5000, cancelJobs, viaSTOMP),
	through("jobs/deliver, by due jobs", 10_000, fireJobs, viaSTOMP),
	through("backlog/drain a queue, by pending messages", 15_000, drain("/queue/q"), viaSTOMP),
	through("backlog/drain a durable subscription, by pending messages", 15_000, drain("/topic/t", "activemq.subscriptionName", "s"), viaSTOMP),
	through("backlog/attach a wildcard consumer after a restart, by queues of 200 kB", 200, manyBacklogs, viaSTOMP),
	through("routing/send to a virtual topic after a new queue, by consumer queues", 1000, virtualTopics, viaSTOMP),
	[]growthCase{
		{"consumers/acknowledge in random order, by unacknowledged messages/MQTT", 900, mqttAcknowledgeShuffled},
		{"consumers/end a session, by consumers of the connection/OpenWire", 1000, endSessions},
		{"backlog/move, by pending messages/API", 15_000, operate("/api/v1/queues/q/move", `{"all":true,"to":"queue://other"}`)},
		{"backlog/restore from the bin, by messages/API", 15_000, restoreFromBin},
		{"routing/subscribe with a wildcard, by retained topics/MQTT", 5000, subscribeToRetained},
		{"routing/one level of a filter, by levels/MQTT", 800, deepFilters},

		{"console/page of queues, by queues/API", 2000, get("/api/v1/queues?offset=1000", queues)},
		{"console/page of queues, by unacknowledged messages/API", 5000, get("/api/v1/queues", unacknowledged)},
		{"console/page of subscriptions, by subscriptions/API", 2000, get("/api/v1/subscriptions?offset=1000", durables)},
		{"console/page of consumers, by consumers/API", 2000, get("/api/v1/consumers?offset=1000", consumers)},
		{"console/page of connections, by connections/API", 300, get("/api/v1/connections?offset=100", connections)},
		{"console/one queue, by its consumers/API", 2000, get("/api/v1/queues/q", consumers)},
		{"console/one subscription, by subscriptions/API", 2000, get("/api/v1/subscription?client=c0&name=s7", durables)},
		{"console/one queue, by queues/Jolokia", 2000, get("/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=q.7", queues)},
		{"console/line of the list, by subscriptions/CLI", 3000, listed("subscription", durables)},
		{"console/line of the list, by queues/CLI", 2000, listed("queue", queues)},
	},
	creations, largeInputs,
)

// growthExceptions has the reasons why some cases may exceed maxGrowth.
var growthExceptions = map[string]string{
	"consumers/deliver, by selectors on the queue/STOMP": "each selector tests each message",
}

// through returns one case for each protocol.
func through(name string, size int, s func(*node, protocol, int) work, protocols ...protocol) (all []growthCase) {
	for _, via := range protocols {
		all = append(all, growthCase{name + "/" + via.name, size, func(n *node, size int) work { return s(n, via, size) }})
	}
	return all
}

// traffic is the number of messages in the cases that measure a fixed number.
const traffic = 9000

func acknowledgeShuffled(n *node, via protocol, size int) work {
	n.client(viaSTOMP).send(traffic, "/queue/q")
	c := n.client(via)
	c.subscribe(1, "/queue/q", size)
	return func() int {
		for range traffic / size {
			c.ack(shuffled(c.take(size)))
		}
		return traffic
	}
}

func commitOne(n *node, via protocol, size int) work {
	n.client(viaSTOMP).send(size, "/queue/q")
	c := n.client(via)
	c.subscribe(1, "/queue/q", size)
	held := shuffled(c.take(size))
	return repeat(500, func(i int) {
		check(n.t, c.conn.Write("BEGIN", nil, "transaction", "t"))
		check(n.t, c.conn.Write("ACK", nil, "transaction", "t", "id", held[i].Headers["ack"]))
		c.do(1, "COMMIT", "transaction", "t")
	})
}

// holding adds consumers that each hold some messages of the queue q.
func holding(n *node, via protocol, consumers, each int) {
	all := n.crowd(via, consumers, "/queue/q", each)
	n.client(viaSTOMP).send(consumers*each, "/queue/q")
	for _, c := range all {
		c.take(consumers * each / len(all))
	}
}

func leaveTogether(n *node, via protocol, size int) work {
	holding(n, via, size, 10)
	return func() int { n.disconnect(); return size }
}

// exchange is the work of one further consumer of the queue q, which gets all new messages.
func exchange(n *node, headers ...string) work {
	const step = 100
	c, producer := n.client(viaSTOMP), n.client(viaSTOMP)
	c.subscribe(1, "/queue/q", step, "activemq.priority", "1")
	return func() int {
		for range traffic / step {
			producer.send(step, "/queue/q", headers...)
			c.consume(step, step)
		}
		return traffic
	}
}

func besideBusy(n *node, via protocol, size int) work {
	holding(n, via, size, 1)
	return exchange(n)
}

func besideIdle(destination string, headers ...string) func(*node, protocol, int) work {
	return func(n *node, via protocol, size int) work {
		n.crowd(via, size, destination, 1, headers...)
		return exchange(n, "a", "other")
	}
}

func newGroups(n *node, via protocol, size int) work {
	c := n.client(via)
	c.subscribe(size, "/queue/q", traffic)
	return func() int {
		c.send(traffic, "/queue/q", "JMSXGroupID", "g#")
		c.consume(traffic, batchFrames)
		return traffic
	}
}

func oneTransaction(n *node, via protocol, size int) work {
	c := n.client(via)
	return func() int {
		check(n.t, c.conn.Write("BEGIN", nil, "transaction", "t"))
		c.send(size, "/queue/q", "transaction", "t")
		c.do(1, "COMMIT", "transaction", "t")
		return size
	}
}

func cancelJobs(n *node, via protocol, size int) work {
	const management = "/topic/ActiveMQ.Scheduler.Management"
	c := n.client(via)
	c.subscribe(1, "/queue/first", 1)
	c.send(1, "/queue/first")
	id := c.take(1)[0].Headers["message-id"] // the ids of the later messages count on from 2
	c.send(size, "/queue/q", "AMQ_SCHEDULED_DELAY", "3600000")
	return repeat(300, func(i int) {
		c.send(1, management, "AMQ_SCHEDULER_ACTION", "REMOVE", "scheduledJobId", fmt.Sprint(strings.TrimSuffix(id, "1"), 2+i))
		if i == 0 && n.jobs() != size-1 {
			n.t.Fatal("the job was not cancelled")
		}
	})
}

// jobs returns the number of scheduled messages.
func (n *node) jobs() int {
	var overview struct{ Scheduled int }
	check(n.t, json.Unmarshal([]byte(n.answer("/api/v1/overview", "")), &overview))
	return overview.Scheduled
}

// fireJobs restarts the node as drain does. All jobs become due together, soon afterwards.
func fireJobs(n *node, via protocol, size int) work {
	due := time.Now().Add(3*time.Second + time.Duration(size)*100*time.Microsecond)
	n.client(via).each(size, "SEND", make([]byte, 100), func(int) []string {
		return []string{"destination", "/queue/q", "persistent", "true", "AMQ_SCHEDULED_DELAY", fmt.Sprint(time.Until(due).Milliseconds())}
	})
	n.stopAndStart()
	return func() int {
		pending := n.jobs()
		if pending < size/2 {
			n.t.Skip("the machine is so busy that the jobs were due before the measurement")
		}
		<-time.After(time.Until(due))
		n.until("all jobs are delivered", func() bool { return n.jobs() == 0 })
		return pending
	}
}

// drain restarts the node first, so that it reads the backlog from the disk at both sizes.
func drain(destination string, headers ...string) func(*node, protocol, int) work {
	return func(n *node, via protocol, size int) work {
		n.client(via).subscribe(1, destination, 1000, headers...)
		n.disconnect()
		n.awaitIdle()
		n.client(via).send(size, destination)
		n.stopAndStart()
		c := n.client(via)
		return func() int {
			c.subscribe(1, destination, 1000, headers...)
			c.consume(size, batchFrames)
			return size
		}
	}
}

func manyBacklogs(n *node, via protocol, size int) work {
	n.client(via).each(20*size, "SEND", make([]byte, 10_000), func(i int) []string {
		return []string{"destination", fmt.Sprint("/queue/q.", i/20), "persistent", "true"}
	})
	n.stopAndStart()
	c := n.client(via)
	return func() int {
		c.subscribe(1, "/queue/q.>", 10)
		c.take(10)
		return size
	}
}

func virtualTopics(n *node, via protocol, size int) work {
	const topics, each = 100, 5
	c, producer := n.client(via), n.client(via)
	c.each(size, "SUBSCRIBE", nil, func(i int) []string {
		return []string{"id", fmt.Sprint(i), "destination", fmt.Sprintf("/queue/Consumer.a%d.VirtualTopic.t%d", i%each, i/each)}
	})
	round := func(i int) {
		producer.send(1, fmt.Sprint("/queue/new", i))
		producer.send(topics, "/topic/VirtualTopic.t#")
		c.take(topics * each)
	}
	round(-1)
	return func() int { return topics * repeat(20, round)() }
}

func mqttAcknowledgeShuffled(n *node, size int) work {
	c, producer := n.mqtt(true), n.client(viaSTOMP)
	const prefetch = 100 // of each subscription
	for i := range size / prefetch {
		check(n.t, c.subscribe(1, fmt.Sprint("t", i)))
	}
	return func() int {
		for range traffic / size {
			for i := range size / prefetch {
				producer.send(prefetch, fmt.Sprint("/topic/t", i))
			}
			var acks []byte
			for _, p := range shuffled(c.publications(n, size)) {
				acks = (&mqtt.Ack{Kind: mqtt.TypePuback, ID: p.ID}).Append(acks, mqtt.V5)
			}
			_, err := c.conn.Write(acks)
			check(n.t, err)
		}
		return traffic
	}
}

func (c *mqttClient) publications(n *node, count int) (all []mqtt.Publish) {
	for range count {
		p, err := c.in.Read()
		check(n.t, err)
		all = append(all, *p.(*mqtt.Publish))
	}
	return all
}

func endSessions(n *node, size int) work {
	p := n.openWire()
	for i := range int64(size) {
		check(n.t, p.Ask(n.t.Context(), openWireConsumer(p, i+1)))
	}
	return repeat(2000, func(i int) {
		check(n.t, p.Ask(n.t.Context(), &openwire.RemoveInfo{ObjectID: &openwire.SessionID{ConnectionID: p.ID().Value, Value: int64(100 + i)}}))
	})
}

// stored fills the queue q, and restarts the node as drain does.
func stored(n *node, size int) {
	n.client(viaSTOMP).send(size, "/queue/q")
	n.stopAndStart()
}

func operate(path, body string) scenario {
	return func(n *node, size int) work {
		stored(n, size)
		return func() int { n.answer(path, body); return size }
	}
}

func restoreFromBin(n *node, size int) work {
	stored(n, size)
	n.answer("/api/v1/queues/q/purge", "{}")
	var bin struct{ Items []struct{ ID string } }
	check(n.t, json.Unmarshal([]byte(n.answer("/api/v1/bin", "")), &bin))
	return func() int { n.answer("/api/v1/bin/"+bin.Items[0].ID+"/restore", "{}"); return size }
}

func subscribeToRetained(n *node, size int) work {
	n.client(viaSTOMP).send(size, "/topic/dev.#.config", "ActiveMQ.Retain", "true")
	c := n.mqtt(false)
	return repeat(300, func(i int) {
		check(n.t, c.subscribe(0, fmt.Sprintf("dev/%d/#", i)))
		c.publications(n, 1)
	})
}

func deepFilters(n *node, size int) work {
	c := n.mqtt(false)
	return func() int {
		return size * repeat(50, func(i int) { check(n.t, c.subscribe(1, fmt.Sprint(i, "/", strings.Repeat("a/", size), "#"))) })()
	}
}

// The following functions fill a node for the cases of the console.

func queues(n *node, size int) { n.client(viaSTOMP).send(size, "/queue/q.#") }

func unacknowledged(n *node, size int) { holding(n, viaSTOMP, 1, size) }

func consumers(n *node, size int) { n.crowd(viaSTOMP, size, "/queue/q", 1) }

func connections(n *node, size int) {
	for range size {
		n.stomp()
	}
}

// durables uses many connections, whose subscriptions share the flushes of the log.
func durables(n *node, size int) {
	clients := make([]*client, 20)
	for i := range clients {
		clients[i] = n.client(viaSTOMP)
	}
	n.together(len(clients), func(i int) error {
		clients[i].subscribe(size/len(clients), "/topic/t", 1, "activemq.subscriptionName", "s#")
		return nil
	})
}

func get(path string, fill func(*node, int)) scenario {
	return func(n *node, size int) work {
		fill(n, size)
		return repeat(1000, func(int) {
			if answer := n.answer(path, ""); strings.Contains(answer, `"error_type"`) { // Jolokia reports errors in the body
				n.t.Fatalf("%.300s", answer)
			}
		})
	}
}

// listed runs the list command for a kind of object.
func listed(kind string, fill func(*node, int)) scenario {
	return func(n *node, size int) work {
		fill(n, size)
		return func() int {
			return size * repeat(3, func(int) {
				if lines := strings.Count(n.command(kind, "list"), "\n"); lines <= size {
					n.t.Fatalf("the list has %d lines, want a heading and %d items", lines, size)
				}
			})()
		}
	}
}
