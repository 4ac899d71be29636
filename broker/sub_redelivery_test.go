package broker

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// firstDelay exceeds testTimeout, so that a wait for a delivery cannot outlast the delay.
const firstDelay = testTimeout + time.Minute

// delayRig returns a broker that redelivers twice, after firstDelay and after twice that time.
func delayRig(t *testing.T, change func(*Policy)) *rig {
	return newRig(t, func(c *Config) {
		c.Policies.DefaultRedelivery = &Redelivery{Max: 2, Delay: firstDelay, BackOff: 2}
		if change != nil {
			c.Policies.Default = &Entry{Policy: policyWith(change)}
		}
	})
}

func rejectDelivery(t *testing.T, d *Delivery) {
	t.Helper()
	if err := wait(t, func(done func(error)) { d.Sub.Reject(d, done) }); err != nil {
		t.Fatal(err)
	}
}

// consumeAfterFailover triggers a failover and subscribes at the new master.
func (r *rig) consumeAfterFailover(spec Spec) *client {
	r.failover()
	c := r.connect("c")
	c.subscribe(spec)
	return c
}

// advance lets fake time pass, and waits for its effects.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// storedRecords returns the number of queue state records in the store.
func (r *rig) storedRecords() uint64 {
	synctest.Wait()
	info, _ := r.st.Queue(r.b.current().retained.box.id)
	return info.Depth
}

func TestRedeliveryDelaySurvivesFailovers(t *testing.T) {
	for name, spec := range map[string]Spec{
		"queue":    {Destination: queueNamed("q")},
		"selector": {Destination: queueNamed("q"), Selector: "JMSPriority = 4"},
		"durable":  {Destination: topicNamed("t"), DurableName: "d"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, nil)
				c := r.connect("c")
				c.subscribe(spec)
				c.send(persistent(spec.Destination, "x"), nil)
				d := c.expect("x")[0]
				for i, delay := range []time.Duration{firstDelay, 2 * firstDelay} {
					rejectDelivery(t, d) // the confirmation alone guarantees that the delay is stored
					r.consumeAfterFailover(spec)
					advance(delay - time.Minute)
					c = r.consumeAfterFailover(spec)
					advance(time.Minute - time.Second)
					c.nothing(r)
					advance(time.Second)
					if d = c.expect("x")[0]; d.Count != uint32(i+1) || d.RedeliveryDelay() != delay {
						t.Fatalf("attempt %d: count %d, delay %v", i+1, d.Count, d.RedeliveryDelay())
					}
				}
				rejectDelivery(t, r.consumeAfterFailover(spec).expect("x")[0])
				r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
				if n := r.storedRecords(); n != 0 {
					t.Fatalf("%d records are left", n)
				}
			})
		})
	}
}

// The expected counts are those of ActiveMQ 5.15.3 and 5.18.3 behind a Java client with default settings.
func TestBrokerAndClientCountAttemptsSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delayRig(t, nil)
		c := r.connect("c")
		s := c.subscribe(Spec{Destination: queueNamed("q")})
		c.send(persistent(queueNamed("q"), "x"), nil)
		var counts []uint32
		for range 3 {
			d := c.expect("x")[0]
			counts = append(counts, d.Count)
			for range 6 - d.Count {
				s.Settle(d.ID, d.ID, Outcome{Result: Retrying}, nil, nil)
			}
			rejectDelivery(t, d)
			advance(2 * firstDelay)
		}
		if !slices.Equal(counts, []uint32{0, 1, 2}) || r.depth(queueNamed("ActiveMQ.DLQ")) != 1 {
			t.Fatalf("counts %v, %d dead letters", counts, r.depth(queueNamed("ActiveMQ.DLQ")))
		}
	})
}

func TestDelayKeepsOrderAcrossFailover(t *testing.T) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, func(p *Policy) { p.StrictOrder = strict })
				spec := Spec{Destination: queueNamed("q")}
				c := r.connect("c")
				c.subscribe(spec)
				send := func(body, group string) {
					m := persistent(spec.Destination, body)
					m.GroupID = group
					c.send(m, nil)
				}
				send("a1", "a")
				rejectDelivery(t, c.expect("a1")[0])
				send("a2", "a")
				send("b1", "b")
				c = r.consumeAfterFailover(spec)
				if !strict {
					c.expect("b1")
				}
				c.nothing(r)
				advance(firstDelay)
				c.expect("a1", "a2")
			})
		})
	}
}

func TestDelayRecordsEndWithTheirMessages(t *testing.T) {
	q := queueNamed("q")
	for name, remove := range map[string]func(*rig) error{
		"purge":  func(r *rig) error { return r.b.Purge(context.Background(), q.Name) },
		"delete": func(r *rig) error { return r.b.Delete(context.Background(), q.Name) },
		"older master": func(r *rig) error {
			var b store.Batch
			box, _ := r.b.current().lookupQueue("test", q.Name)
			b.Remove(box.id, store.Pos{Seq: 1})
			_, err := r.b.current().retained.state.propose(&b)
			r.failover()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, nil)
				c := r.connect("c")
				c.subscribe(Spec{Destination: q})
				c.send(persistent(q, "x"), nil)
				rejectDelivery(t, c.expect("x")[0])
				c.c.Close()
				if n := r.storedRecords(); n != 1 {
					t.Fatalf("%d records, want 1", n)
				}
				if err := remove(r); err != nil {
					t.Fatal(err)
				}
				if n := r.storedRecords(); n != 0 {
					t.Fatalf("%d records are left", n)
				}
			})
		})
	}
}

func FuzzStateRecord(f *testing.F) {
	f.Add("7 2/1700000000000 m0/12")
	f.Add("7 cached sregion = 'eu'")
	f.Fuzz(func(t *testing.T, name string) {
		rec := parseStateRecord(name)
		if rec == nil {
			return
		}
		parsePair(rec.value, 32)
		m, err := message.DecodeHeader(rec.note().AppendHeader(nil))
		if err != nil {
			t.Fatal(err)
		}
		if again := parseStateRecord(m.ID); again == nil || *again != *rec {
			t.Fatalf("%+v is read back as %+v", rec, again)
		}
	})
}
