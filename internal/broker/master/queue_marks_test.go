package master

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// flagged consumes the n messages of a queue, and returns the bodies of those with the redelivered flag.
func (r *rig) flagged(d message.Destination, n int) (bodies []string) {
	r.t.Helper()
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: d, Prefetch: 100})
	for range n {
		got := await(r.t, c.got)
		if got.Redelivered {
			bodies = append(bodies, bodyOf(got))
		}
		got.Sub.Ack(got, false, nil, nil)
	}
	return bodies
}

func TestChangeOfMasterFlagsWhatWasDelivered(t *testing.T) {
	const backlog = 2000
	q := queueNamed("q")
	consumers := map[string]struct {
		spec        broker.Spec
		prioritized bool
		gets        []string
	}{
		"no consumer": {},
		"in order":    {spec: broker.Spec{Prefetch: 2}, gets: []string{"1", "2"}},
		"selector":    {spec: broker.Spec{Prefetch: 2, Selector: "JMSPriority = 9"}, gets: []string{"urgent"}},
		"priority":    {spec: broker.Spec{Prefetch: 2}, prioritized: true, gets: []string{"urgent", "1"}},
	}
	changes := map[string]struct {
		change func(*rig)
		extra  int // undelivered messages that may have the flag
	}{
		"transfer":  {change: func(r *rig) { r.transfer() }},
		"transfers": {change: func(r *rig) { r.transfer(); r.failover(); r.transfer() }},
		"failover":  {change: (*rig).failover, extra: 512},
	}
	for name, c := range consumers {
		for event, change := range changes {
			simulate(t, name+"/"+event, func(t *testing.T) {
				r := newRig(t, func(cfg *Config) {
					cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Prioritized = c.prioritized })}
				})
				o, urgent := r.connect("o"), persistent(q, "urgent")
				o.sends(q, 1, backlog-1)
				urgent.Priority = 9
				o.send(urgent, nil)
				if c.spec.Destination = q; c.gets != nil {
					o.subscribe(c.spec)
					o.expect(c.gets...)
				}
				change.change(r)
				got, most := r.flagged(q, backlog), len(c.gets)+min(len(c.gets), 1)*change.extra
				if len(got) > most {
					t.Errorf("%d messages have the flag, want at most %d", len(got), most)
				}
				for _, body := range c.gets {
					if !slices.Contains(got, body) {
						t.Errorf("the delivered message %s lacks the flag", body)
					}
				}
			})
		}
	}
}

func TestDeliveryWaitsOnlyForItsFirstMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		o := r.connect("o")
		o.sends(q, 1, 3)
		resume := r.log.pause()
		defer resume()
		s := o.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		if synctest.Wait(); len(o.got) > 0 {
			t.Fatal("a message was delivered before its mark was logged")
		}
		r.log.step()
		o.expect("1")
		s.SetPrefetch(3)
		o.expect("2", "3")
	})
}

func TestMarksEndAfterTheLastConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		o := r.connect("o")
		o.sends(q, 1, 3)
		s := o.subscribe(broker.Spec{Destination: q, Prefetch: 2})
		s.CloseAfter(int64(o.expect("1", "2")[0].ID), nil)
		time.Sleep(2 * time.Second) // virtual time
		r.failover()
		if got := r.flagged(q, 3); !slices.Equal(got, []string{"1"}) {
			t.Errorf("the flagged messages are %v, want only the one that the application has seen", got)
		}
	})
}

// Marks prove nothing about the original of a restored cluster, or about a master that logs none.
func TestUnmarkedHistoryFlagsEverything(t *testing.T) {
	q := queueNamed("q")
	check := func(t *testing.T, r *rig) {
		t.Helper()
		r.connect("later").sends(q, 3, 3)
		r.failover()
		if got := r.flagged(q, 3); fmt.Sprint(got) != "[1 2]" {
			t.Errorf("the flagged messages are %v, want 1 and 2", got)
		}
	}
	simulate(t, "restore", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("o").sends(q, 1, 2)
		r.cfg.RecoveryID = "restored"
		r.failover()
		check(t, r)
	})
	simulate(t, "upgrade", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("o").sends(q, 1, 2)
		r.must(r.b.SetRecord(t.Context(), marksRecord, "")) // a store below format level 8 has no such record
		r.failover()
		check(t, r)
	})
}
