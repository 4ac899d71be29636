package mqtt

import (
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

func TestQueuedPacketCountsAllFields(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	properties := (&wire.Properties{User: []wire.UserProperty{{Name: "a", Value: long}}}).Set(wire.User)
	for i, p := range []wire.Packet{
		&wire.Publish{Topic: long},
		&wire.Publish{Topic: "t", Properties: properties},
		&wire.Publish{Topic: "t", Payload: []byte(long)},
		&wire.Subscribe{Filters: []wire.Filter{{Topic: long}}},
		&wire.Unsubscribe{Filters: []string{long}},
		&wire.Ack{Kind: wire.TypePubrel, Properties: properties},
	} {
		if n := weight(p); n < len(long) || n > len(long)+200 {
			t.Errorf("packet %d counts as %d bytes, want about %d", i, n, len(long))
		}
	}
}
