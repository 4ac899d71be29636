package broker

import (
	"testing"
	"time"

	"github.com/quorate/quorate/message"
)

func TestInterceptorMakesMessagesPersistent(t *testing.T) {
	const forced, other = "Consumer.A.VirtualTopic.t", "other"
	r := newRig(t, func(c *Config) {
		c.Destinations = []message.Destination{queueNamed(forced)}
		c.Policies.Entries = []Entry{{Kind: message.Queue, Pattern: "Consumer.>", Policy: DefaultPolicy(), Interceptor: Interceptor{ForcePersistent: true}}}
	})
	c := r.connect("")
	c.send(volatileMessage(queueNamed(forced), "direct"), nil)
	c.send(volatileMessage(topicNamed("VirtualTopic.t"), "virtual"), nil)
	c.send(volatileMessage(queueNamed(other), "lost"), nil)
	r.failover()
	c = r.connect("")
	c.subscribe(Spec{Destination: queueNamed(forced + "," + other)})
	for _, d := range c.expect("direct", "virtual") {
		if !d.Message.Persistent {
			t.Errorf("%s is not persistent", bodyOf(d))
		}
	}
	c.nothing(r)
}

func TestStampSavesMessagesFromASlowClock(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"plug-in": func(c *Config) { c.Stamp = Stamp{On: true, Network: true} },
		"policy": func(c *Config) {
			c.Policies.Default = &Entry{Policy: DefaultPolicy(), Interceptor: Interceptor{Stamps: []Stamp{{On: true, Network: true}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRig(t, change).connect("")
			m := persistent(queueNamed("q"), "x")
			m.Timestamp = time.Now().Add(-2 * time.Hour).UnixMilli()
			m.Expiration = m.Timestamp + time.Hour.Milliseconds()
			m.Properties = []message.Property{{Name: message.BrokerPath, Value: "east"}}
			c.send(m, nil)
			c.subscribe(Spec{Destination: m.Destination})
			c.expect("x")
		})
	}
}

func TestStampsApplyInOrder(t *testing.T) {
	c := newRig(t, func(c *Config) {
		c.Policies.Default = &Entry{Policy: DefaultPolicy(), Interceptor: Interceptor{Stamps: []Stamp{
			{On: true, ZeroTTL: 5 * time.Hour}, {On: true, ZeroTTL: time.Hour, MaxTTL: 3 * time.Hour},
		}}}
	}).connect("")
	m := persistent(queueNamed("q"), "x")
	m.Timestamp = time.Now().UnixMilli()
	c.send(m, nil)
	c.subscribe(Spec{Destination: m.Destination})
	got := c.expect("x")[0].Message
	if ttl := time.Duration(got.Expiration-got.Timestamp) * time.Millisecond; ttl != 3*time.Hour {
		t.Errorf("the time to live is %v, want 3h", ttl)
	}
}
