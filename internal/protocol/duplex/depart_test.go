package duplex_test

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	mqttwire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A dismissible is the server's end of a connection that supports planned disconnects.
type dismissible struct {
	*pipePair
	dismiss chan duplex.Dismisser
}

func (d dismissible) SetDismisser(f duplex.Dismisser) { d.dismiss <- f }

// unconfirmed returns a message to "q" that needs no confirmation. It is the third message of its
// connection.
func unconfirmed(t *testing.T, protocol string) []byte {
	switch protocol {
	case "STOMP":
		return []byte("SEND\ndestination:/queue/q\n\nx\x00")
	case "MQTT":
		return (&mqttwire.Publish{Topic: "q", Payload: []byte("x")}).Append(nil, mqttwire.V311)
	case "AMQP":
		m := wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: "x"}})
		b, _ := wire.AppendTransfer(nil, 0, &wire.Transfer{DeliveryID: wire.Some[uint32](2), DeliveryTag: []byte{1}, Settled: wire.Some(true)}, m, 1<<20)
		return b
	}
	e, id := openwire.NewEncoder(), &openwire.ProducerID{ConnectionID: "c", SessionID: 1, Value: 1}
	e.Use(openwire.Options{Version: 12})
	b, err := e.Append(nil, &openwire.Message{
		Kind: openwire.TypeBytesMessage, ProducerID: id, MessageID: &openwire.MessageID{ProducerID: id, ProducerSequenceID: 3},
		Destination: &openwire.Destination{Kind: openwire.TypeQueue, Name: "q"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A planned disconnect confirms the message in flight. After the end of the output, it executes a
// message that needs no confirmation, and skips one that the client will repeat.
func TestPlannedDisconnect(t *testing.T) {
	for _, p := range protocols(t) {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{})
				pipes, client := connect()
				server := dismissible{pipes, make(chan duplex.Dismisser, 1)}
				served := make(chan error, 1)
				go func() { served <- p.serve(t.Context(), server, n.Broker) }()
				var written counter
				output := make(chan []byte, 1)
				go func() {
					all, _ := io.ReadAll(io.TeeReader(client, &written)) // ends with the server's output
					output <- all
				}()
				write := func(b []byte) {
					if _, err := client.Write(b); err != nil {
						t.Error(err)
					}
					synctest.Wait()
				}
				write(p.login)
				write(p.send("first")) // creates the queue
				n.Hold(true, false)
				write(p.send("in flight"))
				before, began := written.Load(), time.Now()
				dismissed := make(chan struct{})
				go func() {
					(<-server.dismiss)(context.Background(), duplex.Departure{})
					close(dismissed)
				}()
				time.Sleep(100 * time.Millisecond) // virtual time
				if len(output) > 0 {
					t.Error("the output has ended before the confirmation")
				}
				n.Hold(false, false)
				all := <-output
				if int64(len(all)) == before {
					t.Error("the message in flight was not confirmed")
				}
				if p.name == "AMQP" && bytes.Contains(all, []byte{0, 0x53, byte(wire.TypeClose)}) {
					t.Error("the broker sent a Close, which delays the reconnect of Proton")
				}
				write(unconfirmed(t, p.name))
				write(p.send("repeated later"))
				client.Close()
				<-dismissed
				if err := <-served; err != nil || time.Since(began) > 200*time.Millisecond {
					t.Errorf("the connection ended after %v with %v", time.Since(began), err)
				}
				synctest.Wait()
				var enqueued uint64
				for _, d := range n.Broker.Destinations() {
					if d.Destination.Name == "q" {
						enqueued = max(enqueued, d.Balance.Enqueued)
					}
				}
				if enqueued != 3 {
					t.Errorf("%d messages were enqueued, want 3", enqueued)
				}
			})
		})
	}
}

