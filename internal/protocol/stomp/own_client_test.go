package stomp

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestOwnClientLosesAndDuplicatesNothing repeatedly cuts the connection while package client sends.
// Every message must be confirmed and enqueued once, because the broker detects the duplicates
// [M16].
func TestOwnClientLosesAndDuplicatesNothing(t *testing.T) {
	solo.TestOverTCP(t, func(t *testing.T) {
		const n = 2000
		h := newTestServer(t, master.Limits{}, nil)
		ctx := context.Background()
		url := "failover:(stomp://" + h.address + ")?maxReconnectDelay=20"
		c, err := client.Dial(ctx, url, client.Options{Window: 100, DialTimeout: time.Minute, HeartBeat: [2]time.Duration{-1, -1}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var confirmed sync.WaitGroup
		for i := range n {
			confirmed.Add(1)
			m := &client.Message{Destination: "/queue/q", Persistent: true, Body: fmt.Append(nil, i)}
			err := c.SendAsync(ctx, m, func(err error) {
				if err != nil {
					t.Errorf("%d: %v", i, err)
				}
				confirmed.Done()
			})
			if err != nil {
				t.Fatal(err)
			}
			if i%500 == 250 {
				h.log.Cut()
			}
		}
		confirmed.Wait()
		if s := c.Stats(); s.Confirmed != n || s.Connects < 2 {
			t.Errorf("%+v", s)
		}
		sub, err := c.Subscribe(ctx, client.Spec{Destination: "/queue/q"})
		if err != nil {
			t.Fatal(err)
		}
		for i := range n {
			d, err := sub.Receive(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if got := string(d.Body); got != fmt.Sprint(i) {
				t.Fatalf("got message %s at position %d", got, i)
			}
			if err := d.AckAsync(nil); err != nil {
				t.Fatal(err)
			}
		}
		tx, err := c.Begin(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := tx.Send(&client.Message{Destination: "/queue/q", Persistent: true, Body: []byte("last")}); err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(ctx); err != nil {
			t.Fatal(err)
		}
		d, err := sub.Receive(ctx)
		if err != nil || string(d.Body) != "last" {
			t.Fatalf("got %v, %v, want the last message", d, err)
		}
		if err := d.Ack(ctx); err != nil {
			t.Error(err)
		}
	})
}
