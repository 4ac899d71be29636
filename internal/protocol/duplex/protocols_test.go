package duplex_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	mqttwire "github.com/quorate/quorate/internal/codec/mqtt"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/amqp"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A protocol holds a server and pre-encoded client input. The input does not depend on the server's
// responses.
type protocol struct {
	name  string
	serve func(context.Context, net.Conn, broker.Broker) error
	login []byte
	send  func(body string) []byte // encodes a persistent message to "q" that requests a confirmation
	ask   []byte                   // a request that gets a response without a log entry
}

func protocols(t *testing.T) []protocol {
	return []protocol{
		{"OpenWire", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return openwire.Serve(ctx, c, b, openwire.Options{})
		}, openwireLogin(t), openwireMessage(t), openwireFlush(t)},
		{"STOMP", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return stomp.Serve(ctx, c, b, stomp.Options{})
		}, []byte("CONNECT\naccept-version:1.2\nclient-id:c\n\n\x00"), func(body string) []byte {
			return []byte("SEND\ndestination:/queue/q\npersistent:true\nreceipt:r\n\n" + body + "\x00")
		}, []byte("BEGIN\ntransaction:t\nreceipt:r\n\n\x00ABORT\ntransaction:t\nreceipt:r\n\n\x00")},
		{"AMQP", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return amqp.Serve(ctx, c, b, amqp.Options{WithoutSASL: true})
		}, amqpLogin(), amqpMessage(), amqpwire.AppendFrame(nil, 0, &amqpwire.Flow{IncomingWindow: 100, OutgoingWindow: 100, Echo: true}, nil)},
		{"MQTT", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return mqtt.Serve(ctx, c, b, mqtt.Options{})
		}, mqttLogin(), func(body string) []byte {
			return (&mqttwire.Publish{Topic: "q", QoS: 1, ID: 1, Payload: []byte(body)}).Append(nil, mqttwire.V311)
		}, (&mqttwire.Ping{Kind: mqttwire.TypePingreq}).Append(nil, mqttwire.V311)},
	}
}

func openwireLogin(t *testing.T) []byte {
	o := wire.Options{Version: 12}
	info, err := o.Info()
	if err != nil {
		t.Fatal(err)
	}
	e := wire.NewEncoder()
	b, err := e.Append(nil, info)
	if err != nil {
		t.Fatal(err)
	}
	e.Use(o)
	b, err = e.Append(b, &wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, ClientID: "c"})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func openwireMessage(t *testing.T) func(string) []byte {
	e := wire.NewEncoder()
	e.Use(wire.Options{Version: 12})
	n := int64(0)
	return func(body string) []byte {
		n++
		id := &wire.ProducerID{ConnectionID: "c", SessionID: 1, Value: 1}
		b, err := e.Append(nil, &wire.Message{
			CommandID: int32(n), ResponseRequired: true, Kind: wire.TypeBytesMessage, ProducerID: id, Persistent: true,
			MessageID: &wire.MessageID{ProducerID: id, ProducerSequenceID: n}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Content: []byte(body),
		})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
}

func openwireFlush(t *testing.T) []byte {
	e := wire.NewEncoder()
	e.Use(wire.Options{Version: 12})
	b, err := e.Append(nil, &wire.FlushCommand{ResponseRequired: true})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// mqttLogin returns a CONNECT and a SUBSCRIBE packet. The subscription makes the broker store the
// messages that the client publishes.
func mqttLogin() []byte {
	b := (&mqttwire.Connect{Version: mqttwire.V311, ClientID: "c"}).Append(nil, mqttwire.V311)
	return (&mqttwire.Subscribe{ID: 1, Filters: []mqttwire.Filter{{Topic: "q", QoS: 1}}}).Append(b, mqttwire.V311)
}

func amqpLogin() []byte {
	b := []byte(amqpwire.ProtocolAMQP)
	for _, body := range []amqpwire.Composite{
		&amqpwire.Open{ContainerID: "c"}, &amqpwire.Begin{IncomingWindow: 100, OutgoingWindow: 100},
		&amqpwire.Attach{Name: "q", Role: amqpwire.RoleSender, Source: &amqpwire.Source{}, Target: &amqpwire.Target{Address: amqpwire.Some("q")}, InitialDeliveryCount: amqpwire.Some[uint32](0)},
	} {
		b = amqpwire.AppendFrame(b, 0, body, nil)
	}
	return b
}

func amqpMessage() func(string) []byte {
	id := uint32(0)
	return func(body string) []byte {
		m := amqpwire.AppendMessage(nil, &amqpwire.Message{Header: &amqpwire.Header{Durable: amqpwire.Some(true)}, Body: amqpwire.Value{Value: body}})
		b, _ := amqpwire.AppendTransfer(nil, 0, &amqpwire.Transfer{DeliveryID: amqpwire.Some(id), DeliveryTag: []byte{1}}, m, 1<<20)
		id++
		return b
	}
}

// A pipePair has one pipe for each direction, so that each direction can be closed separately.
type pipePair struct {
	net.Conn // the reading side
	out      net.Conn
	flooding atomic.Bool // the client has requests that it could not write yet
}

func connect() (server, client *pipePair) {
	toServer, fromClient := net.Pipe()
	toClient, fromServer := net.Pipe()
	return &pipePair{Conn: toServer, out: fromServer}, &pipePair{Conn: toClient, out: fromClient}
}

func (h *pipePair) Write(b []byte) (int, error)        { return h.out.Write(b) }
func (h *pipePair) CloseWrite() error                  { return h.out.Close() }
func (h *pipePair) SetWriteDeadline(t time.Time) error { return h.out.SetWriteDeadline(t) }
func (h *pipePair) Close() error {
	h.out.Close()
	return h.Conn.Close()
}

const notReading = "while the client reads nothing"

// phases bring a connection into the states in which it may be closed.
var phases = map[string]func(n *solo.Node, c *pipePair, p protocol){
	"idle": func(_ *solo.Node, c *pipePair, p protocol) {
		go io.Copy(io.Discard, c)
	},
	"while a message is blocked": func(n *solo.Node, c *pipePair, p protocol) {
		go io.Copy(io.Discard, c)
		n.Hold(true, false)
		go c.Write(bytes.Join([][]byte{p.send(strings.Repeat("x", 3000)), p.send(strings.Repeat("x", 3000)), p.send("x")}, nil))
	},
	notReading: func(n *solo.Node, c *pipePair, p protocol) {
		c.flooding.Store(true)
		go func() {
			defer c.flooding.Store(false)
			for range 100 {
				if _, err := c.Write(p.send("x")); err != nil {
					return
				}
			}
			for range 100 { // far more than the limit on pending responses
				if _, err := c.Write(bytes.Repeat(p.ask, 1000)); err != nil {
					return
				}
			}
		}()
	},
}

const halfClose = "the client half-closes"

// ends are the ways in which a connection can close.
var ends = map[string]func(n *solo.Node, c *pipePair){
	"the client disconnects": func(_ *solo.Node, c *pipePair) { c.Close() },
	halfClose:                func(_ *solo.Node, c *pipePair) { c.CloseWrite() },
	"the master steps down":  func(n *solo.Node, _ *pipePair) { n.Broker.Stop(broker.ErrNotMaster) },
}

// TestEnds closes a connection in every way and in every phase. synctest fails the test if a
// goroutine leaks.
func TestEnds(t *testing.T) {
	for _, p := range protocols(t) {
		for phase, reach := range phases {
			for end, do := range ends {
				if phase == notReading && end == halfClose {
					continue // the client is alive and may still read
				}
				t.Run(p.name+"/"+phase+"/"+end, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						n := solo.Start(t, master.Config{Limits: master.Limits{InFlight: 4 << 10}})
						server, client := connect()
						done := make(chan struct{})
						go func() {
							_ = p.serve(t.Context(), server, n.Broker) // any result is acceptable
							close(done)
						}()
						go client.Write(p.login)
						synctest.Wait()
						reach(n, client, p)
						synctest.Wait()
						time.Sleep(time.Second) // virtual time; a second goroutine takes over reading
						if phase == notReading && !client.flooding.Load() {
							t.Error("the server has not paused reading")
						}
						do(n, client)
						time.Sleep(time.Minute)
						n.Hold(false, false) // blocked sends outlive their client
						<-done
						client.Close()
					})
				})
			}
		}
	}
}

