package edge_test

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
)

func TestOnlyALostClientCountsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		k.connect(k.a, "").send(nil, stored(q, "m"))
		receive := func(after string, count uint32) *client {
			c := k.connect(k.a, "")
			c.consume("q")
			if d := c.expect("m")[0]; d.Count != count {
				t.Errorf("the count after %s is %d, want %d", after, d.Count, count)
			}
			return c
		}
		receive("the send", 0).Conn.Close()
		c := receive("a lost client", 1)
		c.SignOff()
		c.Conn.Close()
		receive("a sign-off", 1)
		k.a.Detach()
		c = k.connect(k.b, "")
		c.consume("q")
		if d := c.expect("m")[0]; d.Count != 1 {
			t.Errorf("the count after a lost edge is %d, want 1", d.Count)
		}
	})
}
