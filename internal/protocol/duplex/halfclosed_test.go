package duplex_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	mqttwire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A client that half-closes its socket while its sends are blocked gets an answer to each of them.
func TestHalfClosedWhileBlocked(t *testing.T) {
	for _, p := range protocols(t)[:2] {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{Limits: master.Limits{InFlight: 4 << 10}})
				server, client := connect()
				done := make(chan struct{})
				go func() {
					_ = p.serve(t.Context(), server, n.Broker) // the test checks only the responses
					close(done)
				}()
				var got counter
				go io.Copy(&got, client)
				write := func(frames ...[]byte) int64 {
					go client.Write(bytes.Join(frames, nil))
					time.Sleep(time.Second) // virtual time; a second goroutine takes over the reading
					return got.Load()
				}
				loggedIn := write(p.login)
				answer := write(p.send("x")) - loggedIn
				n.Hold(true, false)
				large := strings.Repeat("x", 3000)
				before := write(p.send(large), p.send(large), p.send("x"))
				client.CloseWrite()
				time.Sleep(8 * time.Second) // longer than the broker waits for requests that are not blocked
				n.Hold(false, false)
				<-done
				synctest.Wait()
				if all := got.Load() - before; answer == 0 || all < 3*answer {
					t.Errorf("%d bytes of answers, want three answers of %d bytes", all, answer)
				}
			})
		})
	}
}

// An MQTT client that half-closes its socket gets a PUBACK for each message, whether the message waits
// for space or only for the log.
func TestHalfClosedMQTT(t *testing.T) {
	for name, body := range map[string]string{"blocked": strings.Repeat("x", 3000), "not blocked": "x"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := protocols(t)[3]
				n := solo.Start(t, master.Config{Limits: master.Limits{InFlight: 4 << 10}})
				server, client := connect()
				go func() { _ = p.serve(t.Context(), server, n.Broker) }() // the test checks only the responses
				got := make(chan []byte)
				go func() {
					all, _ := io.ReadAll(client) // until the server closes the connection
					got <- all
				}()
				go client.Write(p.login)
				time.Sleep(time.Second) // virtual time
				n.Hold(true, false)
				go client.Write(bytes.Repeat(p.send(body), 3))
				time.Sleep(time.Second)
				client.CloseWrite()
				time.Sleep(8 * time.Second)
				n.Hold(false, false)
				puback := (&mqttwire.Ack{Kind: mqttwire.TypePuback, ID: 1}).Append(nil, mqttwire.V311)
				if acks := bytes.Count(<-got, puback); acks != 3 {
					t.Errorf("%d PUBACKs, want 3", acks)
				}
			})
		})
	}
}
