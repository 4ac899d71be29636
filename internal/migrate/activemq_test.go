package migrate

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// asActiveMQ returns an address at which the broker identifies itself as ActiveMQ.
func (s *testBroker) asActiveMQ(name string) Broker {
	return s.imitateActiveMQ(openwire.Options{BrokerName: name})
}

// imitateActiveMQ is asActiveMQ with options. Unlike Quorate, ActiveMQ responds to a request for its jobs only after
// the last reply. A proxy therefore sends a marker after the request, and turns its delivery into the response.
func (s *testBroker) imitateActiveMQ(o openwire.Options) Broker {
	address := s.node.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, conn, s.node.Broker, o) // the client reports any error
	})
	return Broker{URL: proxy(&testBroker{t: s.t, URL: address}, func(near, far net.Conn) {
		const marker = "end of the list"
		var request atomic.Int32
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		go client.relay(server, func(d wire.Data) []wire.Data {
			m, ok := d.(*wire.Message)
			if !ok || m.ReplyTo == nil || !strings.Contains(string(m.Properties), "BROWSE") {
				return []wire.Data{d}
			}
			request.Store(m.CommandID)
			return []wire.Data{m, &wire.Message{Kind: wire.TypeMessage, ProducerID: m.ProducerID, MessageID: m.MessageID, Destination: m.ReplyTo, CorrelationID: marker}}
		})
		server.relay(client, func(d wire.Data) []wire.Data {
			if r, ok := d.(*wire.Response); ok && r.CorrelationID == request.Load() {
				return nil
			}
			if m, ok := d.(*wire.MessageDispatch); ok && m.Message != nil && m.Message.CorrelationID == marker {
				d = &wire.Response{CorrelationID: request.Load()}
			}
			return []wire.Data{d}
		})
	})}
}

// A wireEnd is one connection of a proxy that decodes the commands. An error closes it, which the client reports.
type wireEnd struct {
	net.Conn
	reader  *wire.Reader
	encoder *wire.Encoder
	sending sync.Mutex
}

func openWireEnd(conn net.Conn) *wireEnd {
	e, offer := &wireEnd{Conn: conn, reader: wire.NewReader(conn), encoder: wire.NewEncoder()}, wire.HandshakeOffer(0)
	own, _ := offer.Info()
	e.send(own)
	d, _ := e.reader.Read()
	if info, ok := d.(*wire.WireFormatInfo); !ok {
		e.Close()
	} else if _, err := wire.CompleteHandshake(offer, info, e.encoder, e.reader); err != nil {
		e.Close()
	}
	return e
}

func (e *wireEnd) send(d wire.Data) {
	e.sending.Lock()
	defer e.sending.Unlock()
	b, err := e.encoder.Append(nil, d)
	if err == nil {
		_, err = e.Write(b)
	}
	if err != nil {
		e.Close()
	}
}

// relay replaces each command with the result of edit, until the connection ends.
func (e *wireEnd) relay(to *wireEnd, edit func(wire.Data) []wire.Data) {
	defer to.Close()
	for d, err := e.reader.Read(); err == nil; d, err = e.reader.Read() {
		for _, d := range edit(d) {
			to.send(d)
		}
	}
}

// editReplies returns an address of an imitated ActiveMQ whose commands pass through edit.
func (s *testBroker) editReplies(edit func(wire.Data) []wire.Data) Broker {
	return Broker{URL: proxy(&testBroker{t: s.t, Broker: s.asActiveMQ("old")}, func(near, far net.Conn) {
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		go client.relay(server, func(d wire.Data) []wire.Data { return []wire.Data{d} })
		server.relay(client, edit)
	})}
}

// screenMessages returns an address of an imitated ActiveMQ that refuses a message if screen returns an exception class.
// It numbers the replies of all lists consecutively.
func (s *testBroker) screenMessages(screen func(*wire.Message) (class string)) Broker {
	return Broker{URL: proxy(&testBroker{t: s.t, Broker: s.asActiveMQ("old")}, func(near, far net.Conn) {
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		go client.relay(server, func(d wire.Data) []wire.Data {
			if m, ok := d.(*wire.Message); ok {
				if class := screen(m); class != "" {
					client.send(&wire.ExceptionResponse{CorrelationID: m.CommandID, Exception: &wire.Throwable{Class: class}})
					return nil
				}
			}
			return []wire.Data{d}
		})
		var replies int64
		server.relay(client, func(d wire.Data) []wire.Data {
			if m, ok := d.(*wire.MessageDispatch); ok && m.Message != nil && m.Message.Destination.Kind == wire.TypeTempTopic {
				replies++
				m.Message.MessageID.ProducerSequenceID = replies
			}
			return []wire.Data{d}
		})
	})}
}

// withProbes returns an address of an imitated ActiveMQ at which a probe reaches only its own destination. A probe
// with all the diverted properties reaches nothing.
func (s *testBroker) withProbes(b Broker, diverted ...wire.Property) Broker {
	return Broker{URL: proxy(&testBroker{t: s.t, Broker: b}, func(near, far net.Conn) {
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		var advised *wire.ConsumerID
		go client.relay(server, func(d wire.Data) []wire.Data {
			if c, ok := d.(*wire.ConsumerInfo); ok && strings.HasPrefix(c.Destination.Name, expiredAdvisories) {
				advised = c.ConsumerID
			}
			m, ok := d.(*wire.Message)
			if !ok || !isProbe(m) || m.Expiration != 1 {
				return []wire.Data{d}
			}
			name := expiredAdvisories + map[bool]string{true: "Topic.", false: "Queue."}[isTopic(*m.Destination)] + m.Destination.Name
			all, _ := wire.DecodeMap(m.Properties)
			if diverted == nil || slices.ContainsFunc(diverted, func(p wire.Property) bool { return !slices.Contains(all, p) }) {
				client.send(&wire.MessageDispatch{ConsumerID: advised, Message: &wire.Message{Kind: wire.TypeMessage, Destination: topic(name), DataStructure: m}})
			}
			client.send(&wire.Response{CorrelationID: m.CommandID})
			return nil
		})
		server.relay(client, func(d wire.Data) []wire.Data { return []wire.Data{d} })
	})}
}

func hasAction(m *wire.Message, action string) bool {
	return *m.Destination == *schedulerTopic && strings.Contains(string(m.Properties), action)
}
