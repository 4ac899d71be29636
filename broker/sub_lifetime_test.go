package broker

import (
	"testing"
	"testing/synctest"
)

func TestEndingSubscriptionGetsNoOnlyCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
		spec := Spec{Destination: topicNamed("ActiveMQ.DLQ.Queue.q"), DurableName: "s", Group: SharedBy("", false)}
		r.connect("c").subscribe(spec)
		r.failover()
		a := r.connect("")
		a.sends(q, 1, 1)
		if c, err := r.b.Move(t.Context(), q.Name, Selection{}, spec.Destination); c.Done != 0 || c.Left != 1 {
			t.Fatalf("Move = %+v, %v", c, err)
		}
		a.subscribe(Spec{Destination: q})
		r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
		synctest.Wait()
		r.wantInBin(1)
		back := r.connect("c")
		back.subscribe(spec)
		back.expect("1")
	})
}

func TestRetryToANonDurableSubscriptionNeedsAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, spec := newRig(t, nil), Spec{Destination: topicNamed("t"), DurableName: "s", Group: SharedBy("", false)}
		c := r.connect("c")
		c.subscribe(spec)
		c.sends(spec.Destination, 1, 1)
		r.settleAs(c.expect("1")[0], Outcome{Result: Rejected})
		synctest.Wait()
		r.failover()
		if change, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{}); change.Done != 0 || change.Left != 1 {
			t.Fatalf("SendBack = %+v, %v", change, err)
		}
		c = r.connect("c")
		c.subscribe(spec)
		r.must(errorOf(r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{})))
		c.expect("1")
	})
}
