package wire

import (
	"fmt"
	"net"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
)

// An MQTTConn is a connection of an MQTT 3.1.1 client. Read and Write may be called concurrently.
//
// Tests that account for each message cannot use Paho for Go. After a reconnect, it reports
// unconfirmed messages as published. It resends them in any order, mixed with new messages. It also
// passes a QoS 2 message to the application twice if the broker sends it twice.
type MQTTConn struct {
	SessionPresent bool // the flag of the CONNACK

	conn net.Conn
	r    *mqtt.Reader
	idle time.Duration
}

// mqttLoginTimeout is how long DialMQTT waits for the CONNACK.
const mqttLoginTimeout = 5 * time.Second

// DialMQTT connects within the timeout, and logs in. The login's keep-alive interval, unless it is 0,
// limits each later Read and Write.
func DialMQTT(addr string, timeout time.Duration, login mqtt.Connect) (*MQTTConn, error) {
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	c := &MQTTConn{conn: conn, r: mqtt.NewReader(conn, 1<<20), idle: mqttLoginTimeout}
	if err := c.logIn(login); err != nil {
		conn.Close()
		return nil, err
	}
	c.idle = time.Duration(login.KeepAlive) * time.Second
	return c, nil
}

func (c *MQTTConn) logIn(login mqtt.Connect) error {
	login.Version = mqtt.V311
	if err := c.Write(&login); err != nil {
		return err
	}
	p, err := c.Read()
	if err != nil {
		return err
	}
	ack, ok := p.(*mqtt.Connack)
	if !ok || ack.Code != mqtt.Accepted {
		return fmt.Errorf("the broker answers CONNECT with %+v", p)
	}
	c.SessionPresent = ack.Present
	return nil
}

func (c *MQTTConn) deadline() time.Time {
	if c.idle == 0 {
		return time.Time{}
	}
	return time.Now().Add(c.idle)
}

// Read returns the next packet.
func (c *MQTTConn) Read() (mqtt.Packet, error) {
	_ = c.conn.SetReadDeadline(c.deadline()) // fails on a closed connection, whose buffered packets remain readable
	return c.r.Read()
}

// Write sends one packet.
func (c *MQTTConn) Write(p mqtt.Packet) error {
	if err := c.conn.SetWriteDeadline(c.deadline()); err != nil {
		return err
	}
	_, err := c.conn.Write(p.Append(nil, mqtt.V311))
	return err
}

// Close closes the socket without a DISCONNECT packet.
func (c *MQTTConn) Close() error { return c.conn.Close() }
