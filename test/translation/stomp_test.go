package translation

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// stomp is the address of a broker's STOMP port. Its send method takes a frame.Frame without a
// destination.
type stomp string

func (stomp) name() string { return "STOMP" }

type stompClient struct {
	t    *testing.T
	conn net.Conn
	r    *frame.Reader
}

func (s stomp) connect(t *testing.T) stompClient {
	t.Helper()
	conn := dial(t, string(s))
	c := stompClient{t, conn, frame.NewReader(conn)}
	c.write("CONNECT\naccept-version:1.2\nhost:h\n\n\x00")
	c.want("CONNECTED")
	c.r.SetVersion(frame.V12)
	return c
}

func (c stompClient) write(raw string) {
	c.t.Helper()
	if _, err := c.conn.Write([]byte(raw)); err != nil {
		c.t.Fatal(err)
	}
}

func (c stompClient) want(command string) *frame.Frame {
	c.t.Helper()
	f, err := c.r.Read()
	if err != nil || f.Command != command {
		c.t.Fatalf("got %+v, %v, want %s", f, err, command)
	}
	return f
}

func (s stomp) send(t *testing.T, topic string, m any) {
	t.Helper()
	f := m.(frame.Frame)
	f.Command = "SEND"
	f.Headers = append(slices.Clone(f.Headers), frame.Header{Name: "destination", Value: "/topic/" + topic}, frame.Header{Name: "receipt", Value: "r"})
	c := s.connect(t)
	c.write(string(f.Append(nil, frame.V12)))
	c.want("RECEIPT")
}

func (s stomp) subscribe(t *testing.T, topic string) func(time.Duration) string {
	t.Helper()
	return s.selecting(t, topic, "")
}

func (s stomp) selecting(t *testing.T, topic, headers string) func(time.Duration) string {
	t.Helper()
	c := s.connect(t)
	c.write("SUBSCRIBE\nid:1\nack:auto\nreceipt:r\n" + headers + "destination:/topic/" + topic + "\n\n\x00")
	c.want("RECEIPT")
	return func(wait time.Duration) string {
		_ = c.conn.SetReadDeadline(time.Now().Add(wait))
		f, err := c.r.Read()
		if err != nil {
			return nothing
		}
		return printFrame(f)
	}
}

func printFrame(f *frame.Frame) string {
	var x text
	slices.SortFunc(f.Headers, func(a, b frame.Header) int { return strings.Compare(a.Name, b.Name) })
	for _, h := range f.Headers {
		switch n, _ := strconv.ParseInt(h.Value, 10, 64); h.Name {
		case "subscription":
		case "timestamp", "expires":
			x.line(h.Name, moment(n))
		default:
			x.line(h.Name, h.Value)
		}
	}
	x.line("body", string(f.Body))
	return x.String()
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	return conn
}

// Selectors see the fields and properties of an AMQP message by their names in JMS.
func TestSelectors(t *testing.T) {
	protocols := serve(t)
	for i, selector := range []string{
		"JMSMessageID = 'ID:m-1'", "JMSCorrelationID = 'AMQP_ULONG\\c7'", "JMSType = 't-1' AND JMSPriority = 8", "number > 4 AND colour IN ('red')",
		"JMS_AMQP_ContentType = 'text/plain'", "JMSXGroupID = 'g-1'", "JMSDeliveryMode = 'PERSISTENT'", "JMSReplyTo = 'queue\\c//answers'",
	} {
		topic := "S" + strconv.Itoa(i)
		next := protocols[1].(stomp).selecting(t, topic, "selector:"+selector+"\n")
		for _, body := range []string{"other", "wanted"} {
			m := &wire.Message{Body: wire.Value{Value: body}}
			if body == "wanted" {
				m.Header = &wire.Header{Durable: wire.Some(true), Priority: wire.Some(uint8(8))}
				m.Properties = &wire.Properties{MessageID: "m-1", CorrelationID: uint64(7), Subject: wire.Some("t-1"), GroupID: wire.Some("g-1"),
					ContentType: wire.Some(wire.Symbol("text/plain")), ReplyTo: wire.Some("queue://answers")}
				m.ApplicationProperties = wire.Map{{Key: "number", Value: uint8(5)}, {Key: "colour", Value: wire.Symbol("red")}}
			}
			protocols[2].send(t, topic, m)
		}
		if got := next(patience); !strings.Contains(got, `body: "wanted"`) {
			t.Errorf("%s selects\n%s", selector, got)
		}
	}
}

// millis formats a time as Unix milliseconds, as STOMP headers do.
func millis(at time.Time) string { return strconv.FormatInt(at.UnixMilli(), 10) }
