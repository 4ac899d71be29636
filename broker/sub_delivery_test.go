package broker

import (
	"testing"

	"github.com/quorate/quorate/message"
)

func TestOriginal(t *testing.T) {
	a, b, zero := queueNamed("a"), queueNamed("b"), message.Destination{}
	for _, c := range []struct{ said, sent, came, want message.Destination }{
		{zero, a, a, zero}, // delivered where it was sent
		{zero, a, b, a},    // a copy
		{a, b, b, a},       // forwarded
		{a, a, a, a},       // a retried dead letter
	} {
		d := Delivery{Message: &message.Message{Original: c.said, Destination: c.sent}, Destination: c.came}
		if got := d.Original(); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
