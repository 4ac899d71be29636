package translation

import (
	"fmt"
	"strings"
	"testing"
)

// TestRepeatedPropertyName checks that a consumer reads the value that selectors have read. Only MQTT consumers
// and Quorate's own OpenWire client, which bridges use, get both values.
func TestRepeatedPropertyName(t *testing.T) {
	protocols := serveWithMQTT5(t)
	for _, others := range []int{0, 40} {
		properties := []string{"amount", "small", "amount", "large"}
		for i := range others {
			properties = append(properties, fmt.Sprint("p", i), "filler")
		}
		for _, c := range tracedMessages(properties...) {
			got := views(exchange(t, protocols, c, fmt.Sprint(c.from, others), patience))
			for _, p := range protocols {
				if c.from == "AMQP" && p.name() == "AMQP" {
					continue // the consumer gets the sender's invalid map
				}
				text := strings.Join(got[p.name()], "\n")
				both := (p.name() == "MQTT" || p.name() == "OpenWire") && c.from != "STOMP"
				if !strings.Contains(text, `"small"`) || strings.Contains(text, `"large"`) != both || strings.Count(text, "filler") != others {
					t.Errorf("from %s to %s: got\n%s", c.from, p.name(), text)
				}
			}
		}
	}
}
