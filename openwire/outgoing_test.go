package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// TestRedeliveryDelayAfterFailover checks that a message flagged as redelivered by a failover has
// the redeliveryDelay property. Without the property, a Java client whose policy allows no
// redelivery dead-letters the message.
func TestRedeliveryDelayAfterFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1")
		p.consume("q", 1, 1)
		all, err := wire.DecodeMap(p.receive("1+1")[0].Message.Properties)
		if err != nil || len(all) != 1 || all[0].Name != "redeliveryDelay" {
			t.Errorf("got properties %v, %v, want only redeliveryDelay", all, err)
		}
	})
}
