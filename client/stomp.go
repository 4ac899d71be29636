package client

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// stomp implements protocol for STOMP 1.2. Its packets are encoded frames.
type stomp struct {
	opt      *Options
	producer string // unique producer name for duplicate detection
}

func newStomp(o *Options) *stomp { return &stomp{opt: o, producer: rand.Text()} }

// deliveryLimits admit the messages of every protocol. An unreadable message would end each new connection.
var deliveryLimits = frame.Limits{Command: 1 << 10, Line: 16 << 20, Headers: 1 << 20, Head: 16 << 20, Body: math.MaxInt32}

// login sends CONNECT and reads CONNECTED.
func (p *stomp) login(l *connection) (codec, error) {
	o := p.opt
	host, _, _ := net.SplitHostPort(l.address)
	f := frame.Frame{Command: frame.Connect, Headers: []frame.Header{
		{Name: "accept-version", Value: "1.2"}, {Name: "host", Value: host},
		{Name: "heart-beat", Value: ms(o.HeartBeat[0]) + "," + ms(o.HeartBeat[1])},
	}}
	for _, h := range []frame.Header{{Name: "login", Value: o.Login}, {Name: "passcode", Value: o.Passcode}, {Name: "client-id", Value: o.ClientID}} {
		if h.Value != "" {
			f.Headers = append(f.Headers, h)
		}
	}
	if _, err := l.netConn.Write(f.Append(nil, frame.V10)); err != nil {
		return nil, err
	}
	r := frame.NewReader(deadlineReader{l})
	answer, err := r.Read()
	if err != nil {
		return nil, fmt.Errorf("log in: %w", err)
	}
	switch answer.Command {
	case frame.Connected:
	case frame.Error:
		return nil, serverError(answer)
	default:
		return nil, fmt.Errorf("log in: received %s instead of CONNECTED", answer.Command)
	}
	if v := answer.Value("version"); v != frame.V12.String() {
		return nil, fmt.Errorf("log in: the broker chose STOMP version %q, but this client requires 1.2", v)
	}
	r.SetVersion(frame.V12)
	r.SetLimits(deliveryLimits)
	return &stompCodec{conn: l, reader: r, quorate: strings.Contains(answer.Value("server"), "Quorate")}, l.heartBeats(answer.Value("heart-beat"))
}

// heartBeats negotiates the heart-beat intervals from the broker's heart-beat header [STOMP 1.2
// Heart-beating].
func (l *connection) heartBeats(v string) error {
	l.heartbeat = []byte{'\n'}
	if v == "" {
		return nil
	}
	x, y, _ := strings.Cut(v, ",")
	sends, err1 := strconv.ParseUint(x, 10, 31)
	wants, err2 := strconv.ParseUint(y, 10, 31)
	if err1 != nil || err2 != nil {
		return fmt.Errorf("log in: invalid heart-beat header %q", v)
	}
	if local := l.c.opt.HeartBeat[0]; local > 0 && wants > 0 {
		l.beatInterval = max(local, time.Duration(wants)*time.Millisecond)
	}
	if local := l.c.opt.HeartBeat[1]; local > 0 && sends > 0 {
		l.readTimeout = 2 * max(local, time.Duration(sends)*time.Millisecond)
	}
	return nil
}

