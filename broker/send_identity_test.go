package broker

import (
	"testing"

	"github.com/quorate/quorate/message"
)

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
