package mapping

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
)

// set sets a property, or the field of JMS that has its name. It reports false for a value that the field
// cannot have.
func (i incoming) set(name string, v any) bool {
	if v == nil || !strings.HasPrefix(name, "JMS") {
		i.add(name, v)
		return true
	}
	m := i.m
	text := func(to *string, blank message.Blank) bool {
		s, ok := words(v)
		if ok {
			i.text(to, s, blank)
		}
		return ok
	}
	number := func(set func(int64)) bool {
		n, ok := whole(v)
		if ok {
			set(n)
		}
		return ok
	}
	switch name {
	case "JMSXGroupID":
		return text(&m.GroupID, message.BlankGroupID)
	case "JMSCorrelationID":
		return text(&m.CorrelationID, message.BlankCorrelationID)
	case "JMSType":
		return text(&m.Type, message.BlankType)
	case "JMSXGroupSeq":
		return number(func(n int64) { m.GroupSeq = int32(n) })
	case "JMSExpiration":
		return number(func(n int64) { m.Expiration = max(n, 0) })
	case "JMSTimestamp":
		return number(func(n int64) { m.Timestamp = max(n, 0) })
	case "JMSPriority":
		return number(func(n int64) { m.Priority = uint8(max(0, min(n, 9))) })
	case "JMSDeliveryMode":
		if on, ok := v.(bool); ok {
			m.Persistent = on
			return true
		}
		return number(func(n int64) { m.Persistent = n == 2 })
	case "JMSReplyTo":
		s, ok := words(v)
		if ok && s != "" {
			m.ReplyTo = ParseAddress(s)
		}
		return ok
	case "JMSXDeliveryCount", "JMSRedelivered": // the broker counts itself
		return true
	}
	i.add(name, v)
	return true
}

// words returns a simple value as a text.
func words(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case float32:
		return selector.FormatFloat(float64(v), 32), true
	case float64:
		return selector.FormatFloat(v, 64), true
	case message.Char:
		return string(rune(v)), true
	}
	n, ok := whole(v)
	return decimal(n), ok
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// whole returns a whole number of any type, or one that is written in a text.
func whole(v any) (int64, bool) {
	switch v := v.(type) {
	case int8:
		return int64(v), true
	case int16:
		return int64(v), true
	case int32:
		return int64(v), true
	case int64:
		return v, true
	case uint8:
		return int64(v), true
	case uint16:
		return int64(v), true
	case uint32:
		return int64(v), true
	case uint64:
		return int64(v), true
	case wire.Timestamp:
		return int64(v), true
	case float32:
		return int64(v), true
	case float64:
		return int64(v), true
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		return n, err == nil
	}
	return 0, false
}
