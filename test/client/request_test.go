package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/client"
)

func text(s string) *client.Message { return &client.Message{Text: true, Body: []byte(s)} }

// ask starts a request. The result is the text of the reply or of the error.
func (u *user) ask(ctx context.Context, question string, headers ...client.Header) <-chan string {
	result := make(chan string, 1)
	go func() {
		if d, err := u.Request(ctx, &client.Message{Destination: "requests", Text: true, Body: []byte(question), Headers: headers}); err != nil {
			result <- err.Error()
		} else {
			result <- string(d.Body)
		}
	}()
	return result
}

func (u *user) expect(result <-chan string, want string) {
	u.t.Helper()
	if got := <-result; !strings.Contains(got, want) {
		u.t.Errorf("got %q, want %q", got, want)
	}
}

// TestManyOpenRequests answers more requests than the prefetch of the reply queue, in reverse order.
func TestManyOpenRequests(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		const n = 1200
		var results []<-chan string
		for i := range n {
			results = append(results, u.ask(u.ctx, fmt.Sprint(i)))
		}
		responder := h.dial(t, "tcp", client.Options{})
		s := responder.subscribe(client.Spec{Destination: "requests", Prefetch: n})
		var requests []*client.Delivery
		for range n {
			requests = append(requests, responder.next(s))
		}
		for i := range n {
			d := requests[n-1-i]
			responder.must(d.Reply(u.ctx, text("<"+string(d.Body)+">")))
			if d.Header("reply-to") != requests[0].Header("reply-to") {
				t.Fatalf("a second reply queue: %v", d.Headers)
			}
		}
		for i, result := range results {
			u.expect(result, fmt.Sprintf("<%d>", i))
		}
	})
}

func TestRequestIsRepeatedAfterAFailover(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		s := u.subscribe(client.Spec{Destination: "requests"})
		result := u.ask(u.ctx, "q")
		first := u.next(s)
		u.must(first.Ack(u.ctx)) // as if its reply had been lost
		h.Failover()
		second := u.next(s)
		if second.Header("correlation-id") != first.Header("correlation-id") {
			t.Errorf("%v was repeated as %v", first.Headers, second.Headers)
		}
		u.must(second.Reply(u.ctx, text("a")))
		u.expect(result, "a")
	})
}

func TestPermanentReplyQueue(t *testing.T) {
	for _, scheme := range []string{"stomp", "tcp"} {
		h := open(t)
		u := h.dial(t, scheme, client.Options{ReplyQueue: "queue://replies"})
		result := u.ask(u.ctx, "q")
		d := u.next(u.subscribe(client.Spec{Destination: "requests"}))
		h.Failover()
		u.must(d.Reply(u.ctx, &client.Message{Map: map[string]any{"answer": 42}}))
		u.expect(result, "42")
		if d.Header("reply-to") != "/queue/replies" {
			t.Errorf("%s: the request has the headers %v", scheme, d.Headers)
		}
	}
	for _, name := range []string{"topic://a", "a,b", "a.>", "/temp-queue/a"} {
		if _, err := client.Dial(t.Context(), "tcp://127.0.0.1:0", client.Options{ReplyQueue: name}); err == nil || !strings.Contains(err.Error(), "ReplyQueue") {
			t.Errorf("%s: Dial returns %v", name, err)
		}
	}
}

// TestCorrelationByMessageID uses the other convention of JMS, as a responder and as a requester.
func TestCorrelationByMessageID(t *testing.T) {
	u := open(t).dial(t, "tcp", client.Options{})
	s := u.subscribe(client.Spec{Destination: "requests"})
	result := u.ask(u.ctx, "q")
	d := u.next(s)
	u.must(d.Reply(u.ctx, &client.Message{Body: []byte("by ID"), Headers: []client.Header{{Name: "correlation-id", Value: d.Header("message-id")}}}))
	u.expect(result, "by ID")

	u.must(u.Send(u.ctx, &client.Message{Destination: "requests", Headers: []client.Header{{Name: "reply-to", Value: "answers"}}}))
	d = u.next(s)
	u.must(d.Reply(u.ctx, text("a")))
	if reply := u.next(u.subscribe(client.Spec{Destination: "answers"})); reply.Header("correlation-id") != d.Header("message-id") {
		t.Errorf("the reply to %v has the headers %v", d, reply.Headers)
	} else if err := reply.Reply(u.ctx, text("b")); !errors.Is(err, client.ErrNoReplyTo) {
		t.Errorf("a reply to the reply returns %v", err)
	}
}

