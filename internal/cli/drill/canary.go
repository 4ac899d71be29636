package drill

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/client/endpoint"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// canaryNumber is the header that holds the sequence number of a canary message.
const canaryNumber = "canary"

// Options configures a Canary.
type Options struct {
	URL         string  // normally a failover URL with all nodes
	Destination string  // a queue that no other client uses
	Rate        float64 // messages per second

	// Producer and Consumer configure the two connections. DeleteQueue uses the credentials
	// and the TLS settings of Producer.
	Producer, Consumer client.Options

	ConnectTimeout time.Duration // for both connections and the subscription together
}

// A Canary sends and receives test messages at a steady rate on a dedicated queue. The producer and
// the consumer have separate connections. Over OpenWire, they have the timeouts of ActiveMQ's Java client.
type Canary struct {
	opts        Options
	tally       *tally
	javaTimeout *float64 // see Score.JavaTimeout

	sender, receiver *client.Client
	stopSending      context.CancelFunc
	stopReceiving    context.CancelFunc
	sending          sync.WaitGroup
	receiving        sync.WaitGroup
}

// StartCanary connects to the broker and starts sending and receiving. The caller must call Finish.
func StartCanary(ctx context.Context, opts Options) (*Canary, error) {
	c := &Canary{opts: opts, tally: newTally()}
	dialling, cancel := context.WithTimeout(ctx, opts.ConnectTimeout)
	defer cancel()
	target, err := endpoint.ParseURL(opts.URL)
	if err != nil {
		return nil, err
	}
	if target.OpenWire {
		timeout, err := opts.imitateJava(dialling) // c.opts keeps the short timeouts for DeleteQueue
		if err != nil {
			return nil, fmt.Errorf("connect the producer: %w", err)
		}
		c.javaTimeout = new(timeout.Seconds())
	}
	if c.sender, err = client.Dial(dialling, opts.URL, opts.Producer); err != nil {
		return nil, fmt.Errorf("connect the producer: %w", err)
	}
	if c.receiver, err = client.Dial(dialling, opts.URL, opts.Consumer); err != nil {
		c.sender.Close()
		return nil, fmt.Errorf("connect the consumer: %w", err)
	}
	sub, err := c.receiver.Subscribe(dialling, client.Spec{Destination: opts.Destination})
	if err != nil {
		c.sender.Close()
		c.receiver.Close()
		return nil, fmt.Errorf("subscribe to %s: %w", opts.Destination, err)
	}
	var sending, receiving context.Context
	sending, c.stopSending = context.WithCancel(context.Background())
	receiving, c.stopReceiving = context.WithCancel(context.Background())
	c.sending.Go(func() { c.send(sending) })
	c.receiving.Go(func() { c.receive(receiving, sub) })
	return c, nil
}

func (c *Canary) send(ctx context.Context) {
	pacer := NewPacer(c.opts.Rate)
	for pacer.Wait(ctx) == nil {
		n := c.tally.next()
		m := &client.Message{Destination: c.opts.Destination, Persistent: true, Text: true, Body: []byte("a drill of the failover"),
			Headers: []frame.Header{{Name: canaryNumber, Value: strconv.Itoa(n)}}}
		if c.sender.SendAsync(ctx, m, func(err error) { c.tally.settled(n, err) }) != nil {
			c.tally.withdraw()
			return
		}
	}
}

func (c *Canary) receive(ctx context.Context, sub *client.Subscription) {
	for {
		d, err := sub.Receive(ctx)
		if err != nil {
			return
		}
		n, _ := strconv.Atoi(d.Header(canaryNumber)) // an invalid header yields 0, which counts as never sent
		c.tally.delivered(n, d.Redelivered(), time.Now())
		// If the acknowledgement is not confirmed, the message is redelivered with the redelivered
		// flag.
		_ = d.AckAsync(func(err error) {
			if err == nil {
				c.tally.acked(n)
			}
		})
	}
}

// AwaitService waits until the broker confirms a message that was sent after the call began.
func (c *Canary) AwaitService(ctx context.Context) error { return c.tally.awaitNewConfirmation(ctx) }

// Progress returns the message counts and the longest gaps so far.
func (c *Canary) Progress() Score {
	var s Score
	c.measure(&s)
	return s
}

// measure fills in the message counts and the gaps of s.
func (c *Canary) measure(s *Score) {
	stats := c.sender.Stats()
	s.ConfirmGap = max(stats.LongestGap, stats.Gap).Seconds()
	s.MasterAfter, s.JavaTimeout = stats.Address, c.javaTimeout
	c.tally.score(s, time.Now())
}

// Finish stops sending, waits up to limit for the messages in flight, fills in the counts and gaps
// of s, and disconnects.
func (c *Canary) Finish(limit time.Duration, s *Score) {
	c.stopSending()
	c.sending.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_ = c.tally.awaitDrained(ctx) // after a timeout, the score shows the missing messages
	c.measure(s)
	c.stopReceiving()
	c.receiving.Wait()
	c.sender.Close()
	c.receiver.Close()
}

// DeleteQueue deletes the queue and its remaining messages on the current master. It retries until
// ctx ends.
func (c *Canary) DeleteQueue(ctx context.Context) error {
	for {
		err := c.tryDeleteQueue(ctx)
		if err == nil {
			return nil
		}
		if timing.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("cannot delete %s; delete it with quorate queue delete: %w", c.opts.Destination, err)
		}
	}
}

func (c *Canary) tryDeleteQueue(ctx context.Context) error {
	p := c.opts.Producer
	k, err := client.Dial(ctx, c.opts.URL, client.Options{Login: p.Login, Passcode: p.Passcode, TLS: p.TLS})
	if err != nil {
		return err
	}
	defer k.Close()
	sub, err := k.Subscribe(ctx, client.Spec{Destination: c.opts.Destination, Headers: []client.Header{{Name: frame.HeaderDelete, Value: "true"}}})
	if err != nil {
		return err
	}
	for {
		quiet, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		d, err := sub.Receive(quiet)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			return sub.Unsubscribe(ctx)
		}
		if err != nil {
			return err
		}
		if err := d.Ack(ctx); err != nil {
			return err
		}
	}
}
