package duplex_test

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A worker is a client that consumes and sends on one connection.
type worker struct {
	*solo.Node
	tasks  sync.WaitGroup
	client *pipePair
	server dismissible
	output []byte // complete once ended is closed
	ended  chan struct{}
}

func startWorker(t *testing.T, p protocol, cfg master.Config) *worker {
	pipes, client := connect()
	w := &worker{Node: solo.Start(t, cfg), client: client, server: dismissible{pipes, make(chan duplex.Dismisser, 1)}, ended: make(chan struct{})}
	w.tasks.Go(func() { _ = p.serve(t.Context(), w.server, w.Broker) })
	w.tasks.Go(func() {
		defer close(w.ended)
		w.output, _ = io.ReadAll(client)
	})
	t.Cleanup(func() {
		client.Close()
		w.tasks.Wait()
	})
	w.write(p.login)
	return w
}

func (w *worker) write(input ...[]byte) {
	_, _ = w.client.Write(bytes.Join(input, nil)) // the callers' checks show a connection that has ended early
	synctest.Wait()
}

func encodeOpenWire(t *testing.T, d wire.Data) []byte {
	e := wire.NewEncoder()
	e.Use(wire.Options{Version: 12})
	b, err := e.Append(nil, d)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// subscription returns the input that subscribes to a queue.
func subscription(t *testing.T, protocol, queue string) []byte {
	switch protocol {
	case "STOMP":
		return []byte("SUBSCRIBE\nid:s\ndestination:/queue/" + queue + "\n\n\x00")
	case "MQTT":
		return nil // the login has one
	case "AMQP":
		b := amqpwire.AppendFrame(nil, 0, &amqpwire.Attach{Name: "in", Handle: 1, Role: amqpwire.RoleReceiver, Source: &amqpwire.Source{Address: amqpwire.Some(queue)}, Target: &amqpwire.Target{}}, nil)
		return amqpwire.AppendFrame(b, 0, &amqpwire.Flow{IncomingWindow: 100, OutgoingWindow: 100, Handle: amqpwire.Some[uint32](1), LinkCredit: amqpwire.Some[uint32](1)}, nil)
	}
	return encodeOpenWire(t, &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}, PrefetchSize: 1})
}

// acknowledgement returns the input that consumes the first delivery in the output of AMQP or OpenWire.
func acknowledgement(t *testing.T, protocol string, output []byte) []byte {
	if protocol == "AMQP" {
		return amqpwire.AppendFrame(nil, 0, &amqpwire.Disposition{Role: amqpwire.RoleReceiver, Settled: true, State: &amqpwire.Accepted{}}, nil)
	}
	for r := wire.NewReader(bytes.NewReader(output)); ; r.Use(wire.Options{Version: 12}) {
		d, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		if m, ok := d.(*wire.MessageDispatch); ok {
			return encodeOpenWire(t, &wire.MessageAck{ConsumerID: m.ConsumerID, Destination: m.Destination, AckType: wire.AckStandard, LastMessageID: m.Message.MessageID, MessageCount: 1})
		}
	}
}

// A send that asks for no answer waits for space, unless the configuration sets a timeout.
func TestUnconfirmedSendWaitsForSpace(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"default": 0, "configured timeout": 10 * time.Second} {
		for _, p := range protocols(t) {
			t.Run(name+"/"+p.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cfg := master.Config{Limits: master.Limits{SendTimeout: timeout}}
					limited := policy.Default()
					limited.QueueMessages = 2
					cfg.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: limited}}
					w := startWorker(t, p, cfg)
					w.write(p.send("1"), p.send("2"), unconfirmed(t, p.name))
					time.Sleep(25 * time.Second) // virtual time
					if blocked := len(w.Broker.Blocked()) == 1; blocked != (timeout == 0) {
						t.Errorf("the send is still blocked: %t", blocked)
					}
					w.Broker.Stop(broker.ErrNotMaster)
				})
			})
		}
	}
}

// After a planned disconnect has ignored a result, its input must stay in the queue.
// STOMP is tested with its dependent frames, and an MQTT session repeats the result.
func TestPlannedDisconnectKeepsTheInputOfAnIgnoredResult(t *testing.T) {
	for name, ignored := range map[string]bool{"ignored result": true, "no result": false} {
		for _, p := range protocols(t) {
			if p.name == "STOMP" || p.name == "MQTT" {
				continue
			}
			t.Run(name+"/"+p.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := startWorker(t, p, master.Config{})
					w.write(p.send("input"), subscription(t, p.name, "q"))
					w.tasks.Go(func() { (<-w.server.dismiss)(t.Context(), duplex.Departure{}) })
					if <-w.ended; ignored {
						w.write(p.send("result"))
					}
					w.write(acknowledgement(t, p.name, w.output))
					q, _ := w.Broker.Destination(message.Destination{Kind: message.Queue, Name: "q"})
					if b := q.Balance; b.Enqueued != 1 || (b.Pending == 1) != ignored {
						t.Errorf("the queue has the balance %+v", b)
					}
				})
			})
		}
	}
}
