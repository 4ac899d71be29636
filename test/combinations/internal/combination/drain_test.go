package combination

import "testing"

// The consumer of a may withhold its copy after a failover, and b has received nothing. A dead letter
// can be the copy of b only if the message expires.
func TestDeadLetterOfAnotherTarget(t *testing.T) {
	for _, expiring := range []bool{false, true} {
		java := subscription{options: Settings{"consumer": "openwire", "url": "failover", "ack": "client"}}
		a, b := &consumer{subscription: java, target: "a"}, &consumer{subscription: java, target: "b"}
		r := &run{ledger: newLedger(false, false, 0), disruptive: true, consumers: []*consumer{a, b}}
		e := r.ledger.add()
		e.expiring = expiring
		r.ledger.expect(e, "a", 1, true)
		r.ledger.expect(e, "b", 1, true)
		r.ledger.sent(e, confirmed)
		r.ledger.receive(e.body, "a")
		r.ledger.deadLetter(e.body)
		if len(r.awaited(a)) > 0 || (len(r.awaited(b)) == 0) != expiring {
			t.Errorf("expiring %t: a awaits %v, and b awaits %v", expiring, r.awaited(a), r.awaited(b))
		}
	}
}
