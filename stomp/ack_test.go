package stomp

import (
	"testing"

	"github.com/quorate/quorate/broker"
)

// Before STOMP 1.2, an ACK names a message id, which several messages may share. The ACK then
// applies to the oldest of them.
func TestAckOfSharedMessageIDTakesTheOldest(t *testing.T) {
	for _, tx := range []*transaction{nil, {}} {
		sub := &subscription{}
		for id := range uint64(4) {
			sub.unacked = append(sub.unacked, unacked{d: &broker.Delivery{ID: id}, messageID: "same"})
		}
		for want := range uint64(4) {
			d := sub.byMessageID("same")
			if d == nil || d.ID != want {
				t.Fatalf("the ACK takes %+v, want delivery %d", d, want)
			}
			sub.settle(d, true, tx)
		}
	}
}

func TestCumulativeAckAfterANackInOneTransaction(t *testing.T) {
	sub, tx := new(subscription), new(transaction)
	for id := range uint64(4) {
		sub.unacked = append(sub.unacked, unacked{d: &broker.Delivery{ID: id + 1}})
	}
	sub.stage(1, false, tx)
	sub.stage(2, true, tx)
	if sub.release(tx, true); len(sub.unacked) != 1 || sub.unacked[0].d.ID != 4 {
		t.Errorf("%d deliveries are left, want only the last", len(sub.unacked))
	}
}
