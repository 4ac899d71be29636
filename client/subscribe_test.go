package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

func TestCanceledSubscribeUnsubscribes(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		_, err := c.Subscribe(ctx, Spec{Destination: "/queue/q"})
		ended <- err
	}()
	f := w.expect(frame.Subscribe)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("Subscribe returns %v", err)
	}
	if u := w.expect(frame.Unsubscribe); u.Value("id") != f.Value("id") {
		t.Errorf("UNSUBSCRIBE has ID %q, want %q", u.Value("id"), f.Value("id"))
	}
	end(t, c, w)
}

// subscribe creates a subscription and confirms it on w.
func subscribe(t *testing.T, c *Client, w *socket) *Subscription {
	t.Helper()
	got := make(chan *Subscription, 1)
	go func() {
		s, err := c.Subscribe(context.Background(), Spec{Destination: "/queue/q"})
		if err != nil {
			t.Error(err)
		}
		got <- s
	}()
	w.receipt(w.expect(frame.Subscribe))
	return <-got
}

// TestUnsubscribeWithoutAConnection ends a subscription while the client is disconnected. The next
// connection must not send UNSUBSCRIBE, because a broker refuses an unknown subscription ID.
func TestUnsubscribeWithoutAConnection(t *testing.T) {
	p := listen(t)
	lost := make(chan struct{})
	c, w := dial(t, p, Options{Changed: func(e Event) {
		if e.Err != nil && !errors.Is(e.Err, ErrClosed) {
			lost <- struct{}{} // the client reconnects only after the test has received both values
			lost <- struct{}{}
		}
	}})
	s := subscribe(t, c, w)
	w.Close()
	<-lost
	if err := s.Unsubscribe(context.Background()); err != nil {
		t.Errorf("Unsubscribe returns %v", err)
	}
	<-lost
	w = p.accept()
	end(t, c, w) // end fails on any frame before DISCONNECT
}

// TestNoReconnectWhileClosing pauses Close after the disconnect. A new connection would restore
// the subscription, and the broker would then mark its prefetched messages as redelivered.
func TestNoReconnectWhileClosing(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	subscribe(t, c, w)
	var closing sync.WaitGroup
	closing.Go(c.disconnect)
	w.receipt(w.expect(frame.Disconnect))
	closing.Wait()
	select {
	case <-c.ended:
	case <-time.After(time.Minute):
		t.Error("the client is still running")
	}
}

// TestRefusedOnTheNextConnection checks a subscription that the broker refuses after a reconnect.
// Receive must return the broker's error, and the client must continue without the subscription.
func TestRefusedOnTheNextConnection(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	s := subscribe(t, c, w)
	w.Close()
	w = p.accept()
	f := w.expect(frame.Subscribe)
	w.reply("ERROR\nmessage:in use\nreceipt-id:" + f.Value("receipt") + "\n\n\x00")
	var refused *ServerError
	if _, err := s.Receive(context.Background()); !errors.As(err, &refused) || refused.Message != "in use" {
		t.Errorf("Receive returns %v", err)
	}
	w = p.accept()
	end(t, c, w)
}

// The disconnect request returns the unread messages, so the application must not read one afterwards.
func TestNoDeliveryWhileClosing(t *testing.T) {
	c, w := dial(t, listen(t), Options{})
	s := subscribe(t, c, w)
	var closing sync.WaitGroup
	closing.Go(c.disconnect)
	f := w.expect(frame.Disconnect)
	w.reply("MESSAGE\nsubscription:1\nack:1\n\n\x00")
	if d, err := s.Receive(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("Receive returns %v, %v", d, err)
	}
	w.receipt(f)
	closing.Wait()
}

func TestReconnectsDoNotAddToThePrefetchedMessages(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	s := subscribe(t, c, w)
	for range 3 {
		w.reply("MESSAGE\nsubscription:1\nack:k\n\none\x00ERROR\nmessage:slow consumer\n\n\x00")
		w = p.accept()
		w.receipt(w.expect(frame.Subscribe))
	}
	end(t, c, w)
	if n := len(s.mu.inbox); n > 1 {
		t.Errorf("the subscription holds %d copies of the message", n)
	}
}
