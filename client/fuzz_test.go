package client

import (
	"bytes"
	"net"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A recording is a connection that replays fixed input and discards all output.
type recording struct {
	net.Conn
	input *bytes.Reader
}

func (r recording) Read(p []byte) (int, error)         { return r.input.Read(p) }
func (r recording) Write(p []byte) (int, error)        { return len(p), nil }
func (r recording) Close() error                       { return nil }
func (r recording) SetReadDeadline(t time.Time) error  { return nil }
func (r recording) SetWriteDeadline(t time.Time) error { return nil }

// FuzzBroker feeds arbitrary broker output to a client that logs in and acknowledges every
// delivery.
func FuzzBroker(f *testing.F) {
	f.Add(true, openwireBroker(f))
	f.Add(false, []byte("CONNECTED\nversion:1.2\nheart-beat:10,10\n\n\x00"+
		"RECEIPT\nreceipt-id:r1\n\n\x00MESSAGE\nsubscription:1\nmessage-id:a\nack:1\ndestination:/queue/q\n\nbody\x00"+
		"MESSAGE\nsubscription:1\nbrowser:end\n\n\x00ERROR\nreceipt-id:r2\nmessage:no\n\nbecause\x00"))
	f.Fuzz(func(t *testing.T, openwire bool, input []byte) {
		c := &Client{opt: Options{}.withDefaults(), window: make(chan struct{}, 1)}
		c.mu.sends = make(map[receipt]*send)
		c.protocol = newStomp(&c.opt)
		if openwire {
			c.protocol = newOpenwire(&c.opt, &c.target)
		}
		l := &connection{c: c, netConn: recording{input: bytes.NewReader(input)}, address: "host:1", wake: make(chan struct{}, 1), broken: make(chan struct{}), lost: make(chan struct{})}
		var err error
		if l.codec, err = c.protocol.login(l); err != nil {
			return
		}
		s := &Subscription{c: c, number: 1, spec: Spec{Destination: "/queue/q"}, wake: make(chan struct{}, 1), ended: make(chan struct{})}
		c.mu.subs = []*Subscription{s}
		for err == nil {
			var h incoming
			if h, err = l.codec.read(); h.delivery == nil {
				continue
			}
			c.deliver(h.number, h.delivery)
			for len(s.mu.inbox) > 0 {
				d, err := s.Receive(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				_, _ = d.Properties()
				_, _ = d.Map()
				_ = d.AckAsync(nil)
				_ = d.AckAsync(func(error) {})
			}
		}
		l.write(c.protocol.unsubscribe(s, true, 3))
		l.write(c.protocol.disconnect(c.mu.subs, 4))
	})
}

// openwireBroker returns the output of a broker that accepts a login and delivers one message of
// each kind.
func openwireBroker(f *testing.F) []byte {
	e := wire.NewEncoder()
	o := wire.Options{Version: wire.Newest}
	info, err := o.Info()
	if err != nil {
		f.Fatal(err)
	}
	queue := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}
	id := &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "c", SessionID: 1, Value: 1}, ProducerSequenceID: 1, BrokerSequenceID: 7}
	all := []wire.Data{info, &wire.BrokerInfo{BrokerName: "b"}, &wire.Response{CorrelationID: 1}, &wire.KeepAliveInfo{ResponseRequired: true}}
	for _, kind := range []wire.Type{wire.TypeMessage, wire.TypeTextMessage, wire.TypeBytesMessage, wire.TypeMapMessage} {
		all = append(all, &wire.MessageDispatch{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: queue,
			Message: &wire.Message{Kind: kind, MessageID: id, Destination: queue, Content: []byte("\x00\x00\x00\x01a")}})
	}
	all = append(all, &wire.MessageDispatch{ConsumerID: &wire.ConsumerID{Value: 1}},
		&wire.ExceptionResponse{CorrelationID: 2, Exception: &wire.Throwable{Class: "javax.jms.JMSException", Message: "no"}},
		&wire.ConsumerControl{}, &wire.ShutdownInfo{})
	var b []byte
	for i, d := range all {
		if b, err = e.Append(b, d); err != nil {
			f.Fatal(err)
		}
		if i == 0 {
			e.Use(o)
		}
	}
	return b
}
