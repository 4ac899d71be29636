package master

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/security/access"
)

func withRecovery(c *clock, change func(*policy.Policy)) func(*Config) {
	return func(cfg *Config) {
		cfg.Now = c.now
		cfg.Policies.Default = &policy.Entry{Policy: policyWith(change)}
	}
}

func TestRetroactiveSubscriptions(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*policy.Policy)
		want   []string
	}{
		{"none", func(*policy.Policy) {}, nil},
		{"last", func(p *policy.Policy) { p.Recovery = policy.RecoverLast }, []string{"5"}},
		{"count", func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, 3 }, []string{"3", "4", "5"}},
		{"default count", func(p *policy.Policy) { p.Recovery = policy.RecoverCount }, []string{"1", "2", "3", "4", "5"}},
		{"bytes", func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverBytes, 600 }, []string{"4", "5"}},
		{"memory limit", func(p *policy.Policy) { p.Recovery, p.PendingBytes = policy.RecoverCount, 300 }, []string{"5"}},
		{"no memory limit", func(p *policy.Policy) { p.Recovery, p.PendingBytes = policy.RecoverCount, 0 }, []string{"1", "2", "3", "4", "5"}},
		{"nothing fits", func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverBytes, 10 }, nil},
		{"time", func(p *policy.Policy) { p.Recovery, p.RecoveryTime = policy.RecoverTimed, 2*time.Second }, []string{"4", "5"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var clock clock
			r := newRig(t, withRecovery(&clock, c.change))
			a, b, plain := r.connect("a"), r.connect("b"), r.connect("p")
			for i := 1; i <= 5; i++ {
				m := volatileMessage(topicNamed("t"), fmt.Sprint(i))
				m.Persistent = i%2 == 0
				a.send(m, nil)
				if i < 5 {
					clock.advance(time.Second)
				}
			}
			b.subscribe(broker.Spec{Destination: topicNamed("t"), Retroactive: true})
			plain.subscribe(broker.Spec{Destination: topicNamed("t")})
			r.quiet()
			a.send(volatileMessage(topicNamed("t"), "6"), nil)
			b.expect(append(slices.Clone(c.want), "6")...)
			plain.expect("6")
			clock.advance(time.Hour)
			if n := r.b.Usage().Memory; n < int64(len(c.want))*256 {
				t.Fatalf("%d bytes of memory are counted", n)
			}
		})
	}
}

func TestRetroactiveSelectorsAndNoLocal(t *testing.T) {
	var clock clock
	r := newRig(t, withRecovery(&clock, func(p *policy.Policy) { p.Recovery, p.AlwaysRetroactive = policy.RecoverCount, true }))
	a, b := r.connect("a"), r.connect("b")
	a.send(volatileMessage(topicNamed("t"), "1"), nil)
	b.send(volatileMessage(topicNamed("t"), "2").With("a", int32(1)), nil)
	a.send(volatileMessage(topicNamed("t"), "3").With("a", int32(1)), nil)
	b.subscribe(broker.Spec{Destination: topicNamed("t"), Selector: "a = 1", NoLocal: true})
	b.expect("3")
	b.nothing(r)
}

// A retroactive subscriber that joins during publishing receives each message once and in order.
func TestRetroactiveJoinKeepsOrder(t *testing.T) {
	var clock clock
	r := newRig(t, withRecovery(&clock, func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, 100000 }))
	const n = 500
	a := r.connect("")
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range n {
			if err := a.c.Send(broker.Producer{}, volatileMessage(topicNamed("t"), fmt.Sprint(i)), nil, nil); err != nil {
				t.Error(err)
			}
		}
	})
	var all []*client
	for range 8 {
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: topicNamed("t"), Retroactive: true})
		all = append(all, b)
		for range 50 {
			runtime.Gosched()
		}
	}
	wg.Wait()
	for _, b := range all {
		for i := range n {
			b.expect(fmt.Sprint(i))
		}
		b.nothing(r)
	}
}

// A topic with buffered messages is not deleted as inactive.
func TestBufferedMessagesKeepTheirTopic(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, func(cfg *Config) {
		cfg.Policies.Default.Policy.Recovery, cfg.Policies.Default.Policy.RecoveryTime = policy.RecoverTimed, time.Minute
	}))
	a := r.connect("")
	a.send(volatileMessage(topicNamed("t"), "1"), nil)
	c.advance(30 * time.Second)
	r.sweep()
	if got := r.names(); got != "[topic://t]" {
		t.Fatalf("left %s", got)
	}
	c.advance(31 * time.Second)
	r.sweep()
	if got := r.names(); got != "[]" {
		t.Fatalf("left %s", got)
	}
	if n := r.b.Usage().Memory; n != 0 {
		t.Fatalf("%d bytes of memory are counted", n)
	}
}

func TestNewDurableSubscriptionIsRetroactive(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, 2 })}
	})
	c := r.connect("c")
	c.sends(topicNamed("t.a"), 1, 3)
	c.subscribe(broker.Spec{Destination: topicNamed("t.a"), DurableName: "plain"})
	c.nothing(r)
	for _, name := range []string{"t.a", "t.>"} {
		spec := broker.Spec{Destination: topicNamed(name), DurableName: name, Retroactive: true}
		s := c.subscribe(spec)
		ack(t, c.expect("2", "3")[1], true)
		s.Close(nil)
		c.subscribe(spec)
		c.nothing(r)
	}
}

func TestDeletedTopicReleasesItsBuffer(t *testing.T) {
	r := newRig(t, withRecovery(new(clock), func(p *policy.Policy) { p.Recovery = policy.RecoverLast }))
	r.connect("").sends(topicNamed("t"), 1, 1)
	r.must(r.b.DeleteTopic(t.Context(), "t"))
	if n := r.b.current().usage.memory.Load(); n != 0 {
		t.Fatalf("%d bytes are in use", n)
	}
}

// The name "topic://>" has one element and no wildcard, although a stored list would parse it as ">".
func TestPrefixInADurableListRecoversNoOtherTopic(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withRecovery(new(clock), func(p *policy.Policy) { p.Recovery = policy.RecoverLast })(c)
		withPermissions(c)
		p, own := c.Access().Permissions, []string{"a"}
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "*", Read: own, Admin: own})
	})
	r.login("root").sends(topicNamed("t.secret"), 1, 1)
	a, spec := r.login("a"), broker.Spec{Destination: topicNamed("own,topic://topic://>"), DurableName: "s"}
	r.must(wait(t, a.subscribe(spec).Close))
	spec.Retroactive = true
	a.subscribe(spec)
	a.nothing(r)
}

func TestBackfillCopiesLargeBodiesWithinTheBudget(t *testing.T) {
	simulate(t, "buffer", func(t *testing.T) {
		memory := budget.New(128 << 20)
		r := newRig(t, func(c *Config) {
			c.Limits.Budget, c.Policies.Default = memory, &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Recovery = policy.RecoverLast })}
		})
		a, m := r.connect("a"), persistent(topicNamed("t"), "m")
		m.Body = make([]byte, backfillBytes)
		a.send(m, nil)
		for _, n := range []int{int(memory.Size() / 5), math.MaxInt} { // the pool and the overdraft
			other := memory.Hold(budget.Load, nil)
			r.must(other.Resize(n))
			time.AfterFunc(time.Second, other.Release)
		}
		began := time.Now()
		a.subscribe(broker.Spec{Destination: m.Destination, DurableName: "s", Retroactive: true})
		if a.expect(string(m.Body)); time.Since(began) < time.Second {
			t.Error("the backfill has not waited for memory")
		}
	})
}
