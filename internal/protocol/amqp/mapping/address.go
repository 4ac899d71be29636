package mapping

import (
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// ParseAddress parses an AMQP node address: a name with the prefix queue://, topic://,
// temp-queue:// or temp-topic://. A name without a prefix is a queue.
func ParseAddress(a string) message.Destination {
	for k := message.Queue; k <= message.TempTopic; k++ {
		if name, ok := strings.CutPrefix(a, k.String()+"://"); ok {
			return message.Destination{Kind: k, Name: name}
		}
	}
	return message.Destination{Kind: message.Queue, Name: a}
}

// Address is the inverse of ParseAddress. The result always has a prefix.
func Address(d message.Destination) string { return d.String() }