func TestUnansweredRequests(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		responder := h.dial(t, "stomp", client.Options{})
		s := responder.subscribe(client.Spec{Destination: "requests"})
		id := client.Header{Name: "correlation-id", Value: "mine"}
		ctx, cancel := context.WithCancel(u.ctx)
		cancelled := u.ask(ctx, "q", id)
		d := responder.next(s)
		u.expect(u.ask(ctx, "q", id), "is waiting for its reply")
		u.expect(u.ask(ctx, "q", client.Header{Name: "reply-to", Value: "a"}), "its own reply-to")

		u.must(d.Reply(u.ctx, &client.Message{Headers: []client.Header{{Name: "correlation-id", Value: "wrong"}}}))
		later := u.ask(u.ctx, "q")
		u.must(responder.next(s).Reply(u.ctx, text("after the wrong one")))
		u.expect(later, "after the wrong one")
		cancel()
		u.expect(cancelled, `context canceled; a reply with the correlation-id "wrong"`)

		closed := u.ask(u.ctx, "q")
		d = responder.next(s)
		u.must(u.Close())
		u.expect(closed, client.ErrClosed.Error())
		u.must(d.Reply(u.ctx, text("too late")))
		u.must(d.Ack(u.ctx)) // the responder has kept its connection
	})
}

func TestConsume(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("q", "good", "bad", "in a transaction", "interrupted", "unread")
		ctx, cancel := context.WithCancel(u.ctx)
		defer cancel()
		err := u.Consume(ctx, client.Spec{Destination: "q"}, func(ctx context.Context, d *client.Delivery) error {
			switch string(d.Body) {
			case "bad":
				return errors.New("no")
			case "in a transaction":
				tx, err := u.Begin(ctx)
				u.must(err)
				u.must(errors.Join(tx.Ack(d), tx.Commit(ctx)))
			case "interrupted":
				cancel()
				return ctx.Err()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) || u.Stats().Connects != 1 {
			t.Errorf("Consume returns %v, with %+v", err, u.Stats())
		}
		u.receive(u.subscribe(client.Spec{Destination: "ActiveMQ.DLQ"}), "bad?")
		var left []string
		u.must(u.Consume(u.ctx, client.Spec{Destination: "q", Browse: true}, func(_ context.Context, d *client.Delivery) error {
			left = append(left, string(d.Body))
			return nil
		}))
		if got := strings.Join(left, " "); got != "interrupted unread" {
			t.Errorf("the queue has %q", got)
		}
	})
}

// With a prefetch of 1, a message that the client kept would stop the consumer.
func TestConsumeRejectsTheMessageOfAFailedTransaction(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("q", "aborted", "aborted without an error", "left open", "committed", "last")
		ctx, cancel := context.WithCancel(u.ctx)
		defer cancel()
		err := u.Consume(ctx, client.Spec{Destination: "q", Prefetch: 1}, func(ctx context.Context, d *client.Delivery) error {
			if string(d.Body) == "last" {
				cancel()
				return nil
			}
			tx, err := u.Begin(ctx)
			u.must(err)
			u.must(tx.Ack(d))
			switch string(d.Body) {
			case "aborted":
				u.must(tx.Abort(ctx))
			case "aborted without an error":
				return tx.Abort(ctx)
			case "committed":
				u.must(tx.Commit(ctx))
			}
			return errors.New("no")
		})
		if !errors.Is(err, context.Canceled) || u.Stats().Connects != 1 {
			t.Errorf("Consume returns %v, with %+v", err, u.Stats())
		}
		u.send("ActiveMQ.DLQ", "end")
		u.receive(u.subscribe(client.Spec{Destination: "ActiveMQ.DLQ"}), "aborted?", "aborted without an error?", "left open?", "end")
	})
}

func TestConsumeRejectsTheMessageOfARefusedCommit(t *testing.T) {
	u := open(t).dial(t, "tcp", client.Options{})
	u.send("q", "refused", "last")
	ctx, cancel := context.WithCancel(u.ctx)
	defer cancel()
	err := u.Consume(ctx, client.Spec{Destination: "q", Prefetch: 1}, func(ctx context.Context, d *client.Delivery) error {
		if string(d.Body) == "last" {
			cancel()
			return nil
		}
		tx, err := u.Begin(ctx)
		u.must(err)
		u.must(tx.Ack(d))
		u.must(tx.Send(&client.Message{Destination: "out", Headers: []client.Header{{Name: "AMQ_SCHEDULED_CRON", Value: "never"}}}))
		return tx.Commit(ctx)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Consume returns %v", err)
	}
	u.receive(u.subscribe(client.Spec{Destination: "ActiveMQ.DLQ"}), "refused?")
}

func TestConsumeContinuesAfterAFailover(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		u.send("q", "a")
		ctx, cancel := context.WithCancel(u.ctx)
		defer cancel()
		failover := sync.OnceFunc(h.Failover)
		err := u.Consume(ctx, client.Spec{Destination: "q"}, func(_ context.Context, d *client.Delivery) error {
			if failover(); d.Redelivered() {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Consume returns %v", err)
		}
	})
}
