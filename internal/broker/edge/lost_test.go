package edge_test

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestOnlyALostClientCountsAsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		k.connect(k.a, "").send(nil, stored(q, "m"))
		receive := func(e *solo.Edge, after string, losses int) *client {
			c := k.connect(e, "")
			c.consume("q")
			if d := c.expect("m")[0]; d.Count != 0 {
				t.Errorf("the count after %s is %d", after, d.Count)
			}
			page, err := k.Broker.Browse(t.Context(), "q", master.Question{})
			if err != nil || len(page.Messages) != 1 || page.Messages[0].Losses != losses {
				t.Errorf("after %s, the queue has %+v, want a message with %d losses: %v", after, page.Messages, losses, err)
			}
			return c
		}
		receive(k.a, "the send", 0).Conn.Close()
		c := receive(k.a, "a lost client", 1)
		c.SignOff()
		c.Conn.Close()
		receive(k.a, "a sign-off", 1)
		k.a.Detach()
		receive(k.b, "a lost edge", 1)
	})
}
