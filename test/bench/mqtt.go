package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// quorateMQTT is Quorate with MQTT clients that use QoS 1.
type quorateMQTT struct {
	quorate
	topicsOnly
}

func newQuorateMQTT() *quorateMQTT { return &quorateMQTT{quorate: quorate{allProtocols: true}} }

func (d *quorateMQTT) Name() string { return "Quorate, MQTT" }

func (d *quorateMQTT) Producer(to []destination, window, size int) (producer, error) {
	return mqttProducer(d.mqtt, to, window, size)
}

func (d *quorateMQTT) Subscriber(topic, name string, _ int) (consumer, error) {
	return subscribeMQTT(d.mqtt, topic, name)
}

func (d *quorateMQTT) Consumer(queues []string, n int) (consumer, error) {
	return d.topicsOnly.Consumer(queues, n)
}

func (d *quorateMQTT) Transactional() (*client.Client, error) { return d.topicsOnly.Transactional() }

// mosquitto is a single Mosquitto broker. It confirms messages from memory and saves them to disk
// every 30 minutes.
type mosquitto struct {
	processes
	topicsOnly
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

func (m *mosquitto) Producer(to []destination, window, size int) (producer, error) {
	return mqttProducer([]string{m.addr}, to, window, size)
}

func (m *mosquitto) Subscriber(topic, name string, _ int) (consumer, error) {
	return subscribeMQTT([]string{m.addr}, topic, name)
}

// topicsOnly is a system without queues.
type topicsOnly struct{}

func (topicsOnly) Consumer([]string, int) (consumer, error) {
	return nil, unsupportedError("MQTT has no queues")
}

func (topicsOnly) Transactional() (*client.Client, error) {
	return nil, unsupportedError("MQTT has no transactions")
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
			nc, err := net.Dial("tcp", a)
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

func mqttProducer(addrs []string, to []destination, window, size int) (producer, error) {
	c, err := dialMQTT(addrs, "")
	if err != nil {
		return nil, err
	}
	c.to, c.window, c.bodies = to, window, newBodies(size)
	return c, nil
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

// subscribeMQTT subscribes to a topic in a persistent session.
func subscribeMQTT(addrs []string, topic, name string) (consumer, error) {
	c, err := dialMQTT(addrs, name)
	if err != nil {
		return nil, err
	}
	if _, err := mqttRequest[*wire.Suback](c, &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: topic, QoS: 1}}}); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Receive acknowledges messages until the tally is complete.
func (c *mqttConn) Receive(t *tally, lat *latencies) error {
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-t.done:
			_ = c.SetReadDeadline(time.Now())
		case <-ended:
		}
	}()
	var ds []time.Duration
	for !t.finished() {
		if c.r.Buffered() == 0 {
			if err := c.w.Flush(); err != nil {
				t.end()
				return err
			}
		}
		p, err := c.r.Read()
		if t.finished() && err != nil {
			break
		} else if err != nil {
			t.end()
			return err
		}
		m, ok := p.(*wire.Publish)
		if !ok {
			continue
		}
		sent := stampOf(m.Payload)
		ds = sent.appendAge(ds)
		if err := c.writePacket(&wire.Ack{Kind: wire.TypePuback, ID: m.ID}); err != nil {
			t.end()
			return err
		}
		t.add(sent)
	}
	lat.add(ds)
	return nil
}
