package broker

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

func TestCausePattern(t *testing.T) {
	for cause, want := range map[string]string{
		"java.lang.Throwable: Message Expired. Expiration:1700000000000":                                   "java.lang.Throwable: Message Expired. Expiration:#",
		"no order 6f1c2a9e-abcd-4b1e-9c3d-0a1b2c3d4e5f for café A17":                                       "no order # for café #",
		"Delivery[7] exceeds redelivery policy limit:RedeliveryPolicy {maximumRedeliveries = 6}, cause:Up": "Delivery[#] exceeds redelivery policy limit:RedeliveryPolicy {…}, cause:Up",
		"RedeliveryPolicy {": "RedeliveryPolicy {",
	} {
		if got := causePattern(cause); got != want {
			t.Errorf("%q becomes %q, want %q", cause, got, want)
		}
	}
}

// Each of these messages is in a group of its own, although some look the same when they are cut.
func TestDeadLetterGroupsAreDistinct(t *testing.T) {
	long := strings.Repeat("x", 2*maxGroupText)
	letter := func(kind message.Kind, name, subscription string, cause any) *message.Message {
		return &message.Message{Original: message.Destination{Kind: kind, Name: name},
			Properties: []message.Property{{Name: propCause, Value: cause}, {Name: propSubscription, Value: subscription}}}
	}
	all := []*message.Message{
		{}, letter(0, "", "", ""), letter(message.Queue, "a", "", "b"), letter(message.Queue, "ab", "", ""), letter(message.Topic, "a", "", "b"),
		letter(message.Topic, "a", "ann:all", "b"), letter(message.Queue, "a", "", long+"y"), letter(message.Queue, "a", "", long+"z"), letter(message.Queue, "a", "", true),
	}
	for i, m := range all {
		g := BySimilarCause.keyOf(m).newGroup(BySimilarCause, &Seen{Message: m})
		matches, err := groupMatcher("test", g.ID)
		if err != nil || len(g.Cause) > maxGroupText+len("…") {
			t.Fatalf("group %d has a cause of %d bytes: %v", i, len(g.Cause), err)
		}
		for j, other := range all {
			if matches(&queue.Entry{Value: other}) != (i == j) {
				t.Errorf("group %d matches message %d: %v", i, j, i != j)
			}
		}
	}
}

func FuzzDeadLetterGroup(f *testing.F) {
	f.Add("exact-00112233445566778899aabbccddeeff")
	f.Add("RedeliveryPolicy {a = 1} x-1")
	f.Fuzz(func(t *testing.T, text string) {
		if pattern := causePattern(text); strings.ContainsAny(pattern, "0123456789") {
			t.Errorf("%q becomes %q", text, pattern)
		}
		if by, _, err := parseGroupID("test", text); err == nil && !strings.HasPrefix(text, string(by)+"-") {
			t.Errorf("%q has the grouping %q", text, by)
		}
	})
}
