package beside

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/migrate"
)

// TestIDsThereAndBack moves messages from ActiveMQ to Quorate and back. ActiveMQ must not discard them
// as duplicates, they must keep their ids, and its clients must be able to acknowledge them.
func TestIDsThereAndBack(t *testing.T) {
	both := pair(t, "identity.xml", "stomp", "openwire")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	activemq, quorate := migrate.Broker{URL: "tcp://" + both[0]["openwire"]}, migrate.Broker{URL: "tcp://" + both[1]["openwire"]}
	for _, url := range []string{"stomp://" + both[0]["stomp"], activemq.URL} {
		c, err := client.Dial(ctx, url, client.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if err := c.Send(ctx, &client.Message{Destination: "/queue/q", Persistent: true, Text: true, Body: []byte("x")}); err != nil {
				t.Fatal(err)
			}
		}
		before := receiveIDs(ctx, t, c, false)
		for _, o := range []migrate.Options{{From: activemq, To: quorate}, {From: quorate, To: activemq}} {
			if p, err := migrate.Run(ctx, o); err != nil || len(p.Left) > 0 {
				t.Fatalf("migrate from %s: %+v, %v", o.From.URL, p, err)
			}
		}
		if after := receiveIDs(ctx, t, c, true); !slices.Equal(before, after) {
			t.Errorf("%s: the ids were %v and are %v", url, before, after)
		}
		c.Close()
	}
}

// receiveIDs receives three messages and returns their ids.
func receiveIDs(ctx context.Context, t *testing.T, c *client.Client, acknowledge bool) (ids []string) {
	t.Helper()
	sub, err := c.Subscribe(ctx, client.Spec{Destination: "/queue/q"})
	for i := 0; i < 3 && err == nil; i++ {
		var d *client.Delivery
		if d, err = sub.Receive(ctx); err != nil {
			break
		}
		for _, h := range d.Headers {
			if h.Name == "message-id" {
				ids = append(ids, h.Value)
			}
		}
		if acknowledge {
			err = d.Ack(ctx)
		}
	}
	if err == nil {
		err = sub.Unsubscribe(ctx)
	}
	if err != nil || len(ids) != 3 {
		t.Fatalf("received %v: %v", ids, err)
	}
	return ids
}
