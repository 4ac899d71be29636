package client_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
)

// TestTransactions runs more transactions on one connection than may be open at once, and rolls
// back every tenth.
func TestTransactions(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		const n = 1100
		s := u.subscribe(client.Spec{Destination: "/queue/in"})
		for i := range n {
			u.send("/queue/in", fmt.Sprint(i))
			d := u.receive(s, fmt.Sprint(i))[0]
			tx, err := u.Begin(u.ctx)
			u.must(err)
			u.must(tx.Send(&client.Message{Destination: "/queue/out", Persistent: true, Text: true, Body: d.Body}))
			u.must(tx.Ack(d))
			if i%10 > 0 {
				u.must(tx.Commit(u.ctx))
				continue
			}
			u.must(tx.Abort(u.ctx))
			u.must(d.Ack(u.ctx)) // after the rollback the client still holds the message
		}
		out := u.subscribe(client.Spec{Destination: "/queue/out", Prefetch: n})
		for i := range n {
			if i%10 > 0 {
				u.receive(out, fmt.Sprint(i))
			}
		}
	})
}

// TestTransactionEndsWithItsConnection cuts the connection during a transaction. The transaction
// must be rolled back and the message redelivered.
func TestTransactionEndsWithItsConnection(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		s := u.subscribe(client.Spec{Destination: "/queue/in"})
		u.send("/queue/in", "a")
		tx, err := u.Begin(u.ctx)
		u.must(err)
		u.must(tx.Ack(u.receive(s, "a")[0]))
		u.must(tx.Send(&client.Message{Destination: "/queue/in", Persistent: true, Text: true, Body: []byte("b")}))
		h.Cut()
		d := u.receive(s, "a+")[0]
		if err := tx.Commit(u.ctx); !errors.Is(err, client.ErrLost) {
			t.Errorf("commit returns %v", err)
		}
		u.must(d.Ack(u.ctx))
		u.send("/queue/in", "c")
		u.receive(s, "c")
	})
}

func TestTransactionOfRedeliveredMessagesCommits(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/in", "a", "b")
		s := u.subscribe(client.Spec{Destination: "/queue/in"})
		u.receive(s, "a", "b")
		h.Cut()
		again := u.receive(s, "a+", "b+")
		tx, err := u.Begin(u.ctx)
		u.must(err)
		u.must(errors.Join(tx.Ack(again[0]), tx.Ack(again[1]), tx.Commit(u.ctx)))
	})
}

func TestRefusedCommitReturnsItsInput(t *testing.T) {
	for _, scheme := range []string{"stomp", "tcp"} {
		cfg, p := master.Config{Limits: master.Limits{SendTimeout: -1}}, policy.Default()
		p.QueueMessages = 1
		cfg.Policies.Entries = []policy.Entry{{Pattern: "out", Policy: p}}
		u := openWith(t, cfg).dial(t, scheme, client.Options{})
		u.send("/queue/out", "full")
		u.send("/queue/in", "a", "b")
		s := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true})
		tx, err := u.Begin(u.ctx)
		u.must(err)
		u.must(tx.Ack(u.receive(s, "a")[0]))
		u.must(tx.Send(&client.Message{Destination: "/queue/out", Persistent: true}))
		if tx.Commit(u.ctx) == nil {
			t.Fatalf("%s: the commit has succeeded", scheme)
		}
		u.send("/queue/other", "the client is connected again")
		u.receive(s, "a+")
	}
}

func TestRefusedCommitKeepsAnOpenWireConnection(t *testing.T) {
	u := open(t).dial(t, "tcp", client.Options{})
	s := u.subscribe(client.Spec{Destination: "/temp-queue/in"})
	u.send("/temp-queue/in", "a", "b")
	d := u.receive(s, "a")[0]
	tx, err := u.Begin(u.ctx)
	u.must(err)
	u.must(tx.Ack(d))
	u.must(tx.Send(&client.Message{Destination: "/queue/out", Headers: []client.Header{{Name: "AMQ_SCHEDULED_CRON", Value: "never"}}}))
	if tx.Commit(u.ctx) == nil {
		t.Fatal("the commit has succeeded")
	}
	u.must(d.Ack(u.ctx))
	u.receive(s, "b")
}

