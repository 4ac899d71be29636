package mqtt

import (
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestOverlapDistinguishesMessagesWithOneID(t *testing.T) {
	c, old, next := new(connection), new(subscription), new(subscription)
	c.beginOverlap(old, next)
	m := &message.Message{ID: "reused"}
	c.overlaps(&outbound{sub: old, message: m.WithIdentity("first")})
	if c.overlaps(&outbound{sub: next, message: m.WithIdentity("second")}) {
		t.Error("the second message is skipped")
	}
}
