package master

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

func TestInterceptorMakesMessagesPersistent(t *testing.T) {
	const forced, other = "Consumer.A.VirtualTopic.t", "other"
	r := newRig(t, func(c *Config) {
		c.Destinations = []message.Destination{queueNamed(forced)}
		c.Policies.Entries = []policy.Entry{{Kind: message.Queue, Pattern: "Consumer.>", Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}}
	})
	c := r.connect("")
	c.send(volatileMessage(queueNamed(forced), "direct"), nil)
	c.send(volatileMessage(topicNamed("VirtualTopic.t"), "virtual"), nil)
	c.send(volatileMessage(queueNamed(other), "lost"), nil)
	r.failover()
	c = r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed(forced + "," + other)})
	for _, d := range c.expect("direct", "virtual") {
		if !d.Message.Persistent {
			t.Errorf("%s is not persistent", bodyOf(d))
		}
	}
	c.nothing(r)
}

func TestStampSavesMessagesFromASlowClock(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"plug-in": func(c *Config) { c.Stamp = policy.Stamp{On: true, Network: true} },
		"policy": func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: policy.Default(), Interceptor: policy.Interceptor{Stamps: []policy.Stamp{{On: true, Network: true}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRig(t, change).connect("")
			m := persistent(queueNamed("q"), "x")
			m.Timestamp = time.Now().Add(-2 * time.Hour).UnixMilli()
			m.Expiration = m.Timestamp + time.Hour.Milliseconds()
			m.Properties = []message.Property{{Name: message.BrokerPath, Value: "east"}}
			c.send(m, nil)
			c.subscribe(broker.Spec{Destination: m.Destination})
			c.expect("x")
		})
	}
}

// Only the expiry that an MQTT sender has chosen destroys its message.
func TestShortenedExpiryLeavesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Stamp = policy.Stamp{On: true, MaxTTL: 2 * time.Second} })
		for name, life := range map[string]time.Duration{"short": time.Second, "long": time.Hour} {
			m := persistent(queueNamed("q"), name)
			m.Timestamp, m.Expiration = time.Now().UnixMilli(), time.Now().Add(life).UnixMilli()
			r.connect("").send(m.With(message.DiscardOnExpiry, true).With(session.ExpiryOf, m.ID), nil)
		}
		advance(2 * time.Minute)
		r.wantBodies(sharedDLQ.Name, "long")
	})
}

func TestStampsApplyInOrder(t *testing.T) {
	c := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policy.Default(), Interceptor: policy.Interceptor{Stamps: []policy.Stamp{
			{On: true, ZeroTTL: 5 * time.Hour}, {On: true, ZeroTTL: time.Hour, MaxTTL: 3 * time.Hour},
		}}}
	}).connect("")
	m := persistent(queueNamed("q"), "x")
	m.Timestamp = time.Now().UnixMilli()
	c.send(m, nil)
	c.subscribe(broker.Spec{Destination: m.Destination})
	got := c.expect("x")[0].Message
	if ttl := time.Duration(got.Expiration-got.Timestamp) * time.Millisecond; ttl != 3*time.Hour {
		t.Errorf("the time to live is %v, want 3h", ttl)
	}
}

func TestStamp(t *testing.T) {
	const now = 1_000_000
	for _, c := range []struct {
		name             string
		stamp            policy.Stamp
		sent, expires    int64
		wantSent, wantEx int64
	}{
		{"a time to live is kept", policy.Stamp{}, 10, 110, now, now + 100},
		{"a timestamp in the future", policy.Stamp{}, 2_000_000, 2_000_100, now, now + 100},
		{"no time to live", policy.Stamp{}, 10, 0, now, 0},
		{"ZeroTTL adds a time to live", policy.Stamp{ZeroTTL: time.Second}, 10, 0, now, now + 1000},
		{"MaxTTL limits ZeroTTL", policy.Stamp{ZeroTTL: time.Minute, MaxTTL: time.Second}, 10, 0, now, now + 1000},
		{"a ceiling", policy.Stamp{MaxTTL: time.Second}, 10, 60_010, now, now + 1000},
		{"below the ceiling", policy.Stamp{MaxTTL: time.Hour}, 10, 60_010, now, now + 60_000},
		{"future only: later", policy.Stamp{FutureOnly: true}, 10, 110, now, now + 100},
		{"future only: not earlier", policy.Stamp{FutureOnly: true}, 2_000_000, 2_000_100, 2_000_000, 2_000_100},
		{"no time at all", policy.Stamp{ZeroTTL: time.Second}, 0, 0, 0, 0},
	} {
		ms := &master{cfg: &Config{Now: func() time.Time { return time.UnixMilli(now) }, Stamp: c.stamp}}
		ms.cfg.Stamp.On = true
		m := &message.Message{Timestamp: c.sent, Expiration: c.expires}
		rules := &ruleSet{master: ms}
		got := rules.stamp(m, nil)
		if got.Timestamp != c.wantSent || got.Expiration != c.wantEx {
			t.Errorf("%s: sent %d expires %d, want %d and %d", c.name, got.Timestamp, got.Expiration, c.wantSent, c.wantEx)
		}
		if m.Timestamp != c.sent || m.Expiration != c.expires {
			t.Errorf("%s: the message itself changed", c.name)
		}
	}
}

func TestForcedPersistence(t *testing.T) {
	for force, want := range map[Persistence]int{AsSent: 1, AlwaysPersistent: 2, NeverPersistent: 0} {
		r := newRig(t, func(c *Config) { c.Force = force })
		a := r.connect("")
		a.send(persistent(queueNamed("q"), "1"), nil)
		a.send(volatileMessage(queueNamed("q"), "2"), nil)
		r.failover()
		if n := int(r.depth(queueNamed("q"))); n != want {
			t.Errorf("%d messages survive with %d, want %d", n, force, want)
		}
	}
}

// A move is repeated if its target was deleted, and may then have several targets. A bridge's target
// would drop all but one of the copies if they all had the same origin.
func TestRepeatedMoveToSeveralQueuesHasOneHeir(t *testing.T) {
	box := func(name string) *mailbox {
		return &mailbox{dest: message.Destination{Kind: message.Queue, Name: name}}
	}
	from, old := box("q"), &message.Message{ID: "ID:app:1:1:1"}
	const key = message.CopyPrefix + "b:1:1:1"
	m, _ := successor(old.WithIdentity(key), old, from, box("a"))
	m, _ = successor(m, old, from, box("b"), box("a"))
	for name, want := range map[string]string{"a": key, "b": old.ID} {
		if got := m.OriginIn(box(name).dest).Key; got != want {
			t.Errorf("the copy in %s is forwarded as %q, want %q", name, got, want)
		}
	}
}

// Some senders use the highest time for a message that must never expire.
func TestDistantExpirationDoesNotOverflow(t *testing.T) {
	for _, stamped := range []bool{false, true} {
		simulate(t, map[bool]string{false: "scheduled", true: "stamped"}[stamped], func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Stamp.On = stamped })
			q, c := queueNamed("q"), r.connect("")
			m := delayed(q, "1", 1000)
			if stamped {
				m = persistent(q, "1")
			}
			m.Timestamp, m.Expiration = time.Now().UnixMilli()-5, math.MaxInt64
			c.send(m, nil)
			advance(time.Minute)
			r.wantBodies("q", "1")
		})
	}
}
