package duplex_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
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

// blockSessions sends a message to a full queue on each session of one connection, and returns the number of blocked sends.
func blockSessions(t *testing.T, b *budget.Budget, sessions, size int) int {
	all, policy := protocols(t), broker.DefaultPolicy()
	p := all[slices.IndexFunc(all, func(p protocol) bool { return p.name == "OpenWire" })]
	policy.QueueMessages = 1
	n := solo.Start(t, broker.Config{Limits: broker.Limits{Budget: b, SendTimeout: time.Hour}, Policies: broker.Policies{Default: &broker.Entry{Policy: policy}}})
	server, client := connect()
	t.Cleanup(func() { client.Close() })
	go func() { _ = p.serve(t.Context(), server, n.Broker) }()
	go io.Copy(io.Discard, client)
	input := slices.Clone(p.login)
	for session := range int64(sessions + 1) { // the first fills the queue
		from := &wire.ProducerID{ConnectionID: "c", SessionID: session, Value: 1}
		input = append(input, encodeOpenWire(t, &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: from, MessageID: &wire.MessageID{ProducerID: from, ProducerSequenceID: 1},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Content: make([]byte, size)})...)
	}
	go client.Write(input)
	time.Sleep(5 * time.Second)
	return len(n.Broker.Blocked())
}

func TestBlockedSessionsTakeOneTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions, size = 8, 6 << 20 // their turns would exceed the pool
		b := budget.New(320 << 20)
		blocked, began := blockSessions(t, b, sessions, size), time.Now()
		if err := b.Hold(budget.Receive, nil).Resize(2 * size); err != nil || time.Since(began) > 0 || blocked != sessions {
			t.Errorf("the next turn returned %v after %s, and %d sends are blocked", err, time.Since(began), blocked)
		}
	})
}

func TestBlockedSessionsTakeQueueSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = budget.FreeInput / 2
		b := budget.New(20 << 20)
		fit := int(b.Of(limits.BlockedMemory)+duplex.Waiting) / size
		if blocked := blockSessions(t, b, 2*fit, size); blocked < fit-2 || blocked > fit+2 {
			t.Errorf("%d blocked sends are in memory, want about %d", blocked, fit)
		}
	})
}
