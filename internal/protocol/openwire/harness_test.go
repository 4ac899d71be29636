package openwire

import (
	"context"
	"fmt"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// serve starts a node that serves OpenWire, and returns the node and its address.
func serve(t testing.TB, cfg master.Config, o Options) (*solo.Node, string) {
	t.Helper()
	n := solo.Start(t, cfg)
	if o.Now == nil {
		// Broker sequences start at the login time, so the clock must advance between two logins.
		var readings atomic.Int64
		o.Now = func() time.Time { return time.Now().Add(time.Duration(readings.Add(1)) * time.Microsecond) }
	}
	return n, n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, n.Clients(), o) // tests observe errors through the client
	})
}

// A peer is a scripted client that imitates ActiveMQ's Java client.
type peer struct {
	t       testing.TB
	conn    net.Conn
	r       *wire.Reader
	e       *wire.Encoder
	id      string // connection ID
	broker  *wire.BrokerInfo
	command int32
	sent    int64
	queued  []*wire.MessageDispatch // deliveries that arrived before an awaited response
}

// The broker recognizes a client library by its wire format options.
var (
	javaOptions   = wire.Options{Version: wire.Newest, Tight: true, Cache: true, CacheSize: 1024, StackTrace: true, ProviderName: "ActiveMQ", MaxFrameSize: math.MaxInt64}
	dotNetOptions = wire.Options{Version: wire.Newest, Tight: true, Cache: true, CacheSize: 1024, StackTrace: true}
)

// dial connects and negotiates. The zero options stand for javaOptions.
func dial(t testing.TB, address string, o wire.Options) *peer {
	t.Helper()
	p := agree(t, address, o)
	p.broker = p.expect(wire.TypeBrokerInfo).(*wire.BrokerInfo)
	return p
}

// agree is dial without the wait for the BrokerInfo.
func agree(t testing.TB, address string, o wire.Options) *peer {
	t.Helper()
	conn := solo.Dial(t, address)
	p := &peer{t: t, conn: conn, r: wire.NewReader(conn), e: wire.NewEncoder()}
	if o.Version == 0 {
		o = javaOptions
	}
	info, err := o.Info()
	if err != nil {
		t.Fatal(err)
	}
	p.write(info)
	remote, err := p.expect(wire.TypeWireFormatInfo).(*wire.WireFormatInfo).Options()
	if err != nil {
		t.Fatal(err)
	}
	agreed := wire.Agree(o, remote)
	p.r.Use(agreed)
	p.e.Use(agreed)
	return p
}

// login connects, negotiates and logs in with a connection id.
func login(t testing.TB, address, id string, change ...func(*wire.ConnectionInfo)) *peer {
	t.Helper()
	return loginWith(t, address, id, javaOptions, change...)
}

// loginWith is login with other wire format options.
func loginWith(t testing.TB, address, id string, o wire.Options, change ...func(*wire.ConnectionInfo)) *peer {
	t.Helper()
	p := dial(t, address, o)
	p.id = id
	info := &wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}, ClientID: id, UserName: "user"}
	for _, f := range change {
		f(info)
	}
	p.mustSucceed(info)
	return p
}

func (p *peer) write(all ...wire.Data) {
	p.t.Helper()
	var b []byte
	for _, d := range all {
		var err error
		if b, err = p.e.Append(b, d); err != nil {
			p.t.Fatal(err)
		}
	}
	_ = p.conn.SetWriteDeadline(time.Now().Add(2 * time.Minute))
	if _, err := p.conn.Write(b); err != nil {
		p.t.Fatalf("write %v: %v", all[0].Type(), err)
	}
}

func (p *peer) read() (wire.Data, error) {
	_ = p.conn.SetReadDeadline(time.Now().Add(2 * time.Minute))
	return p.r.Read()
}

func (p *peer) expect(t wire.Type) wire.Data {
	p.t.Helper()
	d, err := p.read()
	if err != nil {
		p.t.Fatalf("waiting for %v: %v", t, err)
	}
	if d.Type() != t {
		p.t.Fatalf("got %v, want %v: %+v", d.Type(), t, d)
	}
	return d
}

// request sends a command that requires a response, and returns the response.
func (p *peer) request(d wire.Command) wire.Data {
	p.t.Helper()
	p.command++
	*d.Header() = wire.Head{CommandID: p.command, ResponseRequired: true}
	p.write(d)
	return p.response()
}

