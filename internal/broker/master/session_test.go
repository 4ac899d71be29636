package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
)

// A member of a shared MQTT subscription must not replace its backlog because the configuration spells its topic differently.
func TestPathSeparatorKeepsASharedBacklog(t *testing.T) {
	for name, c := range map[string]struct{ before, after, topic string }{
		"removed":                   {"/", "", "v1/0"},
		"added with virtual topics": {"", "/", "VirtualTopic.v1/0"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(cfg *Config) { withBin(cfg); cfg.Virtual.PathSeparators = c.before })
			spec := broker.Spec{Destination: topicNamed("v1/0"), DurableName: session.SharedNamePrefix + "v1.0", Group: "$share/g"}
			r.connect("member").subscribe(spec).Close(nil)
			r.connect("").sends(spec.Destination, 1, 1)
			r.cfg.Virtual.PathSeparators = c.after
			r.failover()
			spec.Destination.Name = c.topic
			if _, err := r.connect("member").c.Subscribe(spec); broker.KindOf(err) != broker.KindInUse {
				t.Errorf("got %v, and the bin has %v", err, r.b.InBin())
			}
		})
	}
}
