package access

import (
	"fmt"
	"strings"
	"testing"
)

// readerOf returns a guard whose user ann is in one group, which may read some queues.
func readerOf(group string, patterns ...string) *Guard {
	p := new(Permissions)
	for _, pattern := range patterns {
		p.Entries = append(p.Entries, Entry{Kind: Queue, Pattern: pattern, Read: []string{group}})
	}
	return &Guard{Login: usersWith(group), Permissions: p}
}

func TestWithinGrantsWhatBothGuardsGrant(t *testing.T) {
	byDefault := &Guard{Login: usersWith("all"), Permissions: &Permissions{Default: &Entry{Read: []string{"all"}}}}
	for name, c := range map[string]struct{ earlier, next *Guard }{
		"added":            {readerOf("old", "a.x"), readerOf("new", "a.x", "b.x")},
		"widened":          {readerOf("old", "a.x"), readerOf("new", ">")},
		"crossed":          {readerOf("old", "a.>"), readerOf("new", "*.x")},
		"to a default":     {readerOf("old", "a.x"), byDefault},
		"from a default":   {byDefault, readerOf("new", "a.x")},
		"no authorization": {readerOf("old", "a.x"), &Guard{Login: usersWith("new")}},
	} {
		g := c.next.Within(c.earlier)
		ann := g.Login.Find("ann")
		kept, other := g.CheckAll(ann, Read, Destination{Queue, "a.x"}), g.Check(ann, Read, Destination{Queue, "b.x"})
		if got := fmt.Sprint(g.Permissions.Granted(ann, Read, Destination{Queue, ">"})); got != "[a.x]" || kept != nil || other == nil {
			t.Errorf("%s: ann may read %s; a.x: %v; b.x: %v", name, got, kept, other)
		}
	}
}

// A node that has already reloaded sends the record of a new user to a master that has not.
func TestNewUserWaitsOnEveryPath(t *testing.T) {
	next := readerOf("new", ">")
	waiting := next.Within(readerOf(""))
	if waiting.Resume(next.Login.Find("ann").Record()) != nil {
		t.Error("the user is admitted without permissions, so MQTT 3 would confirm and drop the messages")
	}
	if got := fmt.Sprint(next.Changes(waiting)); !strings.Contains(got, "added users ann") {
		t.Errorf("the preview of the reload is %s", got)
	}
}
