package edge_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
)

func TestDrainCountsOnlyABacklogThatRemains(t *testing.T) {
	for name, want := range map[string]int64{"busy": 0, "stuck": 2} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, sender := k.connect(k.a, ""), k.connect(k.b, "")
			c.subscribe(broker.Spec{Destination: topic("t")})
			sender.send(nil, volatile(topic("t"), "before"))
			held := c.expect("before")[0]
			time.AfterFunc(time.Second, func() {
				if sender.send(nil, volatile(topic("t"), "during")); name == "busy" {
					check(t, await(t, startAck(held, nil)))
				}
			})
			c.PrepareDisconnect(t.Context())
			c.Conn.Close()
			if synctest.Wait(); k.a.Discarded() != want {
				t.Errorf("the drain counts %d messages, want %d", k.a.Discarded(), want)
			}
		})
	}
}
