package test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// send sends the messages numbered from..to-1 to a queue, with a bounded window of unconfirmed
// sends.
func send(addr, queue string, from, to, size int) error {
	return sendWith(addr, queue, from, to, size, func(int) []string { return nil })
}

// sendWith is like send, and gives each message further headers.
func sendWith(addr, queue string, from, to, size int, headers func(n int) []string) error {
	c, err := wire.Dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		return err
	}
	defer c.Close()
	slots := make(chan struct{}, 500)
	done := make(chan error, 1)
	go func() {
		for n := from; n < to; n++ {
			f, err := c.Read()
			if err == nil && f.Command != "RECEIPT" {
				err = fmt.Errorf("%s %v", f.Command, f.Headers)
			}
			if err != nil {
				done <- fmt.Errorf("receipt %d of %s: %w", n, queue, err)
				return
			}
			<-slots
		}
		done <- nil
	}()
	noise := make([]byte, 1<<20) // incompressible
	rnd := rand.NewChaCha8([32]byte{})
	_, _ = rnd.Read(noise)
	for n := from; n < to; n++ {
		select {
		case slots <- struct{}{}:
		case err := <-done:
			return err
		}
		at := int(rnd.Uint64() % uint64(len(noise)-size))
		body := append([]byte(strconv.Itoa(n)+" "), noise[at:at+size]...)[:size]
		if err := c.Write("SEND", body, append(headers(n), "destination", queue, "persistent", "true", "receipt", strconv.Itoa(n))...); err != nil {
			return errors.Join(err, <-done)
		}
	}
	return <-done
}

// receive consumes and acknowledges the messages numbered from..to-1, which must arrive in order.
// It waits for the receipt of the last acknowledgement.
func receive(addr, queue string, from, to int) error {
	c, err := wire.Dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Write("SUBSCRIBE", nil, "id", "1", "destination", queue, "ack", "client-individual", "activemq.prefetchSize", "1000"); err != nil {
		return err
	}
	for n := from; n < to; n++ {
		f, err := c.Read()
		if err != nil {
			return fmt.Errorf("message %d of %s: %w", n, queue, err)
		}
		if f.Command != "MESSAGE" {
			return fmt.Errorf("message %d of %s: %s %v", n, queue, f.Command, f.Headers)
		}
		if word, _, _ := strings.Cut(string(f.Body), " "); word != strconv.Itoa(n) {
			return fmt.Errorf("message %d of %s: got %s", n, queue, word)
		}
		ack := []string{"id", f.Headers["ack"]}
		if n == to-1 {
			ack = append(ack, "receipt", "last")
		}
		if err := c.Write("ACK", nil, ack...); err != nil {
			return err
		}
	}
	if f, err := c.Read(); err != nil || f.Command != "RECEIPT" {
		return fmt.Errorf("the last acknowledgement of %s: %v, %w", queue, f, err)
	}
	return nil
}

// firstMessage returns the number of the first message in a queue and leaves the message there.
func firstMessage(addr, queue string) (string, error) {
	c, err := wire.Dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.Write("SUBSCRIBE", nil, "id", "1", "destination", queue, "ack", "client-individual", "activemq.prefetchSize", "1"); err != nil {
		return "", err
	}
	f, err := c.Read()
	if err != nil {
		return "", err
	}
	word, _, _ := strings.Cut(string(f.Body), " ")
	// Only the receipt for DISCONNECT guarantees that the message is back in its queue. Closing the
	// socket does not.
	if err := c.Write("DISCONNECT", nil, "receipt", "bye"); err != nil {
		return "", err
	}
	for {
		switch f, err := c.Read(); {
		case err != nil:
			return "", err
		case f.Command == "RECEIPT":
			return word, nil
		}
	}
}
