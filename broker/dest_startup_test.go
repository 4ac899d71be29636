package broker

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/message"
)

func TestDestinationsAtStart(t *testing.T) {
	var log logBuffer
	r := newRig(t, func(c *Config) {
		c.Logger = log.logger()
		c.Destinations = []message.Destination{queueNamed("a"), topicNamed("b"), queueNamed(""), {Kind: message.TempQueue, Name: "c"}}
	})
	r.until("the valid destinations are created", func() bool { return r.names() == "[queue://a topic://b]" })
	r.until("the invalid destinations are logged", func() bool { return log.count("Cannot create a configured destination") == 2 })
}

func TestMaxDestinations(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &Entry{Policy: policyWith(func(p *Policy) { p.MaxDestinations = 1 })}
		c.Policies.Entries = []Entry{{Pattern: "few.>", Policy: policyWith(func(p *Policy) { p.MaxDestinations = 2 })}}
	})
	a := r.connect("")
	for _, name := range []string{"few.1", "few.2", "few.1"} {
		a.sends(queueNamed(name), 1, 1)
		a.sends(topicNamed(name), 1, 1)
	}
	err := a.trySend(persistent(queueNamed("few.3"), "1"), nil)
	wantKind(t, err, KindResourceLimit)
	if !strings.Contains(err.Error(), `cannot create queue://few.3: maxDestinations of the policy for "few.>" is 2, and 2 exist`) {
		t.Fatal(err)
	}
	wantKind(t, a.trySend(persistent(topicNamed("few.3"), "1"), nil), KindResourceLimit)
	_, err = a.c.Subscribe(Spec{Destination: topicNamed("few.3")})
	wantKind(t, err, KindResourceLimit)
	_, err = a.c.Subscribe(Spec{Destination: queueNamed("few.3")})
	wantKind(t, err, KindResourceLimit)
	if err := r.b.Delete(t.Context(), "few.2"); err != nil {
		t.Fatal(err)
	}
	a.sends(queueNamed("few.3"), 1, 1)
	r.failover()
	a = r.connect("")
	wantKind(t, a.trySend(persistent(queueNamed("few.4"), "1"), nil), KindResourceLimit)
	// The limit does not apply to the dead letter queue.
	r.reject(Spec{Destination: queueNamed("few.1")}, "")
	r.until("the dead letter queue exists", func() bool { return strings.Contains(r.names(), "ActiveMQ.DLQ") }) // the limit would prevent a consumer from creating it
	r.take(queueNamed("ActiveMQ.DLQ"))
}
