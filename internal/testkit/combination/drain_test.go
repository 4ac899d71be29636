package combination

import (
	"testing"
	"time"
)

// The consumer of a may withhold its copy after a failover, and b has received nothing. A dead letter
// can be the copy of b only if the message expires.
func TestDeadLetterOfAnotherTarget(t *testing.T) {
	for _, expiring := range []bool{false, true} {
		java := subscription{options: Settings{"consumer": "openwire", "url": "failover", "ack": "client"}}
		a, b := &consumer{subscription: java, target: "a"}, &consumer{subscription: java, target: "b"}
		r := &run{disruptive: true, consumers: []*consumer{a, b}}
		e := r.ledger.add()
		e.sent, e.dead, e.expiring = confirmed, 1, expiring
		e.expect("a", 1, true)
		e.expect("b", 1, true)
		r.ledger.deliver(e.body, "a", time.Now())
		if len(r.awaited(a)) > 0 || (len(r.awaited(b)) == 0) != expiring {
			t.Errorf("expiring %t: a awaits %v, and b awaits %v", expiring, r.awaited(a), r.awaited(b))
		}
	}
}
