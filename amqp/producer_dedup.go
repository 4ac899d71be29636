package amqp

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/broker"
)

// numbered says which message this is, so that one that is sent again after a failover is found. Qpid JMS names its
// links after their producers, and its messages after producer and number:
//
//	qpid-jms:sender:ID:0b5f…:1:1:1:queue://orders     link
//	                ID:0b5f…:1:1:1-42                 message
//
// Others may use the identifier of a message again, for a copy that is meant. Theirs say nothing.
func (p *producer) numbered(id string) broker.Producer {
	link, ok := strings.CutPrefix(p.name, "qpid-jms:sender:")
	if !ok {
		return broker.Producer{}
	}
	name, number, _ := cutLast(id, '-')
	if number <= 0 || !strings.HasPrefix(link, name+":") {
		return broker.Producer{}
	}
	name, producer, ok := cutLast(name, ':')
	connection, session, ok2 := cutLast(name, ':')
	if !ok || !ok2 {
		return broker.Producer{}
	}
	return broker.Numbered(connection, session, producer, number)
}

// cutLast cuts off the number behind the last separator.
func cutLast(s string, separator byte) (before string, n int64, ok bool) {
	i := strings.LastIndexByte(s, separator)
	if i < 0 {
		return s, 0, false
	}
	n, err := strconv.ParseInt(s[i+1:], 10, 64)
	return s[:i], n, err == nil && n >= 0
}
