package mqtt

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/base/limits"
)

func TestElementsOfAPacketAreLimited(t *testing.T) {
	user := func(n int) *Properties { return (&Properties{User: make([]UserProperty, n)}).Set(User) }
	for _, c := range []struct {
		name   string
		limit  int
		packet func(n int) Packet
	}{
		{"SUBSCRIBE", limits.MQTTFilters, func(n int) Packet { return &Subscribe{ID: 1, Filters: slices.Repeat([]Filter{{Topic: "a"}}, n)} }},
		{"UNSUBSCRIBE", limits.MQTTFilters, func(n int) Packet { return &Unsubscribe{ID: 1, Filters: slices.Repeat([]string{"a"}, n)} }},
		{"user properties of PUBLISH", limits.MQTTProperties, func(n int) Packet { return &Publish{Topic: "a", Properties: user(n)} }},
		{"user properties of SUBSCRIBE", limits.MQTTProperties, func(n int) Packet {
			return &Subscribe{ID: 1, Filters: []Filter{{Topic: "a"}}, Properties: user(n)}
		}},
		{"subscription identifiers", limits.MQTTProperties, func(n int) Packet {
			return &Publish{Topic: "a", Properties: (&Properties{SubscriptionIDs: slices.Repeat([]uint32{1}, n)}).Set(SubscriptionID)}
		}},
	} {
		for n, want := range map[int]error{c.limit: nil, c.limit + 1: ErrTooLarge} {
			r := NewReader(bytes.NewReader(c.packet(n).Append(nil, V5)), 1<<20)
			r.SetVersion(V5)
			if _, err := r.Read(); !errors.Is(err, want) {
				t.Errorf("%s with %d elements: %v, want %v", c.name, n, err, want)
			}
		}
	}
}
