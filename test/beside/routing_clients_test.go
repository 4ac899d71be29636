package beside

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/amqp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// patience limits each wait for a broker.
const patience = 5 * time.Minute

// clients has one connection for each protocol. All scripts of a batch share them.
type clients struct {
	t         *testing.T
	receivers []*receiver // the index is the receiver's number in its protocol
	seen      []record
	sent      int64
	markers   int // received in the current round

	openwire *peer.Peer
	arrived  chan *wire.MessageDispatch
	requests sync.WaitGroup
	stomp    connection
	mqtt     connection
	amqp     net.Conn
	amqpIn   *amqp.Reader
	links    map[uint32]*receiver // by the broker's handle
	incoming uint32               // AMQP transfers

	mu      sync.Mutex
	refused []record
}

type receiver struct {
	name    string // empty for a receiver of markers
	options map[string]string
}

const (
	markerTopic = "topic://ActiveMQ.Advisory.MessageDelivered.Topic.marker"
	// markerReceivers is so large that each of Quorate's four shards has one.
	markerReceivers = 80
)

func connect(t *testing.T, addresses map[string]string) *clients {
	c := &clients{t: t, arrived: make(chan *wire.MessageDispatch, 1<<16), links: map[uint32]*receiver{}}
	dial := func(protocol string) connection {
		awaitPort(t, addresses[protocol])
		conn, err := net.Dial("tcp", addresses[protocol])
		c.check(err)
		t.Cleanup(func() { conn.Close() })
		c.check(conn.SetDeadline(time.Now().Add(patience)))
		return connection{Conn: conn, in: bufio.NewReader(conn)}
	}
	var err error
	c.openwire, err = peer.Open(t.Context(), dial("tcp"), peer.Options{Login: wire.ConnectionInfo{ClientID: "client"}, Inactivity: -1, Handle: func(d wire.Data) {
		if m, ok := d.(*wire.MessageDispatch); ok {
			c.arrived <- m
		}
	}})
	c.check(err)
	t.Cleanup(func() { c.openwire.Break(peer.ErrClosed) })
	c.request("", &wire.ProducerInfo{ProducerID: c.openwire.Producer(1)})

	c.stomp, c.mqtt, c.amqp = dial("stomp"), dial("mqtt"), dial("amqp")
	c.askSTOMP("CONNECT\naccept-version:1.0\n\n")
	c.askMQTT(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x04mqtt")
	c.amqpIn = amqp.NewReader(c.amqp)
	c.amqpIn.SetLimit(1 << 20)
	c.write(c.amqp, amqp.ProtocolSASL)
	c.write(c.amqp, string(amqp.AppendSASL(nil, &amqp.Init{Mechanism: "ANONYMOUS"})))
	_, err = c.amqpIn.Protocol()
	for c.check(err); c.readAMQP(); {
	}
	c.write(c.amqp, amqp.ProtocolAMQP)
	c.writeAMQP(&amqp.Open{ContainerID: "amqp"})
	c.writeAMQP(&amqp.Begin{IncomingWindow: 1 << 30, OutgoingWindow: 1})
	_, err = c.amqpIn.Protocol()
	c.check(err)

	for _, via := range append(make([]string, markerReceivers), "stomp", "amqp", "mqtt") {
		c.subscribe("", markerTopic, map[string]string{"via": via})
	}
	return c
}

func (c *clients) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *clients) write(to net.Conn, text string) {
	_, err := io.WriteString(to, text)
	c.check(err)
}

// settle is a barrier. In each round, a persistent marker passes the broker's log, and its
// advisory passes every shard and connection. The barrier ends after three rounds without news.
func (c *clients) settle() {
	for round, quiet := 0, 0; quiet < 3; round, quiet = round+1, quiet+1 {
		if round == 100 {
			c.t.Fatalf("the deliveries do not end: %v", c.seen[len(c.seen)-1])
		}
		c.requests.Wait()
		before := len(c.seen)
		c.send("", "topic://marker", map[string]string{"persistent": ""})
		for i, read := range []func() bool{c.readOpenWire, c.readSTOMP, c.readAMQP, c.readMQTT} {
			for c.markers < markerReceivers+i {
				read()
			}
		}
		if c.markers = 0; len(c.seen) > before {
			quiet = -1
		}
	}
	c.requests.Wait()
}

func (c *clients) received(by *receiver, r record) {
	if by.name == "" {
		c.markers++
		return
	}
	r[""], r["by"] = "message", by.name
	c.seen = append(c.seen, r)
}

// request sends an OpenWire command, and records a refusal under the given name.
func (c *clients) request(name string, command wire.Command) {
	c.requests.Add(1)
	c.check(c.openwire.Send(command, func(err error) {
		defer c.requests.Done()
		if err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.refused = append(c.refused, record{"": "refused", "by": name, "error": err.Error()})
		}
	}))
}