// response returns the next command that is not a delivery. It queues any deliveries that arrive
// first.
func (p *peer) response() wire.Data {
	p.t.Helper()
	for {
		got, err := p.read()
		if err != nil {
			p.t.Fatalf("waiting for response %d: %v", p.command, err)
		}
		if m, ok := got.(*wire.MessageDispatch); ok {
			p.queued = append(p.queued, m)
			continue
		}
		return got
	}
}

// mustSucceed sends a command and checks that it succeeds.
func (p *peer) mustSucceed(d wire.Command) {
	p.t.Helper()
	r, ok := p.request(d).(*wire.Response)
	if !ok || r.CorrelationID != p.command {
		p.t.Fatalf("%v was answered by %+v", d.Type(), r)
	}
}

// mustFail sends a command, checks that it fails, and returns the exception.
func (p *peer) mustFail(d wire.Command) *wire.Throwable {
	p.t.Helper()
	got := p.request(d)
	r, ok := got.(*wire.ExceptionResponse)
	if !ok || r.CorrelationID != p.command {
		p.t.Fatalf("%v was answered by %+v", d.Type(), got)
	}
	return r.Exception
}

// message returns a text message of session 1.
func (p *peer) message(queue, text string) *wire.Message {
	p.sent++
	producer := &wire.ProducerID{ConnectionID: p.id, SessionID: 1, Value: 1}
	return &wire.Message{Kind: wire.TypeTextMessage, ProducerID: producer, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}, Priority: 4,
		Persistent: true, Timestamp: 1, MessageID: &wire.MessageID{ProducerID: producer, ProducerSequenceID: p.sent}, Content: wire.AppendText(nil, []byte(text))}
}

// send sends text messages to a queue.
func (p *peer) send(queue string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.mustSucceed(p.message(queue, text))
	}
}

// consume creates a consumer in session 1.
func (p *peer) consume(queue string, number int64, prefetch int32) *wire.ConsumerID {
	p.t.Helper()
	id := &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: number}
	p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}, PrefetchSize: prefetch})
	return id
}

// next returns the next delivery.
func (p *peer) next() *wire.MessageDispatch {
	p.t.Helper()
	if len(p.queued) > 0 {
		d := p.queued[0]
		p.queued = p.queued[1:]
		return d
	}
	return p.expect(wire.TypeMessageDispatch).(*wire.MessageDispatch)
}

// receive reads deliveries and checks their texts. A suffix such as "+2" is the expected redelivery
// counter.
func (p *peer) receive(texts ...string) []*wire.MessageDispatch {
	p.t.Helper()
	var all []*wire.MessageDispatch
	for _, want := range texts {
		d := p.next()
		got := "nothing"
		if d.Message != nil {
			b, err := wire.DecodeText(d.Message.Content)
			if err != nil {
				p.t.Fatal(err)
			}
			got = string(b)
		}
		if d.RedeliveryCounter > 0 {
			got += fmt.Sprintf("+%d", d.RedeliveryCounter)
		}
		// "text+" accepts any count above 0. A master that stops may or may not log the count of an open delivery.
		if got != want && !(strings.HasSuffix(want, "+") && strings.HasPrefix(got, want)) {
			p.t.Fatalf("received %q, want %q", got, want)
		}
		all = append(all, d)
	}
	return all
}

// ack returns an acknowledgement for the range from the first to the last of the given deliveries.
func ack(kind wire.AckType, all ...*wire.MessageDispatch) *wire.MessageAck {
	first, last := all[0], all[len(all)-1]
	return &wire.MessageAck{ConsumerID: first.ConsumerID, Destination: first.Destination, AckType: kind,
		FirstMessageID: first.Message.MessageID, LastMessageID: last.Message.MessageID, MessageCount: int32(len(all))}
}

// duplicateAck returns the acknowledgement with which a Java client rejects a duplicate.
func duplicateAck(d *wire.MessageDispatch) *wire.MessageAck {
	a := ack(wire.AckPoison, d)
	a.PoisonCause = &wire.Throwable{Class: "java.lang.Throwable", Message: "Suppressing duplicate delivery on connection, consumer c:1:1"}
	return a
}
