package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

// A routing rule leads the moved messages into a queue that the wildcard reaches later.
func TestWildcardMoveLeavesItsOutput(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("via"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("a.2")}}}}
	})
	p := r.connect("p")
	p.sends(queueNamed("a.1"), 1, 2)
	p.sends(queueNamed("a.2"), 3, 3)
	if c, err := r.operator().Move(t.Context(), "a.*", Selection{}, queueNamed("via")); c.Done != 3 || err != nil {
		t.Fatalf("got %+v, %v", c, err)
	}
	r.wantBodies("a.2", "1", "2", "3")
	p.sends(queueNamed("a.1"), 4, 4)
	if c, err := r.operator().Move(t.Context(), "a.>", Selection{Most: 2}, queueNamed("a.3")); c.Done != 2 || err != nil {
		t.Fatalf("got %+v, %v", c, err)
	}
	if n, err := r.operator().Copy(t.Context(), ">", Selection{}, queueNamed("a.3")); n != 2 || err != nil {
		t.Fatalf("got %d, %v", n, err)
	}
	r.wantBodies("a.3", "4", "1", "2", "3")
}

func TestWildcardRemovalCoversPermittedQueues(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	for _, name := range []string{"t.a", "t.b", "hidden.q"} {
		root.sends(queueNamed(name), 1, 2)
		root.sendVolatile(queueNamed(name), "11", "22")
	}
	reader := r.scopeOf("r")
	if c, err := reader.Remove(t.Context(), ">", Selection{Text: "1"}); c.Done != 4 || err != nil {
		t.Fatalf("got %+v, %v", c, err)
	}
	r.wantBodies("t.b", "2", "22")
	r.wantBodies("hidden.q", "1", "2", "11", "22")
	_, err := reader.Remove(t.Context(), "hidden.*", Selection{})
	wantKind(t, err, broker.KindInvalidDestination)
}

func TestIDOfSeveralMessagesIsRefused(t *testing.T) {
	r := newRig(t, nil)
	p := r.connect("p")
	p.send(persistent(queueNamed("a"), "1"), nil)
	for _, body := range []string{"1", "correction"} {
		m := persistent(queueNamed("b"), body)
		m.ID = "ID:1"
		p.send(m, nil)
	}
	_, err := r.operator().Remove(t.Context(), "*", Selection{ID: "ID:1"})
	wantKind(t, err, broker.KindInvalidArgument)
	r.wantBodies("a", "1")
	_, err = r.operator().Remove(t.Context(), "b", Selection{ID: "ID:1", Most: 1})
	r.must(err)
	r.wantBodies("b", "correction")

	p.subscribe(broker.Spec{Destination: queueNamed("c,d")})
	p.send(persistent(queueNamed("c,d"), "2"), nil)
	for _, d := range p.expect("2", "2") {
		r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
	}
	if c, err := r.operator().Remove(t.Context(), "ActiveMQ.DLQ", Selection{ID: "ID:2"}); c.Done != 2 || err != nil {
		t.Errorf("the dead letters of one message: %+v, %v", c, err)
	}
}
