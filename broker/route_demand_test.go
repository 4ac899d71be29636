package broker

import (
	"testing"

	"github.com/quorate/quorate/access"
)

// A user who may only publish to a topic needs the read permission for its advisories to see its
// subscribers.
func TestTopicDemandNeedsPermission(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: []string{"a"}})
	})
	root := r.login("root")
	for _, name := range []string{"s", ""} {
		if _, err := root.c.Subscribe(Spec{Destination: topicNamed("t.t"), DurableName: name}); err != nil {
			t.Fatal(err)
		}
	}
	for user, want := range map[string][2]int{"a": {0, 0}, "w": {0, 0}, "r": {1, 0}, "wa": {1, 1}, "ra": {1, 1}} {
		if durables, consumers := r.login(user).c.TopicDemand(); [2]int{len(durables), len(consumers)} != want {
			t.Errorf("%s sees %d durable subscriptions and %d consumers, want %v", user, len(durables), len(consumers), want)
		}
	}
}
