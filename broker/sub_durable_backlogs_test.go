package broker

import "testing"

// A user who may not read a durable subscription does not see its backlog. Backlogs reports only
// that a subscription is hidden.
func TestBacklogsNeedPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	if _, err := r.login("root").c.Subscribe(Spec{Destination: topicNamed("t.t"), DurableName: "s"}); err != nil {
		t.Fatal(err)
	}
	for user, visible := range map[string]int{"r": 1, "w": 0} {
		if pending, hidden := r.login(user).c.Backlogs(); len(pending) != visible || hidden != (visible == 0) {
			t.Errorf("%s sees %v, hidden: %v", user, pending, hidden)
		}
	}
}