func parseDestination(s string) *wire.Destination {
	kind, name, _ := strings.Cut(s, "://")
	return &wire.Destination{Kind: map[string]wire.Type{"queue": wire.TypeQueue, "topic": wire.TypeTopic}[kind], Name: name}
}

func formatDestination(d *wire.Destination) string {
	if d == nil {
		return ""
	}
	return map[wire.Type]string{wire.TypeQueue: "queue://", wire.TypeTopic: "topic://"}[d.Kind] + d.Name
}

func (c *clients) send(name, to string, options map[string]string) {
	if options["via"] == "stomp" {
		c.askSTOMP(fmt.Sprintf("SEND\npersistent:false\ntimestamp:1\nreceipt:1\ndestination:/%s\ncorrelation-id:%s\ntransformation:%s\n\n%s",
			strings.Replace(to, ":/", "", 1), name, options["transformation"], options["body"]))
		return
	}
	c.sent++
	producer := c.openwire.Producer(1)
	m := &wire.Message{Kind: wire.TypeTextMessage, ProducerID: producer, MessageID: &wire.MessageID{ProducerID: producer, ProducerSequenceID: c.sent},
		Destination: parseDestination(to), CorrelationID: name, Priority: 4, Timestamp: 1, Content: []byte("\x00\x00\x00\x04text")}
	k, err := strconv.Atoi(cmp.Or(options["k"], "0"))
	c.check(err)
	m.Properties, err = wire.AppendMap(nil, []wire.Property{{Name: "k", Value: int32(k)}})
	c.check(err)
	_, m.Persistent = options["persistent"]
	if _, ok := options["expires"]; ok {
		m.Expiration = 1 << 43
	}
	if _, ok := options["transacted"]; ok {
		m.TransactionID = &wire.LocalTransactionID{Value: c.sent, ConnectionID: *c.openwire.ID()}
		c.request(name, &wire.TransactionInfo{ConnectionID: c.openwire.ID(), TransactionID: m.TransactionID, Step: wire.Begin})
		defer c.request(name, &wire.TransactionInfo{ConnectionID: c.openwire.ID(), TransactionID: m.TransactionID, Step: wire.CommitOnePhase})
	}
	c.request(name, m)
}

func (c *clients) subscribe(name, to string, options map[string]string) {
	n := len(c.receivers)
	c.receivers = append(c.receivers, &receiver{name, options})
	switch options["via"] {
	case "stomp":
		headers := ""
		for _, name := range []string{"selector", "transformation"} {
			if options[name] != "" {
				headers += name + ":" + options[name] + "\n"
			}
		}
		c.askSTOMP(fmt.Sprintf("SUBSCRIBE\nid:%d\nreceipt:1\nack:client-individual\nactivemq.prefetchSize:30000\nactivemq.priority:%s\ndestination:/%s\n%s\n",
			n, cmp.Or(options["priority"], "0"), strings.Replace(to, ":/", "", 1), headers))
	case "mqtt":
		filter := strings.NewReplacer("topic://", "", ".", "/", "*", "+", ">", "#").Replace(to)
		c.askMQTT(0x82, fmt.Sprintf("\x00\x01\x00%c%s\x00", len(filter), filter))
	case "amqp":
		handle := uint32(len(c.links))
		c.writeAMQP(&amqp.Attach{Name: strconv.Itoa(n), Handle: handle, Role: amqp.RoleReceiver, Source: &amqp.Source{Address: amqp.Some(to)},
			Target: &amqp.Target{}, SndSettleMode: amqp.Some(amqp.SendSettled)})
		for c.readAMQP() {
		}
		c.writeAMQP(&amqp.Flow{NextIncomingID: amqp.Some(c.incoming), IncomingWindow: 1 << 30, OutgoingWindow: 1,
			Handle: amqp.Some(handle), DeliveryCount: amqp.Some(uint32(0)), LinkCredit: amqp.Some(uint32(30000))})
	default:
		priority, err := strconv.Atoi(cmp.Or(options["priority"], "0"))
		c.check(err)
		info := &wire.ConsumerInfo{ConsumerID: c.openwire.Consumer(int64(n)), Destination: parseDestination(to), PrefetchSize: 30000,
			Selector: options["selector"], Priority: int8(priority), DispatchAsync: true}
		if _, ok := options["durable"]; ok {
			info.SubscriptionName = name
		}
		c.request(name, info)
	}
}

// close closes an OpenWire receiver.
func (c *clients) close(name string) {
	for n, r := range c.receivers {
		if r.name == name {
			c.request(name, &wire.RemoveInfo{ObjectID: c.openwire.Consumer(int64(n)), LastDeliveredSequenceID: wire.NothingDelivered})
		}
	}
}

// Each read method handles one frame. It reports false for the answer to a request.

