package openwire

import (
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

// TestMarkedIsTaken has a message marked by a failover. A Java client whose policy allows no redelivery makes a dead letter of
// it, unless it has this property.
func TestRedeliveryDelayAfterFailover(t *testing.T) {
	_, p := sendAndReconnect(t, "1")
	p.consume("q", 1, 1)
	all, err := wire.DecodeMap(p.receive("1+1")[0].Message.Properties)
	if err != nil || len(all) != 1 || all[0].Name != "redeliveryDelay" {
		t.Errorf("it has the properties %v: %v", all, err)
	}
}
