//go:build linux

package limits

import (
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A step makes request number i of a load, and waits for the answer.
type step func(i int) error

// A load prepares the requests of one measurement.
type load func(*node) step

// never is a number of requests that no load reaches.
const never = 1 << 30

// numbered replaces each # in the texts by i.
func numbered(i int, texts ...string) (all []string) {
	for _, text := range texts {
		all = append(all, strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return all
}

// stompFrames sends a frame repeatedly and opens a new connection after perConnection frames.
func stompFrames(perConnection int, command string, headers ...string) load {
	return func(n *node) step {
		var c *stompClient
		return func(i int) error {
			if i%perConnection == 0 {
				c = n.stomp(fmt.Sprint("client-id:c", len(n.conns)))
			}
			return c.ask(command, numbered(i, headers...)...)
		}
	}
}

func mqttSubscriptions(perConnection int, qos byte, persistent bool, filter string) load {
	return func(n *node) step {
		var c *mqttClient
		return func(i int) error {
			if i%perConnection == 0 {
				c = n.mqtt(persistent)
			}
			return c.subscribe(qos, numbered(i, filter)...)
		}
	}
}

func mqttTopics(topic string) load {
	return func(n *node) step {
		c := n.mqtt(false)
		return func(i int) error { return c.ask(publication(numbered(i, topic)[0], 0)) }
	}
}

// mqttTopicBatches is like mqttTopics, but writes the requests in batches of the given size. Only
// the last request of a batch gets a response.
func mqttTopicBatches(size int, topic string) load {
	return func(n *node) step {
		c := n.mqtt(false)
		var batch []byte
		return func(i int) error {
			name := numbered(i, topic)[0]
			if (i+1)%size != 0 {
				batch = (&mqtt.Publish{Topic: name}).Append(batch, mqtt.V5)
				return nil
			}
			defer func() { batch = batch[:0] }()
			return c.ask(append(batch, publication(name, 0)...))
		}
	}
}

func mqttRetained(topic string) load {
	return func(n *node) step {
		c := n.mqtt(false)
		return func(i int) error {
			return c.ask((&mqtt.Publish{QoS: 1, ID: 1, Retain: true, Topic: numbered(i, topic)[0], Payload: []byte("on")}).Append(nil, mqtt.V5))
		}
	}
}

// mqttSessions creates a persistent session with each request and then disconnects.
func mqttSessions(id string) load {
	return func(n *node) step {
		return func(i int) error {
			defer n.disconnect()
			_, err := n.mqttAs(numbered(i, id)[0], true)
			return err
		}
	}
}

// mqttOfflineSubscriptions subscribes with QoS 0. After every perSession subscriptions it
// disconnects, which leaves a persistent session offline.
func mqttOfflineSubscriptions(perSession int, filter string) load {
	return func(n *node) step {
		var c *mqttClient
		return func(i int) (err error) {
			if i%perSession == 0 {
				n.disconnect()
				if c, err = n.mqttAs(fmt.Sprint("session", i), true); err != nil {
					return err
				}
			}
			return c.subscribe(0, numbered(i, filter)...)
		}
	}
}

// mqttPacket sends a packet that was encoded before the measurement.
func mqttPacket(encode func() []byte) load {
	return func(n *node) step {
		c, packet := n.mqtt(false), encode()
		return func(int) error { return c.ask(packet) }
	}
}

func openWireCommands(perConnection int, command func(p *peer.Peer, i int64) openwire.Command) load {
	return func(n *node) step {
		var p *peer.Peer
		return func(i int) error {
			if i%perConnection == 0 {
				p = n.openWire()
			}
			return p.Ask(n.t.Context(), command(p, int64(i+1)))
		}
	}
}

var oneQueue = &openwire.Destination{Kind: openwire.TypeQueue, Name: "q"}

func openWireConsumer(p *peer.Peer, i int64) openwire.Command {
	return &openwire.ConsumerInfo{ConsumerID: p.Consumer(i), Destination: oneQueue, PrefetchSize: 1}
}

func wildcardConsumer(name string) func(*peer.Peer, int64) openwire.Command {
	return func(p *peer.Peer, i int64) openwire.Command {
		return &openwire.ConsumerInfo{ConsumerID: p.Consumer(i), Destination: &openwire.Destination{Kind: openwire.TypeQueue, Name: name}, Selector: "false", PrefetchSize: 1}
	}
}

func openWireProducer(p *peer.Peer, i int64) openwire.Command {
	return &openwire.ProducerInfo{ProducerID: p.Producer(i), Destination: oneQueue}
}

func openWireSession(p *peer.Peer, i int64) openwire.Command {
	return &openwire.ConsumerControl{ConsumerID: &openwire.ConsumerID{ConnectionID: p.ID().Value, SessionID: i, Value: 1}}
}

func temporaryQueue(p *peer.Peer, i int64) openwire.Command {
	return &openwire.DestinationInfo{ConnectionID: p.ID(), Destination: &openwire.Destination{Kind: openwire.TypeTempQueue, Name: fmt.Sprint(p.ID().Value, ":", i)}}
}

// amqpSenders attaches senders without an address. It opens a new session after perSession senders
// and a new connection after perConnection senders.
func amqpSenders(perSession, perConnection int) load {
	return func(n *node) step {
		var conn *amqp.Conn
		var session *amqp.Session
		return func(i int) (err error) {
			if i%perConnection == 0 {
				conn = n.amqp()
			}
			if i%perSession == 0 {
				if session, err = conn.NewSession(n.t.Context(), nil); err != nil {
					return err
				}
			}
			_, err = session.NewSender(n.t.Context(), "", nil)
			return err
		}
	}
}

// both makes the requests of two loads in turn.
func both(first, second load) load {
	return func(n *node) step {
		a, b := first(n), second(n)
		return func(i int) error {
			if err := a(i); err != nil {
				return err
			}
			return b(i)
		}
	}
}

// after makes count requests of the first load before the second load is measured.
func after(count int, first, second load) load {
	return func(n *node) step {
		prepare := first(n)
		for i := range count {
			check(n.t, prepare(i))
		}
		return second(n)
	}
}

func post(path string, body func() string) load {
	return func(n *node) step {
		text := body()
		return func(int) error {
			answer, err := n.request(path, text)
			if err == nil && (strings.Contains(answer, `"status":400`) || strings.Contains(answer, `"status":413`)) { // Jolokia reports errors in the body
				err = fmt.Errorf("%.300s", answer)
			}
			return err
		}
	}
}

// list joins n numbered copies of a text.
func list(n int, text, separator string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = numbered(i, text)[0]
	}
	return strings.Join(all, separator)
}