// TestQueuedRequestsSurviveDisconnect checks that messages sent before a disconnect are stored once
// there is space. MQTT is excluded because it has only topics.
func TestQueuedRequestsSurviveDisconnect(t *testing.T) {
	for _, p := range protocols(t)[:3] {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{Limits: master.Limits{InFlight: 4 << 10}})
				server, client := connect()
				done := make(chan struct{})
				go func() {
					_ = p.serve(t.Context(), server, n.Broker) // the client disconnects
					close(done)
				}()
				go client.Write(p.login)
				synctest.Wait()
				phases["while a message is blocked"](n, client, p)
				time.Sleep(time.Second) // virtual time; all input has been read afterwards
				client.Close()
				synctest.Wait()
				n.Hold(false, false)
				<-done
				synctest.Wait()
				if got, _, err := n.Broker.Count(t.Context(), "q", master.Question{}); got != 3 || err != nil {
					t.Errorf("%d of 3 messages were stored: %v", got, err)
				}
			})
		})
	}
}

// A counter counts the bytes written to it.
type counter struct{ atomic.Int64 }

func (c *counter) Write(b []byte) (int, error) {
	c.Add(int64(len(b)))
	return len(b), nil
}

// TestHalfClosed checks that a client that writes requests and half-closes the connection still
// receives the responses.
func TestHalfClosed(t *testing.T) {
	for _, p := range protocols(t)[:2] {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{})
				server, client := connect()
				done := make(chan struct{})
				go func() {
					_ = p.serve(t.Context(), server, n.Broker)
					close(done)
				}()
				var got counter
				go io.Copy(&got, client)
				go client.Write(append(p.login, p.send("x")...)) // creates the queue
				synctest.Wait()
				n.Hold(true, false)
				go client.Write(p.send("x"))
				synctest.Wait()
				before := got.Load()
				client.CloseWrite()
				synctest.Wait()
				n.Hold(false, false)
				<-done
				if synctest.Wait(); got.Load() == before {
					t.Error("the client received no response")
				}
			})
		})
	}
}
