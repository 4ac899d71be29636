package amqp

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
)

// dedupIdentity returns the producer and sequence number of a message, which the broker uses to
// detect a resend after a failover. Qpid JMS names each link after its producer, and builds each
// message id from the producer and a sequence number:
//
//	qpid-jms:sender:ID:0b5f…:1:1:1:queue://orders     link
//	                ID:0b5f…:1:1:1-42                 message
//
// Other clients may reuse a message id on purpose, so dedupIdentity returns the zero value for
// their messages.
func (p *producer) dedupIdentity(id string) broker.Producer {
	link, ok := strings.CutPrefix(p.name, "qpid-jms:sender:")
	if !ok {
		return broker.Producer{}
	}
	name, number, _ := cutLast(id, '-')
	if number <= 0 || !strings.HasPrefix(link, name+":") && (len(p.name) < maxKeptText || !strings.HasPrefix(name, link)) {
		return broker.Producer{}
	}
	name, producer, ok := cutLast(name, ':')
	connectionID, session, ok2 := cutLast(name, ':')
	if !ok || !ok2 {
		return broker.Producer{}
	}
	return broker.Numbered(connectionID, session, producer, number)
}

// cutLast splits s at the last separator and parses the rest as a number.
func cutLast(s string, separator byte) (before string, n int64, ok bool) {
	before, digits, found := strings.CutLast(s, string(separator))
	if !found {
		return s, 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return before, n, err == nil && n >= 0
}
