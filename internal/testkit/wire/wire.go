// Package wire is a low-level STOMP client for tests that must see every frame and handle broken
// connections themselves. Its STOMP implementation shares no code with the broker, so that a bug in
// one cannot mask the same bug in the other. DialOpenWire and DialAMQP provide the same interface
// over OpenWire and AMQP, and DialMQTT exchanges MQTT packets.
package wire

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Frame is one STOMP 1.2 frame.
type Frame struct {
	Command string
	Headers map[string]string
	Body    []byte
}

// A Conn is a client connection. Read and Write may be called concurrently.
type Conn struct {
	net.Conn
	r    *bufio.Reader
	idle time.Duration
}

// The client requests heart-beats at this interval, and a read fails after idleTimeout without
// data. This is how a well-configured client detects a hung host.
const (
	heartBeat   = "0,400"
	idleTimeout = 1200 * time.Millisecond
)

// NoHeartBeats is a value for the header heart-beat in Dial, DialOpenWire and DialAMQP. Neither side
// then expects heart-beats, and reads have no timeout.
const NoHeartBeats = "0,0"

// idleTimeoutOf returns the read timeout for a login with the given headers, or 0 for none.
func idleTimeoutOf(headers map[string]string) time.Duration {
	if headers["heart-beat"] == NoHeartBeats {
		return 0
	}
	return idleTimeout
}

// Dial connects and logs in. The timeout applies to each of the two steps.
func Dial(addr string, timeout time.Duration, headers ...string) (*Conn, error) {
	if idleTimeoutOf(pairs(headers)) == 0 {
		return dial(addr, timeout, 64<<10, 0, headers)
	}
	return dial(addr, timeout, 64<<10, idleTimeout, append([]string{"heart-beat", heartBeat}, headers...))
}

// DialIdle is like Dial for tests with thousands of mostly idle connections. It uses a small buffer
// and requests a heart-beat only every ten seconds.
func DialIdle(addr string, timeout time.Duration, headers ...string) (*Conn, error) {
	return dial(addr, timeout, 1<<10, 25*time.Second, append([]string{"heart-beat", "0,10000"}, headers...))
}

func dial(addr string, timeout time.Duration, buffer int, idle time.Duration, headers []string) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: nc, r: bufio.NewReaderSize(nc, buffer)}
	if err := nc.SetDeadline(time.Now().Add(timeout)); err != nil {
		nc.Close()
		return nil, err
	}
	err = c.Write("CONNECT", nil, slices.Concat(headers, []string{"accept-version", "1.2", "host", "test"})...) // the first of two values applies
	if err == nil {
		var f *Frame
		if f, err = c.Read(); err == nil && f.Command != "CONNECTED" {
			err = fmt.Errorf("%s: %s", f.Command, f.Headers["message"])
		}
	}
	if err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	c.idle = idle
	return c, nil
}

var escape = strings.NewReplacer("\\", "\\\\", "\n", "\\n", "\r", "\\r", ":", "\\c")
var unescape = strings.NewReplacer("\\\\", "\\", "\\n", "\n", "\\r", "\r", "\\c", ":")

// NoLength is a value for the header content-length that omits the header. The broker then takes the
// body for a text.
const NoLength = "none"

// Append appends an encoded frame to b. headers alternates names and values. A frame with a body
// gets a content-length, unless that header is given with the value NoLength.
func Append(b []byte, command string, body []byte, headers ...string) []byte {
	b = append(append(b, command...), '\n')
	counted := body != nil
	for i := 0; i+1 < len(headers); i += 2 {
		if headers[i] == "content-length" && headers[i+1] == NoLength {
			counted = false
			continue
		}
		b = append(b, escape.Replace(headers[i])...)
		b = append(b, ':')
		b = append(b, escape.Replace(headers[i+1])...)
		b = append(b, '\n')
	}
	if counted {
		b = append(b, "content-length:"+strconv.Itoa(len(body))+"\n"...)
	}
	return append(append(append(b, '\n'), body...), 0)
}

// More reports whether part of the next frame is already buffered. It must not be called
// concurrently with Read.
func (c *Conn) More() bool {
	b, _ := c.r.Peek(c.r.Buffered())
	return len(bytes.TrimLeft(b, "\r\n")) > 0
}

// Write sends one frame.
func (c *Conn) Write(command string, body []byte, headers ...string) error {
	_, err := c.Conn.Write(Append(nil, command, body, headers...))
	return err
}

// Read returns the next frame, skipping heart-beats.
func (c *Conn) Read() (*Frame, error) {
	line := ""
	for line == "" {
		if c.idle > 0 {
			if err := c.SetReadDeadline(time.Now().Add(c.idle)); err != nil {
				return nil, err
			}
		}
		l, err := c.r.ReadString('\n')
		if err != nil {
			return nil, err
		}
		line = strings.TrimRight(l, "\r\n")
	}
	f := &Frame{Command: line, Headers: map[string]string{}}
	for {
		l, err := c.r.ReadString('\n')
		if err != nil {
			return nil, err
		}
		if l = strings.TrimRight(l, "\r\n"); l == "" {
			break
		}
		k, v, _ := strings.Cut(l, ":")
		if _, ok := f.Headers[k]; !ok {
			f.Headers[unescape.Replace(k)] = unescape.Replace(v)
		}
	}
	var err error
	if n, ok := f.Headers["content-length"]; ok {
		length, bad := strconv.Atoi(n)
		if bad != nil {
			return nil, bad
		}
		f.Body = make([]byte, length+1)
		_, err = io.ReadFull(c.r, f.Body)
	} else {
		f.Body, err = c.r.ReadBytes(0)
	}
	if err != nil {
		return nil, err
	}
	f.Body = bytes.TrimSuffix(f.Body, []byte{0})
	return f, nil
}
