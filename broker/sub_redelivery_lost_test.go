package broker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/quorate/quorate/message"
)

// A hundred lost connections dead-letter no message, however each connection ends and whatever the
// consumer held.
func TestLostConnectionsMakeNoDeadLetters(t *testing.T) {
	const messages, losses = 100, 100
	q := queueNamed("q")
	for name, test := range map[string]struct {
		spec      Spec
		volatile  bool
		stuck     bool // the client reads nothing
		failovers bool
	}{
		"persistent":        {spec: Spec{Destination: q}, failovers: true},
		"non-persistent":    {spec: Spec{Destination: q}, volatile: true},
		"durable":           {spec: Spec{Destination: topicNamed("t"), DurableName: "d"}, failovers: true},
		"durable, volatile": {spec: Spec{Destination: topicNamed("t"), DurableName: "d"}, volatile: true},
		"never read":        {spec: Spec{Destination: q}, stuck: true, failovers: true},
		"no redeliveries":   {spec: Spec{Destination: queueNamed("strict")}, failovers: true},
		"several queues":    {spec: Spec{Destination: queueNamed("q,other")}, failovers: true},
		"with a delay":      {spec: Spec{Destination: queueNamed("late")}, volatile: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []Entry{
					{Pattern: "strict", Policy: policyWith(func(p *Policy) { p.MaxRedeliveries = 0 })},
					{Pattern: "late", Policy: policyWith(func(p *Policy) { p.RedeliveryDelay = 1 << 40 })},
				}
			})
			connect := func() *client {
				o := r.connect("consumer")
				o.stuck.Store(test.stuck)
				return o
			}
			o := connect()
			o.subscribe(test.spec)
			o.c.Close()
			p := r.connect("")
			to := test.spec.Destination
			if to.Composite() {
				to = q
			}
			for i := range messages {
				m := persistent(to, fmt.Sprint(i))
				m.Persistent = !test.volatile
				if err := p.c.Send(m, nil, nil); err != nil {
					t.Fatal(err)
				}
			}
			r.quiet()
			for i := range losses {
				o := connect()
				s := o.subscribe(test.spec)
				d := await(t, o.got)
				switch i % 4 {
				case 1:
					tx, err := o.c.Begin()
					if err != nil {
						t.Fatal(err)
					}
					s.Ack(d, true, tx, nil)
				case 2:
					o.c.fail(errors.New("broker error"))
				case 3:
					if test.failovers && i%20 == 3 {
						r.failover()
					}
				}
				o.c.Close()
			}
			o = connect()
			o.stuck.Store(false)
			o.subscribe(test.spec)
			for i := range messages {
				d := o.expect(fmt.Sprint(i))[0]
				if d.Count > 1 {
					t.Fatalf("%d has %d failed deliveries", i, d.Count)
				}
				d.Sub.Ack(d, false, nil, nil)
			}
			o.nothing(r)
			if n := r.depth(message.Destination{Kind: message.Queue, Name: "ActiveMQ.DLQ"}); n != 0 {
				t.Errorf("%d dead letters", n)
			}
		})
	}
}
