package translation

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"
)

// mqtt is the address of a broker's MQTT 3.1.1 port. Its send method takes a value of type
// published.
type mqtt string

func (mqtt) name() string { return "MQTT" }

// A published is an MQTT message. flags are the packet's flags: 1 for retain, 2 for QoS 1.
type published struct {
	flags   byte
	payload string
}

type mqttClient struct {
	t    *testing.T
	conn net.Conn
	r    *bufio.Reader
}

func (a mqtt) connect(t *testing.T) mqttClient {
	t.Helper()
	conn := dial(t, string(a))
	c := mqttClient{t, conn, bufio.NewReader(conn)}
	c.write(0x10, "\x00\x04MQTT\x04\x02\x00\x00"+field(fmt.Sprintf("%p", conn)))
	c.want(0x20)
	return c
}

func field(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

// write writes a packet of fewer than 16384 bytes.
func (c mqttClient) write(kind byte, body string) {
	c.t.Helper()
	b := append([]byte{kind, byte(len(body)) | 0x80, byte(len(body) >> 7)}, body...)
	if _, err := c.conn.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

func (c mqttClient) read() (kind byte, body []byte, err error) {
	if kind, err = c.r.ReadByte(); err != nil {
		return 0, nil, err
	}
	size, err := binary.ReadUvarint(c.r)
	if err != nil {
		return 0, nil, err
	}
	body = make([]byte, size)
	_, err = io.ReadFull(c.r, body)
	return kind, body, err
}

func (c mqttClient) want(kind byte) {
	c.t.Helper()
	if got, body, err := c.read(); err != nil || got != kind {
		c.t.Fatalf("got packet %#x %q, %v, want %#x", got, body, err, kind)
	}
}

func (a mqtt) send(t *testing.T, topic string, m any) {
	t.Helper()
	c, p := a.connect(t), m.(published)
	if p.flags&2 == 0 { // QoS 0 has no confirmation, so wait for a ping on the same connection
		c.write(0x30|p.flags, field(topic)+p.payload)
		c.write(0xc0, "")
		c.want(0xd0)
		return
	}
	c.write(0x30|p.flags, field(topic)+"\x00\x01"+p.payload)
	c.want(0x40)
}

func (a mqtt) subscribe(t *testing.T, topic string) func(time.Duration) string {
	t.Helper()
	c := a.connect(t)
	c.write(0x82, "\x00\x01"+field(topic)+"\x01")
	c.want(0x90)
	return func(wait time.Duration) string {
		_ = c.conn.SetReadDeadline(time.Now().Add(wait))
		kind, body, err := c.read()
		if err != nil || len(body) < 2 {
			return nothing
		}
		var x text
		n := 2 + int(binary.BigEndian.Uint16(body))
		x.line("topic", string(body[2:n]))
		x.line("quality of service", kind>>1&3)
		x.line("retained", kind&1 != 0)
		if kind>>1&3 > 0 {
			n += 2
		}
		x.line("payload", string(body[n:]))
		return x.String()
	}
}