func ms(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

func serverError(f *frame.Frame) *ServerError {
	return &ServerError{Message: f.Value("message"), Detail: strings.TrimSpace(string(f.Body))}
}

// String returns the value of the receipt header.
func (r receipt) String() string { return "r" + strconv.Itoa(int(r)) }

func parseReceipt(s string) receipt {
	n, _ := strconv.ParseInt(strings.TrimPrefix(s, "r"), 10, 32) // a missing or foreign receipt ID becomes 0
	return receipt(n)
}

// request encodes a frame with optional receipt and transaction headers.
func request(command string, r receipt, tx *Tx, headers ...frame.Header) packet {
	if tx != nil {
		headers = append(headers, tx.header())
	}
	if r != 0 {
		headers = append(headers, frame.Header{Name: "receipt", Value: r.String()})
	}
	f := frame.Frame{Command: command, Headers: headers}
	return f.Append(nil, frame.V12)
}

func (tx *Tx) header() frame.Header {
	return frame.Header{Name: "transaction", Value: "t" + strconv.Itoa(int(tx.number))}
}

// send encodes a SEND frame. A message outside a transaction carries a sequence number, so that the
// broker can detect a resend.
func (p *stomp) send(m outgoing, number uint64, tx *Tx, r receipt) (packet, error) {
	f := frame.Frame{Command: frame.Send, Headers: make([]frame.Header, 0, 6+len(m.headers)+len(m.properties))}
	f.Headers = append(f.Headers, frame.Header{Name: "destination", Value: m.destination})
	if m.persistent {
		f.Headers = append(f.Headers, frame.Header{Name: "persistent", Value: "true"})
	}
	if tx != nil {
		f.Headers = append(f.Headers, tx.header())
	} else {
		f.Headers = append(f.Headers, frame.Header{Name: "receipt", Value: r.String()},
			frame.Header{Name: frame.HeaderProducer, Value: p.producer},
			frame.Header{Name: frame.HeaderSequence, Value: strconv.FormatUint(number, 10)})
	}
	if err := cmp.Or(setStompBody(&f, &m), addStompHeaders(&f, &m)); err != nil {
		return nil, err
	}
	return f.Append(make([]byte, 0, 256+len(f.Body)), frame.V12), nil
}

func (p *stomp) messageID(packet) string { return "" }

func (p *stomp) subscribe(s *Subscription) (packet, error) {
	spec := &s.spec
	var headers []frame.Header
	add := func(name, value string) {
		if value != "" {
			headers = append(headers, frame.Header{Name: name, Value: value})
		}
	}
	add("id", strconv.Itoa(s.number))
	add("destination", spec.Destination)
	mode := "client-individual"
	if spec.Cumulative {
		mode = "client"
	}
	add("ack", mode)
	add(frame.HeaderFormat, "true")
	if spec.Prefetch > 0 {
		add("activemq.prefetchSize", strconv.Itoa(spec.Prefetch))
	}
	add("selector", spec.Selector)
	add("activemq.subscriptionName", spec.Durable)
	if spec.Browse {
		add("browser", "true")
	}
	return request(frame.Subscribe, s.receipt, nil, append(headers, spec.Headers...)...), nil
}

func (p *stomp) unsubscribe(s *Subscription, deletes bool, r receipt) packet {
	headers := []frame.Header{{Name: "id", Value: strconv.Itoa(s.number)}}
	if deletes {
		headers = append(headers, frame.Header{Name: frame.HeaderDelete, Value: "true"})
	}
	return request(frame.Unsubscribe, r, nil, headers...)
}

func (p *stomp) settle(d *Delivery, _ []received, refused bool, tx *Tx, r receipt) packet {
	command := frame.Ack
	if refused {
		command = frame.Nack
	}
	return request(command, r, tx, frame.Header{Name: "id", Value: d.handle.(string)})
}

func (p *stomp) transact(tx *Tx, s step, r receipt) packet {
	return request([...]string{begin: frame.Begin, commit: frame.Commit, abort: frame.Abort}[s], r, tx)
}

func (p *stomp) disconnect(_ []*Subscription, r receipt) packet {
	return request(frame.Disconnect, r, nil)
}

// A stompCodec reads and writes STOMP on one connection.
type stompCodec struct {
	conn    *connection
	reader  *frame.Reader
	quorate bool // the broker names each refused request that it can read
}

func (c *stompCodec) append(b []byte, p packet) ([]byte, error) {
	return append(b, p.([]byte)...), nil
}

func (c *stompCodec) read() (incoming, error) {
	f, err := c.reader.Read()
	if err != nil {
		return incoming{}, err
	}
	switch f.Command {
	case frame.Message:
		number, _ := strconv.Atoi(f.Value("subscription")) // a foreign ID becomes 0, which matches no subscription
		return incoming{number: number, delivery: stompDelivery(f, c.conn)}, nil
	case frame.Receipt:
		return incoming{receipt: parseReceipt(f.Value("receipt-id"))}, nil
	case frame.Error:
		r, refused := parseReceipt(f.Value("receipt-id")), serverError(f)
		harmless := reportsRepeatedAck(f) || r != 0 && refused.lacksDestination() // such as a reply to a requester that has left
		last := !harmless
		if last && c.quorate && f.Value("message") != wording.MalformedFrame {
			c.conn.otherCause.Store(true)
		}
		return incoming{receipt: r, refused: refused, last: last}, nil
	}
	return incoming{}, nil
}

// reportsRepeatedAck reports whether Quorate has refused to settle a delivery twice, which leaves the connection
// usable. The error is no confirmation, because the first acknowledgement may not be stored yet.
func reportsRepeatedAck(f *frame.Frame) bool {
	text := f.Value("message")
	return strings.HasPrefix(text, wording.UnexpectedAck) && strings.HasSuffix(text, wording.RepeatedAck)
}