func (c *clients) readOpenWire() bool {
	select {
	case <-c.openwire.Over():
		c.t.Fatal(c.openwire.Err())
	case d := <-c.arrived:
		by, r, id := c.receivers[d.ConsumerID.Value], record{}, d.Message.MessageID
		if by.name == "" {
			c.markers++
			break
		}
		c.describe(r, "", d.Message)
		c.received(by, r)
		ack := &wire.MessageAck{Destination: d.Destination, ConsumerID: d.ConsumerID, AckType: wire.AckIndividual, FirstMessageID: id, LastMessageID: id, MessageCount: 1}
		switch by.options["answer"] {
		case "none":
			return true
		case "expire":
			ack.AckType = wire.AckExpired
		case "reject":
			ack.AckType, ack.PoisonCause = wire.AckPoison, &wire.Throwable{Class: "java.lang.Throwable", Message: "rejected"}
		}
		c.request(by.name, ack)
	}
	return true
}

// describe adds the fields of an OpenWire message to r.
func (c *clients) describe(r record, prefix string, m *wire.Message) {
	r.add(prefix, map[string]any{"destination": formatDestination(m.Destination), "original-destination": formatDestination(m.OriginalDestination),
		"correlation-id": m.CorrelationID, "type": m.JMSType, "persistent": m.Persistent, "priority": m.Priority, "expires": m.Expiration,
		"redeliveries": m.RedeliveryCounter, "class": m.Kind, "bytes": len(m.Content)})
	properties, err := wire.DecodeMap(m.Properties)
	c.check(err)
	for _, p := range properties {
		r.add(prefix, map[string]any{p.Name: fmt.Sprintf("%T:%[1]v", p.Value)})
	}
	switch d := m.DataStructure.(type) {
	case nil:
	case *wire.Message:
		c.describe(r, "body", d)
	case *wire.ConsumerInfo:
		r.add("body", map[string]any{"destination": formatDestination(d.Destination), "selector": d.Selector, "subscriptionName": d.SubscriptionName, "priority": d.Priority})
	default:
		r.add("body", d.Type())
	}
}

func (c *clients) askSTOMP(frame string) {
	for c.write(c.stomp, frame+"\x00"); c.readSTOMP(); {
	}
}

func (c *clients) readSTOMP() bool {
	command, headers, body, err := readFrame(c.stomp.in)
	c.check(err)
	if command == "ERROR" {
		c.t.Fatal(headers, body)
	} else if command != "MESSAGE" {
		return false
	}
	n, err := strconv.Atoi(headers["subscription"])
	c.check(err)
	r := record{}
	for name, value := range headers {
		if name == "destination" || name == "original-destination" {
			value = strings.Replace(value[1:], "/", "://", 1)
		}
		r.add(name, value)
	}
	var tree any
	if json.Unmarshal([]byte(body), &tree) != nil {
		tree = body
	}
	r.add("body", tree)
	c.received(c.receivers[n], r)
	return true
}

func (c *clients) askMQTT(kind byte, body string) {
	for c.write(c.mqtt, string([]byte{kind, byte(len(body))})+body); c.readMQTT(); {
	}
}

func (c *clients) readMQTT() bool {
	kind, err := c.mqtt.in.ReadByte()
	c.check(err)
	size, err := binary.ReadUvarint(c.mqtt.in)
	c.check(err)
	packet := make([]byte, size)
	_, err = io.ReadFull(c.mqtt.in, packet)
	if c.check(err); kind>>4 != 3 {
		return false
	}
	end := 2 + binary.BigEndian.Uint16(packet)
	topic := "topic://" + strings.NewReplacer("/", ".", "+", "*", "#", ">").Replace(string(packet[2:end]))
	by, r := &receiver{}, record{"destination": topic}
	if topic != markerTopic {
		by.name = scriptPrefix.FindString(topic) + ".mqtt" // a packet does not name its subscription
	}
	r.add("body", string(packet[end:]))
	c.received(by, r)
	return true
}

func (c *clients) writeAMQP(p amqp.Composite) {
	c.write(c.amqp, string(amqp.AppendFrame(nil, 0, p, nil)))
}

func (c *clients) readAMQP() bool {
	f, err := c.amqpIn.Read()
	c.check(err)
	switch p := f.Body.(type) {
	case *amqp.Outcome:
		return false
	case *amqp.Attach:
		c.links[p.Handle] = c.receivers[len(c.receivers)-1]
		return false
	case *amqp.Detach, *amqp.End, *amqp.Close:
		c.t.Fatalf("%+v", p)
	case *amqp.Transfer:
		c.incoming++
		m, err := amqp.DecodeMessage(f.Payload)
		c.check(err)
		r := record{}
		r.add("", map[string]any{"destination": m.Properties.To.Value, "type": m.Properties.Subject.Value, "correlation-id": m.Properties.CorrelationID})
		r.add("", m.ApplicationProperties)
		r.add("", m.MessageAnnotations)
		r.add("body", m.Body)
		c.received(c.links[p.Handle], r)
	}
	return true
}
