package edge_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
)

func TestLargeDeliveriesToAnEdgeTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, body, consumers = 16 << 20, 2 << 20, 8
		memory := budget.NewOfSize(limits.BaseMemory, size)
		k := newCluster(t, master.Config{Limits: master.Limits{Budget: memory}})
		sender := k.connect(k.a, "")
		var waiting []*client
		for i := range consumers {
			m := stored(queue(fmt.Sprint(i)), "large")
			m.ID, m.Body = fmt.Sprint(i), make([]byte, body)
			sender.send(nil, m)
			waiting = append(waiting, k.connect(k.a, ""))
		}
		served := 0
		for i, c := range waiting {
			c.consume(fmt.Sprint(i))
			time.Sleep(100 * time.Millisecond)
			served += len(c.got)
		}
		if served == 0 || served*body > size/2 {
			t.Errorf("the edge holds %d unwritten messages", served)
		}
		for i, c := range waiting {
			time.Sleep(budget.LongestPoll)
			c.expect(fmt.Sprint(i))
		}
		time.Sleep(budget.LongestPoll)
		if n := memory.Used(budget.Large) + memory.Used(budget.Deliveries); n != 0 {
			t.Errorf("the written deliveries keep %d bytes", n)
		}
	})
}