// A client that neither reads nor closes delays a planned disconnect only briefly.
func TestPlannedDisconnectOfIdleClient(t *testing.T) {
	for _, p := range protocols(t) {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{})
				pipes, client := connect()
				defer client.Close()
				server := dismissible{pipes, make(chan duplex.Dismisser, 1)}
				served := make(chan error, 1)
				go func() { served <- p.serve(t.Context(), server, n.Broker) }()
				go client.Write(append(p.login, p.send("x")...))
				dismiss := <-server.dismiss
				synctest.Wait()
				began := time.Now()
				var cut atomic.Int64
				dismiss(context.Background(), duplex.Departure{Cut: &cut})
				if <-served; time.Since(began) > 2*time.Second || cut.Load() != 0 {
					t.Errorf("the disconnect took %v, and cut %d senders", time.Since(began), cut.Load())
				}
			})
		})
	}
}

func TestPlannedDisconnectReportsAClientThatKeepsSending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		pipes, client := connect()
		server := dismissible{pipes, make(chan duplex.Dismisser, 1)}
		var tasks sync.WaitGroup
		defer tasks.Wait()
		tasks.Go(func() { _ = stomp.Serve(t.Context(), server, n.Broker, stomp.Options{}) })
		tasks.Go(func() {
			for _, err := io.WriteString(client, "CONNECT\n\n\x00"); err == nil; time.Sleep(30 * time.Millisecond) {
				_, err = io.WriteString(client, "SEND\ndestination:/queue/q\n\n\x00")
			}
		})
		var cut atomic.Int64
		if (<-server.dismiss)(t.Context(), duplex.Departure{Cut: &cut}); cut.Load() != 1 {
			t.Errorf("the disconnect reports %d senders, want 1", cut.Load())
		}
	})
}

// STOMP frames that depend on a skipped frame are skipped too. Their errors would end the connection
// before the acknowledgements and sends that follow.
func TestPlannedDisconnectSkipsDependentFrames(t *testing.T) {
	const begin, subscribe = "BEGIN\ntransaction:t\n", "SUBSCRIBE\nid:s\ndestination:/queue/other\n"
	const end, withReceipt = "\n\x00", "receipt:r\n\n\x00"
	for name, c := range map[string]struct{ before, after string }{
		"SEND":        {"", begin + withReceipt + "SEND\ndestination:/queue/q\ntransaction:t\n" + end},
		"ABORT":       {"", begin + withReceipt + "ABORT\ntransaction:t\n" + end},
		"BEGIN":       {begin + end, "COMMIT\ntransaction:t\n" + withReceipt + begin + end},
		"ACK":         {"", "SEND\ndestination:/queue/q\n" + withReceipt + "ACK\nid:unknown\n" + end},
		"resent SEND": {"", "SEND\ndestination:/queue/q\n" + withReceipt + "SEND\ndestination:/queue/q\nduplicate-id:1\n" + end},
		"UNSUBSCRIBE": {"", subscribe + withReceipt + "UNSUBSCRIBE\nid:s\n" + end},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{})
				pipes, client := connect()
				server := dismissible{pipes, make(chan duplex.Dismisser, 1)}
				var tasks sync.WaitGroup
				tasks.Go(func() { _ = stomp.Serve(t.Context(), server, n.Broker, stomp.Options{}) })
				var output []byte
				tasks.Go(func() { output, _ = io.ReadAll(client) })
				write := func(frames string) {
					_, _ = io.WriteString(client, frames) // the checks below show a connection that has ended early
					synctest.Wait()
				}
				const confirmed = "SEND\ndestination:/queue/q\npersistent:true\n" + withReceipt
				write("CONNECT\naccept-version:1.2\n" + end + confirmed + c.before)
				n.Hold(true, false)
				write(confirmed) // keeps the output open
				tasks.Go(func() { (<-server.dismiss)(context.Background(), duplex.Departure{}) })
				synctest.Wait()
				write(c.after + string(unconfirmed(t, "STOMP")))
				n.Hold(false, false)
				tasks.Wait()
				client.Close()
				synctest.Wait()
				if bytes.Contains(output, []byte("ERROR")) {
					t.Errorf("the client received %q", output)
				}
				if !slices.ContainsFunc(n.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Destination.Name == "q" && d.Balance.Enqueued == 3 }) {
					t.Error("the queue has not received three messages")
				}
			})
		})
	}
}
