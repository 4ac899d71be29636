package duplex_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// floodSize is a number of messages with floodBody that exceeds the queue space of a flooder's node.
const floodSize = 200

var floodBody = strings.Repeat("x", 100<<10)

// A resettable is the server's end of a connection whose peer can die while its input is unread.
type resettable struct {
	*pipePair
	probes bool // PeerClosed works, as on Linux
	reset  atomic.Bool
}

func (r *resettable) PeerClosed() bool { return r.probes && r.reset.Load() }

func (r *resettable) Write(b []byte) (int, error) {
	if r.reset.Load() {
		return 0, &net.OpError{Op: "write", Err: syscall.EPIPE}
	}
	return r.pipePair.Write(b)
}

// A flooder is a client that sends to "q", which holds two messages, without asking for confirmations.
type flooder struct {
	*solo.Node
	p       protocol
	server  *resettable
	client  *pipePair
	tasks   sync.WaitGroup
	written atomic.Bool // the node has read the whole flood
	ended   atomic.Bool // the node has closed the connection
}

func startFlooder(t *testing.T, p protocol, consumes bool) *flooder {
	limited := policy.Default()
	limited.QueueMessages = 2
	cfg := master.Config{Limits: master.Limits{Budget: budget.New(limits.BaseMemory / 20)}}
	cfg.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: limited}}
	pipes, client := connect()
	f := &flooder{Node: solo.Start(t, cfg), p: p, server: &resettable{pipePair: pipes, probes: true}, client: client}
	f.tasks.Go(func() {
		_ = p.serve(t.Context(), f.server, f.Clients()) // the tests check the queue
		f.ended.Store(true)
	})
	f.tasks.Go(func() { _, _ = io.Copy(io.Discard, client) })
	t.Cleanup(func() {
		client.Close()
		f.tasks.Wait()
	})
	f.write(p.login)
	if consumes {
		f.write(bytes.Replace(subscription(t, p.name, "q"), []byte("id:s\n"), []byte("id:s\nack:client\n"), 1))
	}
	return f
}

func (f *flooder) write(b []byte) {
	_, _ = f.client.Write(b) // the callers' checks show a connection that has ended early
	time.Sleep(time.Second)  // virtual time
}

// flood starts to write n messages and then last.
func (f *flooder) flood(t *testing.T, n int, last []byte) {
	var all []byte
	for i := range int64(n) {
		switch id := (&wire.ProducerID{ConnectionID: "c", SessionID: 1, Value: 1}); f.p.name {
		case "STOMP":
			all = append(all, "SEND\ndestination:/queue/q\n\n"+floodBody+"\x00"...)
		default:
			all = append(all, encodeOpenWire(t, &wire.Message{
				Kind: wire.TypeBytesMessage, ProducerID: id, MessageID: &wire.MessageID{ProducerID: id, ProducerSequenceID: i + 1},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Persistent: true, Content: []byte(floodBody),
			})...)
		}
	}
	f.tasks.Go(func() {
		_, err := f.client.Write(append(all, last...))
		f.written.Store(err == nil)
	})
}

func (f *flooder) queue() master.DestinationStats {
	q, _ := f.Broker.Destination(message.Destination{Kind: message.Queue, Name: "q"})
	return q
}

// wantAll consumes "q" on another connection, and checks that it has had n messages.
func (f *flooder) wantAll(t *testing.T, n int) {
	t.Helper()
	stomp := protocols(t)[1]
	server, reader := connect()
	defer reader.Close()
	f.tasks.Go(func() { _ = stomp.serve(t.Context(), server, f.Clients()) })
	f.tasks.Go(func() { _, _ = io.Copy(io.Discard, reader) })
	if _, err := reader.Write(append([]byte("CONNECT\naccept-version:1.2\n\n\x00"), subscription(t, "STOMP", "q")...)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	if b := f.queue().Balance; int(b.Enqueued) != n || b.Pending != 0 {
		t.Errorf("the queue has the balance %+v, want %d consumed messages", b, n)
	}
}

// An AMQP client gets no credit for a flood, and an MQTT client does not consume from queues.
func forFloodingProtocols(t *testing.T, test func(*testing.T, protocol)) {
	for i, name := range []string{"OpenWire", "STOMP"} {
		solo.Run(t, name, func(t *testing.T) { test(t, protocols(t)[i]) })
	}
}

func TestDeadClientReturnsItsDeliveriesWhileItIsUnread(t *testing.T) {
	forFloodingProtocols(t, func(t *testing.T, p protocol) {
		f := startFlooder(t, p, true)
		f.flood(t, floodSize, subscription(t, p.name, "later"))
		time.Sleep(time.Second)
		if q := f.queue(); f.written.Load() || q.Consumers != 1 {
			t.Fatalf("the node has read everything, or the queue has %d consumers", q.Consumers)
		}
		f.server.reset.Store(true)
		time.Sleep(3 * time.Second)
		if n := f.queue().Consumers; n != 0 {
			t.Errorf("the queue still has %d consumers", n)
		}
		time.Sleep(6 * time.Minute)
		f.wantAll(t, floodSize)
		if q, _ := f.Broker.Destination(message.Destination{Kind: message.Queue, Name: "later"}); q.Consumers != 0 {
			t.Error("the dead client has opened another consumer")
		}
		f.client.Close()
		if time.Sleep(10 * time.Second); !f.ended.Load() {
			t.Error("the connection is still open after its last request")
		}
	})
}

// The client has no heart-beats, and its socket shows nothing until the node writes to it.
func TestProbeFindsADeadClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		f := startFlooder(t, protocols(t)[1], false)
		f.write(subscription(t, "STOMP", "in"))
		f.server.probes = false
		f.flood(t, floodSize, nil)
		time.Sleep(time.Second)
		f.server.reset.Store(true)
		time.Sleep(10 * time.Second)
		if q, _ := f.Broker.Destination(message.Destination{Kind: message.Queue, Name: "in"}); q.Consumers != 0 {
			t.Error("the dead client is still a consumer")
		}
		f.wantAll(t, floodSize)
	})
}

func TestBlockedSendsOutliveTheirClientWithoutATimeLimit(t *testing.T) {
	forFloodingProtocols(t, func(t *testing.T, p protocol) {
		f := startFlooder(t, p, false)
		f.flood(t, 5, nil)
		time.Sleep(time.Second)
		f.client.Close()
		time.Sleep(6 * time.Minute)
		f.wantAll(t, 5)
	})
}

func TestSendsPassALimitOnlyIfTheyBlockTheirOwnAcknowledgements(t *testing.T) {
	for name, c := range map[string]struct {
		consumes, passes bool
		messages         int
	}{
		"unread consumer":       {consumes: true, passes: true, messages: floodSize},
		"unread producer":       {messages: floodSize},
		"consumer that is read": {consumes: true, messages: 5},
	} {
		t.Run(name, func(t *testing.T) {
			forFloodingProtocols(t, func(t *testing.T, p protocol) {
				f := startFlooder(t, p, c.consumes)
				f.flood(t, c.messages, nil)
				time.Sleep(3 * time.Minute)
				if pending := f.queue().Balance.Pending; (pending > 2) != c.passes || c.passes && !f.written.Load() {
					t.Errorf("%d messages are pending; all input is read: %t", pending, f.written.Load())
				}
				f.client.Close()
				if f.written.Load() {
					f.wantAll(t, c.messages)
				}
			})
		})
	}
}
