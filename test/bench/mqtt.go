package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// overMQTT is a broker that is measured with MQTT clients that use QoS 1.
type overMQTT struct {
	server
	name     func() string
	brokers  func() []string // returns the listen addresses; valid after Start
	sessions sync.Map        // names of the sessions that have their subscription
}

func withMQTT(b broker) system {
	return &overMQTT{server: b, name: func() string { return b.Name() + ", MQTT" }, brokers: func() []string { return b.addresses(mqtt311) }}
}

func mosquittoMQTT() system {
	m := &mosquitto{}
	return &overMQTT{server: m, name: m.Name, brokers: func() []string { return []string{m.addr} }}
}

func (o *overMQTT) Name() string { return o.name() }

func (o *overMQTT) Producer(to []destination, window, size int) (producer, error) {
	c, err := dialMQTT(o.brokers(), "")
	if err != nil {
		return nil, err
	}
	c.to, c.window, c.bodies = to, window, newBodies(size)
	return c, nil
}

// Subscriber subscribes to a topic in a persistent session, or resumes that session.
func (o *overMQTT) Subscriber(topic, name string, _ int) (consumer, error) {
	c, err := dialMQTT(o.brokers(), name)
	if err != nil {
		return nil, err
	}
	if _, resumed := o.sessions.LoadOrStore(name, true); resumed {
		return c, nil
	}
	if _, err := mqttRequest[*wire.Suback](c, &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: topic, QoS: 1}}}); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (*overMQTT) Consumer([]string, int) (consumer, error) {
	return nil, unsupportedError("MQTT has no queues")
}

func (*overMQTT) Transactional() (*client.Client, error) {
	return nil, unsupportedError("MQTT has no transactions")
}

// mosquitto is a single Mosquitto broker. It confirms messages from memory and saves them to disk
// every 30 minutes.
type mosquitto struct {
	processes
	addr string
}

func (m *mosquitto) Name() string { return "Mosquitto, one node, not synced" }

func (m *mosquitto) Start(dir string) error {
	bin, err := exec.LookPath("mosquitto")
	if err != nil {
		bin = "/usr/sbin/mosquitto"
	}
	if _, err := os.Stat(bin); err != nil {
		return notInstalledError("not installed; apt-get install --no-install-recommends mosquitto")
	}
	ports, err := proc.Ports(1)
	if err != nil {
		return err
	}
	m.addr = fmt.Sprintf("127.0.0.1:%d", ports[0])
	file := filepath.Join(dir, "mosquitto.conf")
	conf := fmt.Sprintf("listener %d 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location %s/\nmax_queued_messages 0\nmax_inflight_messages 1000\nuser root\n", ports[0], dir)
	if err := os.WriteFile(file, []byte(conf), 0o644); err != nil {
		return err
	}
	if err := m.start(filepath.Join(dir, "out.log"), nil, bin, "-c", file); err != nil {
		return err
	}
	return waitPort(m.addr, 20*time.Second)
}

// An mqttConn is an MQTT client connection.
type mqttConn struct {
	net.Conn
	r      *wire.Reader
	w      *bufio.Writer
	to     []destination
	window int
	bodies *bodies
}

// dialMQTT logs in to the first address that accepts the connection. The session is persistent
// unless name is empty.
func dialMQTT(addrs []string, name string) (*mqttConn, error) {
	deadline := time.Now().Add(20 * time.Second)
	for time.Now().Before(deadline) {
		for _, a := range addrs {
			nc, err := dial(a)
			if err != nil {
				continue
			}
			c := &mqttConn{Conn: nc, r: wire.NewReader(nc, 1<<28), w: bufio.NewWriterSize(nc, 64<<10)}
			if ack, err := mqttRequest[*wire.Connack](c, &wire.Connect{Version: wire.V311, ClientID: name, Clean: name == ""}); err == nil && ack.Code == wire.Accepted {
				return c, nil
			}
			c.Close()
		}
		<-time.After(10 * time.Millisecond)
	}
	return nil, errors.New("no broker accepts MQTT connections")
}

func (c *mqttConn) Close() { c.Conn.Close() }

func (c *mqttConn) writePacket(p wire.Packet) error {
	_, err := c.w.Write(p.Append(c.w.AvailableBuffer(), wire.V311))
	return err
}

// mqttRequest sends a packet and returns the reply, which must be the next packet received.
func mqttRequest[P wire.Packet](c *mqttConn, p wire.Packet) (answer P, err error) {
	if err := errors.Join(c.writePacket(p), c.w.Flush()); err != nil {
		return answer, err
	}
	got, err := c.r.Read()
	if err != nil {
		return answer, err
	}
	answer, ok := got.(P)
	if !ok {
		return answer, fmt.Errorf("unexpected reply to %s: %s", p.Type(), got.Type())
	}
	return answer, nil
}

// Send publishes with QoS 1. The broker sends the PUBACKs in order [MQTT-4.6.0-2].
func (c *mqttConn) Send(q *quota, lat *latencies) error {
	slots, sent, done := make(chan struct{}, c.window), make(chan time.Time, c.window), make(chan error, 1)
	go func() { done <- c.readAcks(sent, slots, lat) }()
	for i := 0; ; i++ {
		select {
		case slots <- struct{}{}:
		default:
			if err := c.w.Flush(); err != nil {
				return err
			}
			select {
			case slots <- struct{}{}:
			case err := <-done:
				return err
			}
		}
		now, ok := q.take()
		if !ok {
			err := c.w.Flush()
			close(sent)
			return errors.Join(err, <-done)
		}
		sent <- now
		if err := c.writePacket(&wire.Publish{Topic: c.to[i%len(c.to)].name, QoS: 1, ID: uint16(i%65535 + 1), Payload: c.bodies.next(now)}); err != nil {
			return err
		}
	}
}

func (c *mqttConn) readAcks(sent <-chan time.Time, slots <-chan struct{}, lat *latencies) error {
	var ds []time.Duration
	for at := range sent {
		if _, err := c.r.Read(); err != nil {
			return err
		}
		ds = append(ds, time.Since(at))
		<-slots
	}
	lat.add(ds)
	return nil
}

// Receive acknowledges messages until the tally is complete. It then waits for the reply to a ping,
// which shows that the broker has read all earlier packets.
func (c *mqttConn) Receive(t *tally, lat *latencies) error {
	if err := receiveUntilComplete(c.Conn, t, lat, c.receiveAll); err != nil {
		return err
	}
	if _, err := mqttRequest[*wire.Ping](c, &wire.Ping{Kind: wire.TypePingreq}); err != nil {
		return fmt.Errorf("close the consumer: %w", err)
	}
	return errors.Join(c.writePacket(&wire.Disconnect{}), c.w.Flush())
}

func (c *mqttConn) receiveAll(t *tally) (ds []time.Duration, err error) {
	for !t.finished() {
		if c.r.Buffered() == 0 {
			if err := c.w.Flush(); err != nil {
				return ds, err
			}
		}
		p, err := c.r.Read()
		if err != nil {
			return ds, err
		}
		m, ok := p.(*wire.Publish)
		if !ok {
			continue
		}
		sent := stampOf(m.Payload)
		ds = sent.appendAge(ds)
		if err := c.writePacket(&wire.Ack{Kind: wire.TypePuback, ID: m.ID}); err != nil {
			return ds, err
		}
		t.add(sent)
	}
	return ds, nil
}
