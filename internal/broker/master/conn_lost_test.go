package master

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
)

func TestPoisonMessageIsDeadLetteredAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q, other := newRig(t, nil), queueNamed("q"), queueNamed("other")
		p := r.connect("p")
		p.sends(q, 1, 3)
		p.sends(other, 9, 9)
		for life := range 3 + 7 {
			if life == 3 {
				r.failover() // the search starts again
			}
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: q, Prefetch: 10})
			if life == 3+6 {
				ack(t, c.expect("2")[0], false)
			}
			c.expect("1")
			c.subscribe(broker.Spec{Destination: other, Prefetch: 10}) // the same thread never reaches this message
			r.quiet()
			c.c.Close()
			r.quiet()
		}
		c := r.connect("healthy")
		c.subscribe(broker.Spec{Destination: q, Prefetch: 10})
		spared := c.expect("3")
		c.subscribe(broker.Spec{Destination: other})
		for _, d := range append(spared, c.expect("9")...) {
			if d.Count > 2 || !d.Redelivered {
				t.Errorf("message %s has the count %d, and Redelivered is %v", bodyOf(d), d.Count, d.Redelivered)
			}
		}
		c.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
		c.expect("1")
		c.nothing(r)
	})
}

func TestIntendedEndCountsNothing(t *testing.T) {
	for name, end := range map[string]func(*rig, *client){
		"sign-off":    func(_ *rig, c *client) { c.c.SignOff() },
		"planned":     func(_ *rig, c *client) { c.local().expectReconnect() },
		"by a broker": func(_ *rig, c *client) { c.c.(*localConn).Fail(broker.ErrConnectionClosed) },
		"stop":        func(r *rig, _ *client) { r.b.PrepareStop() },
	} {
		simulate(t, name, func(t *testing.T) {
			r, q := newRig(t, nil), queueNamed("q")
			r.connect("p").sends(q, 1, 1)
			for range 2 {
				c := r.connect("")
				c.subscribe(broker.Spec{Destination: q})
				if n := deliveryOf(c.expect("1")[0]).entry.Losses(); n != 0 {
					t.Errorf("the message has %d losses", n)
				}
				end(r, c)
				c.c.Close()
			}
		})
	}
}
