package client

import (
	"context"
	"errors"
	"testing"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// TestMessageThatTheBrokerCannotRead sends several messages, one of which causes an ERROR frame
// without a receipt ID. Only that message may fail.
func TestMessageThatTheBrokerCannotRead(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	out := newTally()
	for _, name := range []string{"a", "big", "b", "c"} {
		err := c.SendAsync(context.Background(), &Message{Destination: "/queue/" + name}, out.done(name))
		if err != nil {
			t.Fatal(err)
		}
	}
	const tooBig = "ERROR\nmessage:too big\n\n\x00"
	// On the first connection, the ERROR frame replaces the receipt for "a".
	w.expect(frame.Send)
	w.reply(tooBig)
	for range 2 { // the client needs two errors to identify the refused message
		w = p.accept()
		f := w.expect(frame.Send)
		for f.Value("destination") == "/queue/a" {
			w.receipt(f)
			f = w.expect(frame.Send)
		}
		if d := f.Value("destination"); d != "/queue/big" {
			t.Fatalf("%s was sent before the preceding message completed", d)
		}
		w.reply(tooBig)
	}
	w = p.accept()
	for range 2 {
		w.receipt(w.expect(frame.Send))
	}
	if got := out.wait(4); got != "a big!too big b c" {
		t.Errorf("outcomes %s", got)
	}
	end(t, c, w)
}

// TestBrokerThatStopsRefusesNothing checks that the client does not fail any message when a
// stopping broker sends an ERROR frame without a receipt ID.
func TestBrokerThatStopsRefusesNothing(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	out := newTally()
	for _, name := range []string{"a", "b"} {
		if err := c.SendAsync(context.Background(), &Message{Destination: "/queue/q"}, out.done(name)); err != nil {
			t.Fatal(err)
		}
	}
	w.expect(frame.Send)
	w.reply("ERROR\nmessage:stopping\n\n\x00")
	w = p.accept()
	w.expect(frame.Send)
	w.reply("ERROR\nmessage:stopping\n\n\x00")
	w = p.accept()
	for range 2 {
		w.receipt(w.expect(frame.Send))
	}
	if got := out.wait(2); got != "a b" {
		t.Errorf("outcomes %s", got)
	}
	end(t, c, w)
}

// The refusal of a send in a transaction names no request either, and can overtake the receipt of a stored message.
func TestErrorOfATransactionRefusesNoOtherMessage(t *testing.T) {
	p := listen(t)
	c, w := dial(t, p, Options{})
	outcome := make(chan error, 1)
	if err := c.SendAsync(t.Context(), &Message{Destination: "/queue/q"}, func(err error) { outcome <- err }); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		w.expect(frame.Send)
		tx, err := c.Begin(t.Context())
		if err == nil {
			err = tx.Send(&Message{Destination: "/queue/forbidden"})
		}
		if err != nil {
			t.Fatal(err)
		}
		w.expect(frame.Begin)
		w.expect(frame.Send)
		w.reply("ERROR\nmessage:forbidden\n\n\x00")
		w = p.accept()
	}
	err := <-outcome
	if _, refused := errors.AsType[*ServerError](err); refused || !errors.Is(err, ErrUnknown) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
	end(t, c, w)
}

// Two clients with one client id close each other's connections, although their messages are stored.
func TestErrorOfTheConnectionRefusesNoMessage(t *testing.T) {
	for text, want := range map[string]bool{"Invalid client id.": false, "Malformed frame.": true} {
		p := listen(t)
		p.server = "ActiveMQ/5.15.3 (Quorate/1.0)"
		c, w := dial(t, p, Options{})
		outcome := make(chan error, 1)
		if err := c.SendAsync(t.Context(), &Message{Destination: "/queue/q"}, func(err error) { outcome <- err }); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			w.expect(frame.Send)
			w.reply("ERROR\nmessage:" + text + "\n\n\x00")
			w = p.accept()
		}
		err := <-outcome
		if _, refused := errors.AsType[*ServerError](err); refused != want || errors.Is(err, ErrUnknown) == want {
			t.Errorf("got %v, want refused = %v", err, want)
		}
		end(t, c, w)
	}
}
