package beside

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestFrames plays each script of testdata/frames to both brokers. A script contains literal
// frames, and lines that wait for a frame:
//
//	a> SEND             send on connection a, which opens with its first frame
//	destination:/queue/q
//	receipt:1
//
//	hello^@
//	a<                  wait for the next frame on connection a
//
// ${name} in a frame expands to that header of the last MESSAGE. Both brokers must send the same
// frames, except for generated names and error texts. A script that begins with "differs: NAME"
// demonstrates that row of docs/reference/activemq.md. The brokers have different default delivery modes, so a SEND
// without one gets persistent:false, except in the script for that difference.
func TestFrames(t *testing.T) {
	addresses := brokers(t)
	each(t, "testdata/frames/*.txt", func(t *testing.T, _, script string) {
		compare(t, script, play(t, addresses[0], script, true), play(t, addresses[1], script, false))
	})
}

// compare checks that both brokers produced the same result for a script or file, unless the text
// declares a documented difference.
func compare(t *testing.T, text, theirs, ours string) {
	t.Helper()
	row := differs.FindStringSubmatch(text)
	switch {
	case row != nil && !inTable(t, row[1]):
		t.Errorf("docs/reference/activemq.md has no row %q", row[1])
	case row != nil && theirs == ours:
		t.Errorf("both brokers behave the same: the row %q may be out of date\n%s", row[1], ours)
	case row == nil && theirs != ours:
		t.Errorf("ActiveMQ:\n%s\nQuorate:\n%s", theirs, ours)
	}
}

var differs = regexp.MustCompile(`(?m)^(?:\s*<!-- )?differs: (.*?)(?: -->)?$`)

// inTable reports whether docs/reference/activemq.md has a row with the given name.
func inTable(t *testing.T, name string) bool {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/activemq.md")
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(page, []byte("\n| "+name+" |"))
}

const defaultModeRow = "differs: A `SEND` without the header `persistent`"

var deliveryMode = regexp.MustCompile(`(?m)^(persistent|JMSDeliveryMode):`)

// A player sends the frames of a script to one broker and records the responses.
type player struct {
	t           *testing.T
	address     string
	activeMQ    bool
	connections map[string]*connection
	last        map[string]string // headers of the last MESSAGE
	seen        strings.Builder
}

type connection struct {
	net.Conn
	in       *bufio.Reader
	previous map[string]string // headers of the last frame
}

func play(t *testing.T, address, script string, activeMQ bool) string {
	t.Helper()
	p := &player{t: t, address: address, activeMQ: activeMQ, connections: map[string]*connection{}, last: map[string]string{}}
	defer func() {
		for _, c := range p.connections {
			c.Close()
		}
	}()
	for rest := script; rest != ""; {
		line, after, _ := strings.Cut(rest, "\n")
		name, first, sends := strings.Cut(line, "> ")
		switch {
		case sends && !strings.Contains(name, " "):
			frame, next, _ := strings.Cut(first+"\n"+after, "^@")
			if rest, isSend := strings.CutPrefix(frame, "SEND\n"); isSend && !deliveryMode.MatchString(frame) && !strings.HasPrefix(script, defaultModeRow) {
				frame = "SEND\npersistent:false\n" + rest
			}
			p.send(name, frame)
			after = strings.TrimPrefix(next, "\n")
		case strings.HasSuffix(line, "<"):
			p.receive(strings.TrimSuffix(line, "<"))
		}
		rest = after
	}
	return p.seen.String()
}

func (p *player) send(name, frame string) {
	c := p.connections[name]
	if c == nil {
		conn, err := net.Dial("tcp", p.address)
		if err != nil {
			p.t.Fatal(err)
		}
		c = &connection{Conn: conn, in: bufio.NewReader(conn)}
		p.connections[name] = c
	}
	frame = os.Expand(frame, func(header string) string { return p.last[header] })
	if _, err := io.WriteString(c, frame+"\x00"); err != nil {
		fmt.Fprintf(&p.seen, "%s is closed\n", name)
	}
}

// brokerSpecific lists the headers whose values may differ between the brokers.
var brokerSpecific = []string{"session", "server", "message-id", "ack", "timestamp", "expires", "message", "heart-beat", "content-length"}

// temporary matches the name of a temporary destination, which ends in a generated number.
var temporary = regexp.MustCompile(`^(/remote-temp-\w+/).*`)

func (p *player) receive(name string) {
	c := p.connections[name]
	if err := c.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		p.t.Fatal(err)
	}
	command, headers, body, err := readFrame(c.in)
	if p.activeMQ && command == "MESSAGE" && strings.HasPrefix(headers["destination"], "/queue/") && maps.Equal(headers, c.previous) {
		command, headers, body, err = readFrame(c.in) // on a busy machine, ActiveMQ can dispatch a queue's message twice
	}
	c.previous = headers
	var late net.Error
	switch {
	case errors.As(err, &late) && late.Timeout():
		fmt.Fprintf(&p.seen, "%s: no frame received\n", name)
		return
	case err != nil:
		fmt.Fprintf(&p.seen, "%s is closed\n", name)
		return
	}
	fmt.Fprintf(&p.seen, "%s: %s", name, command)
	if command == "MESSAGE" {
		p.last = headers
	}
	if command == "ERROR" {
		headers, body = map[string]string{"receipt-id": headers["receipt-id"]}, ""
	}
	var names []string
	for h := range headers {
		names = append(names, h)
	}
	slices.Sort(names)
	for _, h := range names {
		value := temporary.ReplaceAllString(headers[h], "$1…")
		if slices.Contains(brokerSpecific, h) {
			value = "…"
		}
		fmt.Fprintf(&p.seen, " %s:%s", h, value)
	}
	fmt.Fprintf(&p.seen, " %q\n", body)
}

// readFrame reads a frame and skips line breaks before it.
func readFrame(in *bufio.Reader) (command string, headers map[string]string, body string, err error) {
	for command == "" {
		if command, err = in.ReadString('\n'); err != nil {
			return "", nil, "", err
		}
		command = strings.TrimSpace(strings.TrimLeft(command, "\x00"))
	}
	headers = map[string]string{}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return "", nil, "", err
		}
		name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		if !ok {
			break
		}
		if _, again := headers[name]; !again {
			headers[name] = value
		}
	}
	if n, err := strconv.Atoi(headers["content-length"]); err == nil {
		b := make([]byte, n+1)
		_, err = io.ReadFull(in, b)
		return command, headers, string(b[:n]), err
	}
	body, err = in.ReadString(0)
	return command, headers, strings.TrimSuffix(body, "\x00"), err
}
