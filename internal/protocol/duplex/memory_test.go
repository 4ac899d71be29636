package duplex_test

import (
	"context"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestSenderThatStallsInALargeMessageLosesItsTurn(t *testing.T) {
	for _, p := range protocols(t) {
		if p.name == "AMQP" {
			continue // its send encodes only one frame
		}
		synctest.Test(t, func(t *testing.T) {
			b := budget.New(0)
			n := solo.Start(t, master.Config{Limits: master.Limits{Budget: b}})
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

func TestOversizedSendIsRefusedAfterTheEarlierOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		server, client := connect()
		defer client.Close()
		go stomp.Serve(t.Context(), server, n.Broker, stomp.Options{MaxBody: 1000})
		const send = "SEND\ndestination:/queue/q\npersistent:true\nreceipt:"
		go io.WriteString(client, "CONNECT\naccept-version:1.2\n\n\x00"+send+"small\n\nx\x00"+send+"large\ncontent-length:1001\n\n")
		answers, err := io.ReadAll(client)
		if !regexp.MustCompile(`(?s)RECEIPT\nreceipt-id:small.*ERROR.*receipt-id:large.*limit of 1000`).Match(answers) {
			t.Errorf("got %q, %v", answers, err)
		}
	})
}

func TestSenderThatWaitsForAFullQueueYieldsItsTurn(t *testing.T) {
	for _, p := range protocols(t) {
		if p.name != "STOMP" {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			b, settings := budget.New(0), policy.Default()
			settings.QueueMessages = 1
			n := solo.Start(t, master.Config{Limits: master.Limits{Budget: b, SendTimeout: time.Hour}, Policies: policy.Set{Default: &policy.Entry{Policy: settings}}})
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

func TestBlockedSessionsTakeOneTurn(t *testing.T) {
	all := protocols(t)
	p := all[slices.IndexFunc(all, func(p protocol) bool { return p.name == "OpenWire" })]
	synctest.Test(t, func(t *testing.T) {
		const memory = 320 << 20
		b, settings := budget.New(memory), policy.Default()
		settings.QueueMessages = 1
		n := solo.Start(t, master.Config{Limits: master.Limits{Budget: b, SendTimeout: time.Hour}, Policies: policy.Set{Default: &policy.Entry{Policy: settings}}})
		server, client := connect()
		defer client.Close()
		go func() { _ = p.serve(t.Context(), server, n.Broker) }()
		go io.Copy(io.Discard, client)
		const sessions, size = 8, 6 << 20 // their turns would exceed the pool
		input := slices.Clone(p.login)
		for session := range int64(sessions + 1) { // the first fills the queue
			from := &wire.ProducerID{ConnectionID: "c", SessionID: session, Value: 1}
			input = append(input, encodeOpenWire(t, &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: from, MessageID: &wire.MessageID{ProducerID: from, ProducerSequenceID: 1},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Content: make([]byte, size)})...)
		}
		go client.Write(input)
		time.Sleep(time.Second)
		began := time.Now()
		if err := b.Hold(budget.Receive, nil).Resize(2 * size); err != nil || time.Since(began) > 0 || len(n.Broker.Blocked()) != sessions {
			t.Errorf("the next turn returned %v after %s, and %d sends are blocked", err, time.Since(began), len(n.Broker.Blocked()))
		}
	})
}

// Hundreds of producers at a full queue wait in their sockets. Others still send, and no message is lost.
func TestWaitingProducersStayWithinTheBudget(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const producers, size, memory = 200, 200 << 10, 24 << 20
		p := protocols(t)[1]
		b, limited := budget.NewOfSize(limits.BaseMemory, memory), policy.Default()
		limited.QueueMessages = 1
		cfg := master.Config{Limits: master.Limits{Budget: b}}
		cfg.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: limited}}
		f := &flooder{Node: solo.Start(t, cfg)}
		var read atomic.Int64
		var clients []net.Conn
		start := func(send []byte) {
			server, client := connect()
			clients = append(clients, client)
			f.tasks.Go(func() { _ = p.serve(t.Context(), server, f.Clients()) })
			f.tasks.Go(func() { _, _ = io.Copy(io.Discard, client) })
			f.tasks.Go(func() {
				for part := range slices.Chunk(append([]byte("CONNECT\naccept-version:1.2\n\n\x00"), send...), 4<<10) {
					n, _ := client.Write(part) // wantAll shows a lost message
					read.Add(int64(n))
				}
			})
		}
		for range producers {
			start(p.send(strings.Repeat("x", size)))
		}
		time.Sleep(3 * time.Second)
		if n, used := read.Load(), b.Used(budget.Requests); n > memory || used > memory {
			t.Errorf("the node has read %d bytes and charged %d, want at most %d", n, used, memory)
		}
		start([]byte("SEND\ndestination:/queue/other\n\nsmall\x00"))
		time.Sleep(time.Second)
		if q, _ := f.Broker.Destination(message.Destination{Kind: message.Queue, Name: "other"}); q.Pending != 1 {
			t.Error("a small message to another queue has not arrived")
		}
		f.wantAll(t, producers)
		for _, c := range clients {
			c.Close()
		}
		if f.tasks.Wait(); b.Used(budget.Requests) != 0 {
			t.Errorf("%d bytes were not released", b.Used(budget.Requests))
		}
	})
}
