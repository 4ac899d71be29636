package broker

import (
	"testing"

	"github.com/quorate/quorate/message"
)

// A move is repeated if its target was deleted, and may then have several targets. A bridge's target
// would drop all but one of the copies if they kept the history from the first attempt.
func TestRepeatedMoveToSeveralQueuesHasNoHistory(t *testing.T) {
	box := func(name string) *mailbox {
		return &mailbox{dest: message.Destination{Kind: message.Queue, Name: name}}
	}
	from, old := box("q"), &message.Message{ID: "ID:app:1:1:1"}
	const key = message.CopyPrefix + "b:1:1:1"
	m, _ := successor(old.WithIdentity(key), old, from, box("a"))
	if got := m.FormerKey(from.dest); got != old.ID {
		t.Fatalf("the former key is %q, want %q", got, old.ID)
	}
	if m, _ = successor(m, old, from, box("a"), box("b")); m.Identity != key {
		t.Errorf("the identity is %q, want %q", m.Identity, key)
	}
}
