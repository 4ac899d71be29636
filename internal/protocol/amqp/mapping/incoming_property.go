package mapping

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// set adds a property, or sets the JMS header field of the same name. A value that is invalid for
// the field is ignored.
func (i incoming) set(name string, v any) {
	if name == propNative || name == propFormat || name == propEncoding {
		return // reserved: these properties describe how the broker stored the message
	}
	if v == nil || !strings.HasPrefix(name, "JMS") {
		i.add(name, v)
		return
	}
	m := i.m
	text := func(to *string, blank message.Blank) {
		if s, ok := asString(v); ok {
			i.text(to, s, blank)
		}
	}
	number := func(set func(int64)) {
		if n, ok := asInt(v); ok {
			set(n)
		}
	}
	switch name {
	case "JMSXGroupID":
		text(&m.GroupID, message.BlankGroupID)
	case "JMSCorrelationID":
		text(&m.CorrelationID, message.BlankCorrelationID)
	case "JMSType":
		text(&m.Type, message.BlankType)
	case "JMSXGroupSeq":
		number(func(n int64) { m.GroupSeq = int32(n) })
	case "JMSExpiration":
		number(func(n int64) { m.Expiration = max(n, 0) })
	case "JMSTimestamp":
		number(func(n int64) { m.Timestamp = max(n, 0) })
	case "JMSPriority":
		number(func(n int64) { m.Priority = uint8(max(0, min(n, 9))) })
	case "JMSDeliveryMode":
		if h := i.w.Header; h != nil && h.Durable.Value {
			return // a durable message must not be lost [AMQP 3.2.1]
		}
		if on, ok := v.(bool); ok {
			m.Persistent = on
		}
		number(func(n int64) { m.Persistent = n == 2 })
	case "JMSReplyTo":
		if s, ok := asString(v); ok {
			i.replyTo(s)
		}
	case "JMSXDeliveryCount", "JMSRedelivered": // maintained by the broker
	default:
		i.add(name, v)
	}
}

// asString converts a scalar value to a string.
func asString(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case float32:
		return java.FormatFloat(float64(v), 32), true
	case float64:
		return java.FormatFloat(v, 64), true
	case message.Char:
		return string(rune(v)), true
	}
	n, ok := asInt(v)
	return decimal(n), ok
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// asInt converts a number of any type, or a decimal string, to an int64.
func asInt(v any) (int64, bool) {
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
