package client

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// An openwireCodec reads and writes OpenWire on one connection.
type openwireCodec struct {
	protocol *openwire
	conn     *connection
	reader   *wire.Reader
	encoder  *wire.Encoder
	temps    map[wire.Destination]struct{} // temporary destinations created on this connection
}

// login negotiates the wire format, authenticates the client, and creates its session and
// producers.
func (p *openwire) login(l *connection) (codec, error) {
	c := &openwireCodec{protocol: p, conn: l, reader: wire.NewReader(deadlineReader{l}), encoder: wire.NewEncoder(), temps: map[wire.Destination]struct{}{}}
	l.codec = c // a command that arrives during the login may need a response
	l.readTimeout = p.opt.DialTimeout
	if err := c.negotiate(); err != nil {
		return nil, fmt.Errorf("log in: %w", err)
	}
	l.readTimeout = 0 // the broker is silent while it checks the password
	_ = l.netConn.SetReadDeadline(time.Time{})
	info := p.info()
	info.Head = head(l.c.nextReceipt())
	if err := c.call(info); err != nil {
		return nil, err
	}
	p.reconnect.Store(true)
	if l.inactivity > 0 { // a broker's shorter offer speeds up the keep-alives, but does not override the application's timeout
		l.readTimeout = time.Duration(p.offer().MaxInactivityDuration) * time.Millisecond
	}
	for _, d := range p.recentTemps() { // after a planned transfer, the broker keeps only those that the client creates again
		if err := l.write(d); err != nil {
			return nil, err
		}
	}
	return c, c.writeNow(&wire.SessionInfo{SessionID: p.session}, &wire.ProducerInfo{ProducerID: p.producer}, &wire.ProducerInfo{ProducerID: p.txProducer})
}

// negotiate exchanges WireFormatInfo commands, from which both sides derive the same wire format.
func (c *openwireCodec) negotiate() error {
	local := c.protocol.offer()
	info, err := local.Info()
	if err == nil {
		err = c.writeNow(info)
	}
	if err != nil {
		return err
	}
	d, err := c.reader.Read()
	if refused, ok := errors.AsType[*net.OpError](err); ok && refused.Op == "remote error" {
		return fmt.Errorf("the broker rejected the client certificate, or requires one: %w", err) // TLS 1.3 reports this only after the handshake
	}
	if err != nil {
		return fmt.Errorf("OpenWire handshake failed (check that this is an OpenWire port): %w", err)
	}
	answer, ok := d.(*wire.WireFormatInfo)
	if !ok {
		return fmt.Errorf("received %v instead of WireFormatInfo", d.Type())
	}
	agreed, err := wire.CompleteHandshake(local, answer, c.encoder, c.reader)
	if err != nil {
		return err
	}
	c.conn.inactivity, c.conn.beatInterval = agreed.Inactivity, agreed.Inactivity/3
	c.conn.heartbeat, c.conn.shutdownCommand = agreed.KeepAlive, agreed.Shutdown
	return nil
}

// writeNow writes commands directly. It is used before the connection's writer has started.
func (c *openwireCodec) writeNow(all ...wire.Data) error {
	var b []byte
	for _, d := range all {
		var err error
		if b, err = c.encoder.Append(b, d); err != nil {
			return err
		}
	}
	_, err := c.conn.netConn.Write(b)
	return err
}

// call writes a command and waits for its response.
func (c *openwireCodec) call(command wire.Command) error {
	if err := c.writeNow(command); err != nil {
		return err
	}
	for {
		h, err := c.read()
		switch {
		case err != nil:
			return fmt.Errorf("log in: %w", err)
		case h.refused != nil:
			return h.refused
		case h.receipt == receipt(command.Header().CommandID):
			return nil
		}
	}
}