// ActiveMQ would ignore the acknowledgement, and commit the rest of the transaction.
func TestLateAckEndsItsTransaction(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a")
		s := u.subscribe(client.Spec{Destination: "/queue/q"})
		held := u.receive(s, "a")[0]
		tx, err := u.Begin(u.ctx)
		u.must(err)
		u.must(tx.Send(&client.Message{Destination: "/queue/out", Body: []byte("result")}))
		u.must(s.Unsubscribe(u.ctx))
		if err := tx.Ack(held); !errors.Is(err, client.ErrUnsubscribed) {
			t.Errorf("Ack returns %v", err)
		}
		if tx.Commit(u.ctx) == nil {
			t.Error("the transaction was committed")
		}
		u.send("/queue/out", "next")
		u.receive(u.subscribe(client.Spec{Destination: "/queue/out"}), "next")
	})
}

func TestRolledBackTransactionCannotCommit(t *testing.T) {
	for _, end := range []func(*client.Tx, context.Context) error{(*client.Tx).Abort, (*client.Tx).Commit} {
		forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
			tx, err := u.Begin(u.ctx)
			u.must(err)
			u.must(tx.Send(&client.Message{Destination: "/remote-temp-queue/missing,/queue/q", Persistent: true}))
			_ = end(tx, u.ctx) // both roll back
			if tx.Commit(u.ctx) == nil {
				t.Error("Commit confirms messages that were rolled back")
			}
			if tx.Send(&client.Message{Destination: "/queue/q"}) == nil {
				t.Error("the ended transaction accepts a message")
			}
		})
	}
}

func TestBrowsedDeliveriesInATransaction(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("/queue/q", "a")
		s := u.subscribe(client.Spec{Destination: "/queue/q", Browse: true})
		tx, err := u.Begin(u.ctx)
		u.must(err)
		for range 2 { // the message and the end
			d, err := s.Receive(u.ctx)
			u.must(err)
			u.must(tx.Ack(d))
		}
		u.must(tx.Commit(u.ctx))
	})
}

func (u *user) begin() *client.Tx {
	u.t.Helper()
	tx, err := u.Begin(u.ctx)
	u.must(err)
	return tx
}

// A worker that begins its transaction first spends its idle time in it.
func TestTransactionWithoutWorkFollowsAReconnect(t *testing.T) {
	result := &client.Message{Destination: "/queue/out", Persistent: true, Text: true, Body: []byte("result")}
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		in, out := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true}), u.subscribe(client.Spec{Destination: "/queue/out"})
		acksFirst, sendsFirst := u.begin(), u.begin()
		h.Cut()
		u.send("/queue/in", "a", "b")
		u.must(errors.Join(acksFirst.Ack(u.receive(in, "a")[0]), acksFirst.Send(result), acksFirst.Commit(u.ctx)))
		d := u.receive(in, "b")[0]
		u.must(errors.Join(sendsFirst.Send(result), sendsFirst.Ack(d), sendsFirst.Commit(u.ctx)))
		u.receive(out, "result", "result")
	})
}

func TestTransactionIsLostWithItsDelivery(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		s := u.subscribe(client.Spec{Destination: "/queue/in"})
		u.send("/queue/in", "a")
		tx, d := u.begin(), u.receive(s, "a")[0]
		h.Cut()
		u.receive(s, "a+")
		_ = tx.Send(&client.Message{Destination: "/queue/in", Persistent: true})
		if ack, commit := tx.Ack(d), tx.Commit(u.ctx); !errors.Is(ack, client.ErrLost) || !errors.Is(commit, client.ErrLost) {
			t.Errorf("Ack returns %v, and Commit %v", ack, commit)
		}
		u.send("/queue/in", "b")
		u.receive(s, "b")
	})
}

// A commit would confirm two results for the message a.
func TestTransactionIsLostWithItsCumulativeBatch(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		s := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true})
		u.send("/queue/in", "a")
		tx := u.begin()
		u.receive(s, "a")
		h.Cut()
		again := u.receive(s, "a+")[0]
		if ack, commit := tx.Ack(again), tx.Commit(u.ctx); !errors.Is(ack, client.ErrLost) || !errors.Is(commit, client.ErrLost) {
			t.Errorf("Ack returns %v, and Commit %v", ack, commit)
		}
		tx = u.begin()
		u.must(errors.Join(tx.Ack(again), tx.Commit(u.ctx)))

		tx = u.begin() // an idle worker has no such batch
		h.Cut()
		u.send("/queue/in", "b")
		u.must(errors.Join(tx.Ack(u.receive(s, "b")[0]), tx.Commit(u.ctx)))
	})
}

