package disturb

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// One Spring Boot application with a pool, a bare failover: URL and no bean lives through many failovers. Each order must
// get exactly one shipment.
func TestFailovers(t *testing.T) {
	skipUnlessChosen(t, "failovers")
	count, err := strconv.Atoi(os.Getenv("QUORATE_DISTURB"))
	must(t, err)
	s := newScene(t, threeNodes, setting{apps: []application{shop}, client: chosenClient(latestActiveMQ), pace: 20 * time.Millisecond})
	faults := []disturbance{masterKilled, masterFrozen, masterRestarted}
	s.begin()
	for i := range count {
		fault, began := faults[i%len(faults)], time.Now()
		fault.apply(s)
		s.system.awaitComplete(s.ctx)
		if len(s.awaitTraffic(2*patience)) > 0 {
			t.Errorf("the application has not resumed after failover %d", i+1)
			break
		}
		s.hold(3 * time.Second) // the listeners that the failover has interrupted are at work again
		round := s.ledger.cell(shop.name, period{from: began, pausesFrom: began, to: time.Now()})
		total := s.ledger.cell(shop.name, period{from: s.period.from, to: time.Now().Add(-time.Second)})
		fmt.Printf("failover %2d, %-7s: pause %4.1f s, %2d exceptions; so far %d orders without a shipment, %d with two\n",
			i+1, fault.name, round.pause.Seconds(), round.exceptions, total.lost, total.repeated)
	}
	c := s.finish(2 * patience)[shop.name]
	fmt.Printf("%d orders: %d stuck, %d with two shipments, %d lost, %d dead-lettered; the longest wait was %.1f s\n",
		c.confirmed, c.stuck, c.repeated, c.lost, c.dead, c.pause.Seconds())
	if c.stuck+c.repeated+c.lost+c.dead > 0 {
		t.Error("not every order has exactly one shipment")
	}
}