func (c *openwireCodec) append(b []byte, p packet) (_ []byte, err error) {
	switch p := p.(type) {
	case *wire.Message:
		b, err = c.createTemps(b, p.Destination, p.ReplyTo)
		if err == nil {
			b, err = c.encoder.Append(b, p)
		}
	case *wire.ConsumerInfo:
		b, err = c.createTemps(b, p.Destination)
		if err == nil {
			b, err = c.encoder.Append(b, p)
		}
	case wire.Destination:
		b, err = c.createTemps(b, &p)
	case []wire.Command:
		for _, one := range p {
			if b, err = c.encoder.Append(b, one); err != nil {
				break
			}
		}
	default:
		b, err = c.encoder.Append(b, p.(wire.Data))
	}
	return b, err
}

// createTemps creates the client's temporary destinations before their first use on a connection.
func (c *openwireCodec) createTemps(b []byte, all ...*wire.Destination) ([]byte, error) {
	for _, d := range all {
		if d == nil || !strings.Contains(d.Name, c.protocol.connection.Value) {
			continue
		}
		for _, one := range split(d) {
			if !messageKinds[one.Kind].IsTemp() || !strings.HasPrefix(one.Name, c.protocol.connection.Value+":") {
				continue
			}
			c.protocol.useTemp(one)
			if _, known := c.temps[one]; known {
				continue
			}
			c.temps[one] = struct{}{}
			// The response is ignored. Without one, a refusal would end each connection that repeats the request.
			create := &wire.DestinationInfo{ResponseRequired: true, ConnectionID: c.protocol.connection, Destination: &one}
			var err error
			if b, err = c.encoder.Append(b, create); err != nil {
				return b, err
			}
		}
	}
	return b, nil
}

func (c *openwireCodec) read() (incoming, error) {
	d, err := c.reader.Read()
	if err != nil {
		return incoming{}, err
	}
	switch d := d.(type) {
	case *wire.MessageDispatch:
		return c.dispatched(d)
	case *wire.Response:
		return incoming{receipt: receipt(d.CorrelationID)}, nil
	case *wire.ExceptionResponse:
		// Once ActiveMQ disagrees with the count of a cumulative acknowledgement, it refuses the later ones too.
		refused := refusal(d.Exception)
		return incoming{receipt: receipt(d.CorrelationID), refused: refused, last: strings.HasPrefix(refused.Message, wording.UnmatchedAck)}, nil
	case *wire.ConnectionError:
		// The error names no request, so the outcome of every pending request is unknown.
		return incoming{}, connectionError{refusal(d.Exception)}
	case *wire.ConsumerControl:
		if d.Close {
			return incoming{}, errors.New("the broker closed a slow consumer")
		}
	case *wire.KeepAliveInfo:
		if d.ResponseRequired {
			return incoming{}, c.conn.write(&wire.KeepAliveInfo{})
		}
	case *wire.ShutdownInfo:
		return incoming{}, errors.New("the broker is shutting down")
	}
	return incoming{}, nil
}

// A connectionError ends a connection. It does not wrap its cause, which would pass for the refusal of a request.
type connectionError struct{ cause *ServerError }

func (e connectionError) Error() string { return "the broker reports: " + e.cause.Error() }

// Reported returns the broker's error.
func (e connectionError) Reported() *ServerError { return e.cause }

// dispatched converts a MessageDispatch command to a delivery. A command without a message marks
// the end of a queue browse.
func (c *openwireCodec) dispatched(d *wire.MessageDispatch) (incoming, error) {
	if d.ConsumerID == nil {
		return incoming{}, errors.New("received a message without a consumer ID")
	}
	h := incoming{number: int(d.ConsumerID.Value), delivery: &Delivery{conn: c.conn}}
	if d.Message == nil {
		h.delivery.End, h.delivery.Kind = true, NoBody
		h.delivery.Headers = header(header(nil, "destination", c.protocol.name(d.Destination)), "browser", "end")
		return h, nil
	}
	if d.Message.MessageID == nil {
		return incoming{}, errors.New("received a message without a message ID")
	}
	h.delivery.handle = &ackHandle{id: d.Message.MessageID, from: d.Destination, consumer: d.ConsumerID}
	h.delivery.Kind, h.delivery.Body = body(d.Message)
	h.delivery.Headers = c.protocol.headers(d, h.delivery.Kind, h.delivery.Body)
	h.delivery.contents = openwireContents{d.Message}
	return h, nil
}