// Behind an unanswered commit, an acknowledgement covers the aborted message b, but neither the rejected c nor the urgent e.
func TestCumulativeAckBehindACommitIsExact(t *testing.T) {
	h := open(t)
	u := h.dial(t, "tcp", client.Options{})
	u.send("/queue/in", "a", "b", "c", "d")
	u.must(u.Send(u.ctx, &client.Message{Destination: "/queue/in", Persistent: true, Body: []byte("e"), Headers: []client.Header{{Name: "priority", Value: "9"}}}))
	s := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true})
	all := u.receive(s, "a", "b", "c", "d", "e")
	first, aborted, second := u.begin(), u.begin(), u.begin()
	u.must(errors.Join(all[2].Nack(u.ctx), first.Ack(all[0]), aborted.Ack(all[1]), aborted.Abort(u.ctx)))
	atOnce, cancel := context.WithCancel(u.ctx)
	cancel()
	h.Hold(true, false)
	_ = first.Commit(atOnce)
	u.must(second.Ack(all[3]))
	h.Hold(false, false)
	u.must(errors.Join(second.Commit(u.ctx), s.Unsubscribe(u.ctx)))
	u.send("/queue/in", "last")
	u.receive(u.subscribe(client.Spec{Destination: "/queue/in"}), "e+", "last")
}

// The worker stops waiting for a commit that the broker refuses, and continues with the next messages.
func TestCumulativeAckSkipsAnUnansweredCommit(t *testing.T) {
	for _, next := range [][]string{{"b"}, {"b", "c"}} {
		cfg, p := master.Config{Limits: master.Limits{SendTimeout: -1}}, policy.Default()
		p.QueueMessages = 1
		cfg.Policies.Entries = []policy.Entry{{Pattern: "out", Policy: p}}
		h := openWith(t, cfg)
		u := h.dial(t, "tcp", client.Options{})
		u.send("/queue/out", "full")
		u.send("/queue/in", append([]string{"a"}, next...)...)
		s := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true})
		a, later := u.receive(s, "a")[0], u.receive(s, next...)
		atOnce, cancel := context.WithCancel(u.ctx)
		cancel()

		h.Hold(true, false) // the refusal waits behind the confirmation of this message
		u.must(u.SendAsync(u.ctx, &client.Message{Destination: "/queue/in", Persistent: true}, func(error) {}))
		first, second := u.begin(), u.begin()
		u.must(errors.Join(first.Ack(a), first.Send(&client.Message{Destination: "/queue/out", Persistent: true})))
		_ = first.Commit(atOnce)
		u.must(second.Ack(later[len(later)-1]))
		_ = second.Commit(atOnce)
		for h.Held() < 2 { // the message and the second commit
			u.must(u.ctx.Err())
			runtime.Gosched()
		}
		h.Hold(false, false)
		u.send("/queue/in", "last")
		u.must(s.Unsubscribe(u.ctx))
		u.receive(u.subscribe(client.Spec{Destination: "/queue/in"}), "a+")
	}
}

// A worker that drops its failed batch and receives again must get that batch, and not acknowledge it unseen.
func TestCumulativeSubscriptionReturnsAFailedBatch(t *testing.T) {
	result := &client.Message{Destination: "/queue/out"}
	for _, failure := range []string{"send", "ack", "commit", "abort"} {
		t.Run(failure, func(t *testing.T) {
			forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
				u.send("/queue/in", "a", "b")
				s, tx := u.subscribe(client.Spec{Destination: "/queue/in", Cumulative: true}), u.begin()
				last := u.receive(s, "a", "b")[1]
				if u.must(tx.Send(result)); failure != "abort" {
					h.Cut()
					last = u.receive(s, "a+", "b+")[1]
				}
				var err error
				switch failure {
				case "send":
					err = tx.Send(result)
				case "ack":
					err = tx.Ack(last)
				case "commit":
					err = tx.Commit(u.ctx)
				case "abort":
					u.must(errors.Join(tx.Ack(last), tx.Abort(u.ctx)))
				}
				if failure != "abort" && !errors.Is(err, client.ErrLost) {
					t.Fatalf("the transaction has returned %v", err)
				}
				u.send("/queue/in", "c")
				again := u.receive(s, "a+", "b+")
				if err := last.Ack(u.ctx); !errors.Is(err, client.ErrLost) {
					t.Errorf("the acknowledgement of a returned delivery has returned %v", err)
				}
				u.must(again[1].Ack(u.ctx))
				if d, err := s.Receive(u.ctx); err != nil || string(d.Body) != "c" {
					t.Errorf("received %v, %v", d, err)
				}
			})
		})
	}
}
