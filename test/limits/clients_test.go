//go:build linux

package limits

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

type stompClient struct {
	conn net.Conn
	in   *bufio.Reader
}

func (n *node) stomp(headers ...string) *stompClient {
	conn := n.dial()
	c := &stompClient{conn, bufio.NewReader(conn)}
	check(n.t, c.ask("CONNECT", append(headers, "accept-version:1.2", "host:b")...))
	return c
}

// ask sends a frame and waits for the response.
func (c *stompClient) ask(command string, headers ...string) error {
	_, sent := fmt.Fprintf(c.conn, "%s\nreceipt:r\n%s\n\n\x00", command, strings.Join(headers, "\n"))
	answer, err := c.in.ReadString(0) // an ERROR may arrive before the whole frame is written
	if strings.HasPrefix(strings.TrimSpace(answer), "ERROR") {
		return errors.New(answer)
	}
	return errors.Join(sent, err)
}

type mqttClient struct {
	conn net.Conn
	in   *mqtt.Reader
}

func (n *node) mqtt(persistent bool) *mqttClient {
	c, err := n.mqttAs(fmt.Sprint("client", len(n.conns)), persistent)
	check(n.t, err)
	return c
}

func (n *node) mqttAs(id string, persistent bool) (*mqttClient, error) {
	return connectMQTT(n.dial(), id, persistent)
}

func connectMQTT(conn net.Conn, id string, persistent bool) (*mqttClient, error) {
	c := &mqttClient{conn, mqtt.NewReader(conn, 1<<20)}
	c.in.SetVersion(mqtt.V5)
	connect := &mqtt.Connect{Version: mqtt.V5, ClientID: id, Clean: !persistent}
	if persistent {
		connect.Properties = (&mqtt.Properties{SessionExpiry: 3600}).Set(mqtt.SessionExpiry)
	}
	return c, c.ask(connect.Append(nil, mqtt.V5))
}

// ask sends a packet and waits for the response. A reason code of 0x80 or higher is returned as an
// error.
func (c *mqttClient) ask(packet []byte) error {
	_, sent := c.conn.Write(packet)
	answer, err := c.in.Read()
	var codes []mqtt.Code
	switch p := answer.(type) {
	case *mqtt.Suback:
		codes = p.Codes
	case *mqtt.Connack:
		codes = append(codes, p.Code)
	case *mqtt.Ack:
		codes = append(codes, p.Code)
	case *mqtt.Disconnect:
		codes = append(codes, p.Code)
	}
	for _, code := range codes {
		if code >= 0x80 {
			return fmt.Errorf("code %#x", byte(code))
		}
	}
	return errors.Join(sent, err)
}

func (c *mqttClient) subscribe(qos byte, filters ...string) error {
	p := &mqtt.Subscribe{ID: 1}
	for _, f := range filters {
		p.Filters = append(p.Filters, mqtt.Filter{Topic: f, QoS: qos})
	}
	return c.ask(p.Append(nil, mqtt.V5))
}

// publication returns a PUBLISH with the given number of user properties.
func publication(topic string, properties int) []byte {
	p := &mqtt.Publish{QoS: 1, ID: 1, Topic: topic, Properties: (&mqtt.Properties{}).Set(mqtt.User)}
	for i := range properties {
		p.Properties.User = append(p.Properties.User, mqtt.UserProperty{Name: fmt.Sprint("p", i), Value: "v"})
	}
	return p.Append(nil, mqtt.V5)
}

func (n *node) openWire() *peer.Peer {
	p, err := peer.Open(n.t.Context(), n.dial(), peer.Options{Handle: func(openwire.Data) {}})
	check(n.t, err)
	return p
}

func (n *node) amqp() *amqp.Conn {
	conn, err := amqp.NewConn(n.t.Context(), n.dial(), &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	check(n.t, err)
	return conn
}

func (n *node) amqpSession(conn *amqp.Conn) *amqp.Session {
	s, err := conn.NewSession(n.t.Context(), nil)
	check(n.t, err)
	return s
}
