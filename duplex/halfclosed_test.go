package duplex_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A client that half-closes its socket while its sends are blocked gets an answer to each of them.
func TestHalfClosedWhileBlocked(t *testing.T) {
	for _, p := range protocols(t)[:2] {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := solo.Start(t, broker.Config{Limits: broker.Limits{InFlight: 4 << 10}})
				server, client := connect()
				over := make(chan struct{})
				go func() {
					_ = p.serve(t.Context(), server, n.Broker) // the answers are the result
					close(over)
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
				time.Sleep(8 * time.Second) // longer than the wait for answers that are not blocked
				n.Hold(false, false)
				<-over
				synctest.Wait()
				if all := got.Load() - before; answer == 0 || all < 3*answer {
					t.Errorf("%d bytes of answers, want three answers of %d bytes", all, answer)
				}
			})
		})
	}
}
