package duplex_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestSenderThatStallsInALargeMessageLosesItsTurn(t *testing.T) {
	for _, p := range protocols(t) {
		if p.name == "AMQP" {
			continue // its send encodes only one frame
		}
		synctest.Test(t, func(t *testing.T) {
			b := budget.New(0)
			n := solo.Start(t, broker.Config{Limits: broker.Limits{Budget: b}})
			server, client := connect()
			defer client.Close()
			ended := make(chan error)
			go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
			go io.Copy(io.Discard, client)
			request := p.send(strings.Repeat("x", budget.FreeInput*5/4))
			if _, err := client.Write(append(p.login, request[:len(request)-1]...)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if err := errors.Join(b.Hold(budget.Receive, nil).Resize(1), <-ended); !errors.Is(err, budget.ErrStalled) {
				t.Errorf("%s: got %v, want %v", p.name, err, budget.ErrStalled)
			}
		})
	}
}

func TestSenderThatWaitsForAFullQueueYieldsItsTurn(t *testing.T) {
	for _, p := range protocols(t) {
		if p.name != "STOMP" {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			b, policy := budget.New(0), broker.DefaultPolicy()
			policy.QueueMessages = 1
			n := solo.Start(t, broker.Config{Limits: broker.Limits{Budget: b, SendTimeout: time.Hour}, Policies: broker.Policies{Default: &broker.Entry{Policy: policy}}})
			server, client := connect()
			defer client.Close()
			ended := make(chan error, 1)
			go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
			go io.Copy(io.Discard, client)
			for _, input := range [][]byte{p.login, p.send("fills the queue"), p.send(strings.Repeat("x", budget.FreeInput*5/4))} {
				if _, err := client.Write(input); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			began := time.Now()
			if err := b.Hold(budget.Receive, ctx.Done()).Resize(1); err != nil || len(ended) > 0 || time.Since(began) == 0 {
				t.Errorf("the next turn returned %v after %s, and %d connections have ended", err, time.Since(began), len(ended))
			}
		})
	}
}
