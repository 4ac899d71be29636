package amqp

import (
	"context"
	"errors"
	"fmt"
	"testing"

	client "github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// goSession opens a session with the go-amqp client library.
func goSession(ctx context.Context, t testing.TB, address string) *client.Session {
	t.Helper()
	conn := must[*client.Conn](t)(client.NewConn(ctx, solo.Dial(t, address), &client.ConnOptions{SASLType: client.SASLTypePlain("user", "secret")}))
	t.Cleanup(func() { conn.Close() })
	return must[*client.Session](t)(conn.NewSession(ctx, nil))
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// TestGoClient sends and receives with go-amqp. It covers ordering, multi-frame messages and every
// outcome.
func TestGoClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{MaxFrame: 600})
		ctx := testContext(t)
		s := goSession(ctx, t, address)
		to := must[*client.Sender](t)(s.NewSender(ctx, "orders", nil))
		bodies := []string{"rejected", "released", "failed", fmt.Sprintf("%01000d", 1), "last"}
		for _, body := range bodies {
			m := client.NewMessage([]byte(body))
			m.Header = &client.MessageHeader{Durable: true}
			check(t, to.Send(ctx, m, nil))
		}
		from := must[*client.Receiver](t)(s.NewReceiver(ctx, "queue://orders", &client.ReceiverOptions{Credit: 1}))
		next := func(body string, failed uint32) *client.Message {
			t.Helper()
			m := must[*client.Message](t)(from.Receive(ctx, nil))
			count := uint32(0)
			if m.Header != nil {
				count = m.Header.DeliveryCount
			}
			if got := string(m.GetData()); got != body || count != failed {
				t.Fatalf("got %.20q after %d failures, want %.20q after %d", got, count, body, failed)
			}
			return m
		}
		check(t, from.RejectMessage(ctx, next("rejected", 0), nil))
		check(t, from.ReleaseMessage(ctx, next("released", 0)))
		check(t, from.AcceptMessage(ctx, next("released", 0)))
		for n := range uint32(10) { // as in ActiveMQ, there is no redelivery limit; the client decides when to stop
			check(t, from.ModifyMessage(ctx, next("failed", n), &client.ModifyMessageOptions{DeliveryFailed: true}))
		}
		check(t, from.AcceptMessage(ctx, next("failed", 10)))
		for _, body := range bodies[3:] {
			check(t, from.AcceptMessage(ctx, next(body, 0)))
		}
		from = must[*client.Receiver](t)(s.NewReceiver(ctx, "ActiveMQ.DLQ", nil))
		next("rejected", 0)
	})
}

// TestRefusedLinks checks that an invalid link is refused with an error condition and that the
// session stays open.
func TestRefusedLinks(t *testing.T) {
	for name, c := range map[string]struct {
		address string
		options client.ReceiverOptions
		want    client.ErrCond
	}{
		"no name":                 {"topic://", client.ReceiverOptions{}, client.ErrCondInvalidField},
		"a selector":              {"q", client.ReceiverOptions{Filters: []client.LinkFilter{client.NewSelectorFilter("a = = b")}}, client.ErrCondInvalidField},
		"others' temporary queue": {"temp-queue://ID:nobody", client.ReceiverOptions{}, client.ErrCondNotFound},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			ctx := testContext(t)
			_, err := goSession(ctx, t, address).NewReceiver(ctx, c.address, &c.options)
			var e *client.Error
			if !errors.As(err, &e) || e.Condition != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
