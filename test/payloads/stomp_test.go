package payloads

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"unicode/utf8"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

type stompClient string

func (stompClient) name() string { return "STOMP" }

type stompConn struct {
	t    *testing.T
	conn net.Conn
	r    *frame.Reader
}

func (s stompClient) connect(t *testing.T) stompConn {
	conn := dial(t, string(s))
	c := stompConn{t, conn, frame.NewReader(conn)}
	write(t, conn, []byte("CONNECT\naccept-version:1.2\nhost:h\n\n\x00"))
	c.want(frame.Connected)
	c.r.SetVersion(frame.V12)
	c.r.SetLimits(frame.Limits{Command: 100, Line: 4 << 20, Headers: 1000, Head: 8 << 20, Body: 4 << 20})
	return c
}

func (c stompConn) want(command string) *frame.Frame {
	c.t.Helper()
	f, err := c.r.Read()
	must(c.t, err)
	if f.Command != command {
		c.t.Fatalf("got %s %.200q, want %s", f.Command, f.Value("message"), command)
	}
	return &frame.Frame{Headers: slices.Clone(f.Headers), Body: bytes.Clone(f.Body)}
}

func (c stompConn) subscribe(id, consumer, more string) {
	write(c.t, c.conn, fmt.Appendf(nil, "SUBSCRIBE\nid:%s\ndestination:/queue/%s\nselector:%s\n%s\n\x00", id, queueOf(consumer), selector, more))
}

func (s stompClient) subscribe(t *testing.T) { s.createQueue(t, s.name()) }

func (s stompClient) createQueue(t *testing.T, consumer string) {
	c := s.connect(t)
	c.subscribe("1", consumer, "")
	write(t, c.conn, []byte("UNSUBSCRIBE\nid:1\nreceipt:r\n\n\x00"))
	c.want(frame.Receipt)
}

func (s stompClient) consume(t *testing.T) func() arrival {
	c := s.connect(t)
	c.subscribe("1", s.name(), "")
	return c.next
}

// compete starts two consumers on one queue, and returns a function that receives the next message
// of either.
func (s stompClient) compete(t *testing.T) func() arrival {
	c := s.connect(t)
	for _, id := range []string{"1", "2"} {
		c.subscribe(id, "group", "ack:client\nreceipt:r\n")
		c.want(frame.Receipt)
	}
	return c.next
}

func subscriptionOf(a arrival) string { return a.message.(*frame.Frame).Value("subscription") }

func (c stompConn) next() arrival {
	f := c.want(frame.Message)
	a := arrival{label: f.Value("label"), body: f.Body, message: f}
	for _, h := range f.Headers {
		if h.Name == "" || !utf8.ValidString(h.Name) || !utf8.ValidString(h.Value) { // [STOMP 1.2 Value Encoding, Augmented BNF]
			a.invalid = fmt.Errorf("the header %.30q:%.30q is invalid", h.Name, h.Value)
		}
	}
	return a
}

type stompSample struct {
	stompConn
	frame.Frame
}

func (s stompClient) producer(t *testing.T) func(*generator) sample {
	c := s.connect(t)
	return func(g *generator) sample {
		const longest = 10_000 // of a header line, with its escapes
		text := func(n int) string { return g.text(n, control, invalid) }
		f := frame.Frame{Command: frame.Send, Body: []byte(text(g.bodySize()))}
		if f.Counted = g.IntN(2) == 0; f.Counted {
			f.Body = g.bytes(g.bodySize())
		}
		for range g.IntN(8) {
			name := pick(g, g.name(longest/4, text), g.name(longest/4, text), "correlation-id", "type")
			if _, repeated := f.Get(name); !repeated && !slices.Contains([]string{"", "content-length", "destination", "message-id", "subscription"}, name) {
				f.Headers = append(f.Headers, frame.Header{Name: name, Value: "<" + text(g.valueSize(longest/4)) + ">"})
			}
		}
		return stompSample{c, f}
	}
}

func (s stompSample) send(e envelope) {
	f := s.Frame
	f.Headers = slices.Clone(f.Headers)
	add := func(name, value string) { f.Headers = append(f.Headers, frame.Header{Name: name, Value: value}) }
	add("destination", "/topic/"+topic)
	add("receipt", "r")
	add("label", e.label)
	add("colour", e.colour)
	add("JMSXGroupID", group)
	add("persistent", strconv.FormatBool(e.persistent))
	if e.expired {
		add("expires", "1")
	}
	if e.delay > 0 {
		add("AMQ_SCHEDULED_DELAY", fmt.Sprint(e.delay.Milliseconds()))
	}
	write(s.t, s.conn, f.Append(nil, frame.V12))
	s.want(frame.Receipt)
}

func (s stompSample) compare(received any, _ envelope) error {
	f := received.(*frame.Frame)
	err := same("the body", string(f.Body), string(s.Body))
	for _, h := range s.Headers {
		err = errors.Join(err, same(fmt.Sprintf("the header %.30q", h.Name), f.Value(h.Name), h.Value))
	}
	return err
}

func (s stompSample) portable() ([]byte, bool) { return s.Body, s.Counted || utf8.Valid(s.Body) }
