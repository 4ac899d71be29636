//go:build linux

package limits

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A politeClient is a well-behaved client with a destination of its own. It has one persistent message under way at a time.
type politeClient interface {
	// roundTrip sends, receives and acknowledges a message of size bytes, within a time limit.
	roundTrip(size int, limit time.Duration) error
	io.Closer
}

// dialPolite logs in, and subscribes to the destination with the given name.
func dialPolite(via *dialect, n *confinedNode, name string) (politeClient, error) {
	if via == mqttDialect {
		return dialPoliteMQTT(n.MQTT, name)
	}
	p := map[*dialect]protocol{stompDialect: viaSTOMP, openWireDialect: viaOpenWire, amqpDialect: viaAMQP}[via]
	conn, err := p.dial(via.address(n.Node), *longestPause, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		return nil, err
	}
	c := &politeQueue{Conn: conn, queue: "/queue/" + name}
	err = c.SetReadDeadline(time.Now().Add(*longestPause))
	if err == nil {
		_, err = c.ask(0, "SUBSCRIBE", nil, "id", "1", "destination", c.queue, "ack", "client-individual", "activemq.prefetchSize", "1")
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

type politeQueue struct {
	*wire.Conn
	queue string
	sent  int
}

func (c *politeQueue) roundTrip(size int, limit time.Duration) error {
	deadline := time.Now().Add(limit)
	if err := errors.Join(c.SetReadDeadline(deadline), c.SetWriteDeadline(deadline)); err != nil {
		return err
	}
	defer c.SetWriteDeadline(time.Time{}) // the connection also writes keep-alive frames
	c.sent++
	body := noise()[c.sent:][:size]
	got, err := c.ask(1, "SEND", body, "destination", c.queue, "persistent", "true")
	if err != nil {
		return fmt.Errorf("message %d: %w", c.sent, err)
	}
	if !bytes.Equal(got[0].Body, body) {
		return fmt.Errorf("message %d: received another message: %v", c.sent, got[0].Headers)
	}
	if _, err := c.ask(0, "ACK", nil, "id", got[0].Headers["ack"], "subscription", "1"); err != nil {
		return fmt.Errorf("message %d: %w", c.sent, err)
	}
	return nil
}

// ask sends a frame, and waits for its receipt and for the given number of messages.
func (c *politeQueue) ask(messages int, command string, body []byte, headers ...string) (got []*wire.Frame, err error) {
	if err := c.Write(command, body, append(headers, "receipt", "r")...); err != nil {
		return nil, fmt.Errorf("write %s: %w", command, err)
	}
	for confirmed := false; !confirmed || len(got) < messages; {
		f, err := c.Read()
		switch {
		case err != nil && confirmed:
			return nil, fmt.Errorf("wait for the delivery: %w", err)
		case err != nil:
			return nil, fmt.Errorf("wait for the confirmation of %s: %w", command, err)
		case f.Command == "RECEIPT":
			confirmed = true
		case f.Command == "MESSAGE" && len(got) < messages:
			got = append(got, f)
		default:
			return nil, fmt.Errorf("%s got %s %v %.300s", command, f.Command, f.Headers, f.Body)
		}
	}
	return got, nil
}

type politeMQTT struct {
	*mqttClient
	topic string
}

func dialPoliteMQTT(address, topic string) (politeClient, error) {
	conn, err := net.DialTimeout("tcp", address, *longestPause)
	if err != nil {
		return nil, err
	}
	c := politeMQTT{topic: topic}
	if err = conn.SetDeadline(time.Now().Add(*longestPause)); err == nil {
		c.mqttClient, err = connectMQTT(conn, topic, false)
	}
	if err == nil {
		err = c.subscribe(1, topic)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return c, nil
}

func (c politeMQTT) Close() error { return c.conn.Close() }

func (c politeMQTT) roundTrip(size int, limit time.Duration) error {
	err := c.conn.SetDeadline(time.Now().Add(limit))
	if err == nil {
		_, err = c.conn.Write((&mqtt.Publish{QoS: 1, ID: 1, Topic: c.topic, Payload: noise()[:size]}).Append(nil, mqtt.V5))
	}
	for answers := 0; answers < 2 && err == nil; answers++ { // the confirmation and the delivery, in any order
		var p mqtt.Packet
		if p, err = c.in.Read(); err != nil {
			break
		}
		if m, ok := p.(*mqtt.Publish); ok && bytes.Equal(m.Payload, noise()[:size]) {
			_, err = c.conn.Write((&mqtt.Ack{Kind: mqtt.TypePuback, ID: m.ID}).Append(nil, mqtt.V5))
		} else if ack, ok := p.(*mqtt.Ack); !ok || ack.Code >= 0x80 {
			err = fmt.Errorf("received %.300s", fmt.Sprintf("%+v", p))
		}
	}
	return err
}
