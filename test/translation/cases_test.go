package translation

import (
	"time"

	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	openwirewire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A sent is a test message in the form of its sending protocol. Cases with the same name in several
// protocols are the same message.
type sent struct {
	from, name string
	message    any
}

// soon returns the expiration time of the test messages.
func soon() time.Time { return time.Now().Add(time.Hour) }

// cases returns all test messages.
func cases() []sent {
	all := append(fromSTOMP(), fromOpenWire()...)
	all = append(all, fromAMQP()...)
	return append(all,
		sent{"MQTT", "text", published{2, "grüße"}},
		sent{"MQTT", "bytes", published{2, "\x00\x01\xff"}},
		sent{"MQTT", "no body", published{2, ""}},
		sent{"MQTT", "quality of service 0", published{0, "x"}},
		sent{"MQTT", "retained", published{3, "x"}},
	)
}

func fromSTOMP() []sent {
	f := func(body string, headers ...string) frame.Frame {
		f := frame.Frame{Body: []byte(body)}
		for i := 0; i < len(headers); i += 2 {
			f.Headers = append(f.Headers, frame.Header{Name: headers[i], Value: headers[i+1]})
		}
		return f
	}
	return []sent{
		{"STOMP", "text", f("grüße")},
		{"STOMP", "bytes", f("\x00\x01\xff", "content-length", "3")},
		{"STOMP", "headers", f("x", "correlation-id", "c-1", "type", "t-1", "reply-to", "/queue/answers", "priority", "7", "persistent", "true",
			"JMSXGroupID", "g-1", "JMSXGroupSeq", "3", "expires", millis(soon()))},
		{"STOMP", "properties", f("x", "string", "s", "number", "5")},
	}
}

func fromOpenWire() []sent {
	text := openwirewire.AppendText(nil, []byte("x"))
	values := []openwirewire.Property{
		{Name: "boolean", Value: true}, {Name: "byte", Value: int8(-1)}, {Name: "short", Value: int16(-2)}, {Name: "int", Value: int32(-3)}, {Name: "long", Value: int64(-4)},
		{Name: "float", Value: float32(1.5)}, {Name: "double", Value: 2.5}, {Name: "string", Value: "s"},
		{Name: "whole", Value: 2.0}, {Name: "large", Value: 1e10}, {Name: "small float", Value: float32(1e-5)}, {Name: "character", Value: openwirewire.Char('c')},
	}
	return []sent{
		{"OpenWire", "text", jms{Kind: openwirewire.TypeTextMessage, Content: openwirewire.AppendText(nil, []byte("grüße"))}},
		{"OpenWire", "null text", jms{Kind: openwirewire.TypeTextMessage}},
		{"OpenWire", "bytes", jms{Kind: openwirewire.TypeBytesMessage, Content: []byte("\x00\x01\xff")}},
		{"OpenWire", "no bytes", jms{Kind: openwirewire.TypeBytesMessage}},
		{"OpenWire", "map", jms{Kind: openwirewire.TypeMapMessage, Content: must(openwirewire.AppendMap(nil, append(values, openwirewire.Property{Name: "bytes", Value: []byte{1}})))}},
		{"OpenWire", "stream", jms{Kind: openwirewire.TypeStreamMessage, Content: must(openwirewire.AppendStream(nil, []any{int32(1), "two", []byte{3}}))}},
		{"OpenWire", "object", jms{Kind: openwirewire.TypeObjectMessage, Content: []byte("\xac\xed\x00\x05t\x00\x01x")}},
		{"OpenWire", "no body", jms{Kind: openwirewire.TypeMessage}},
		{"OpenWire", "headers", jms{Kind: openwirewire.TypeTextMessage, Content: text, CorrelationID: "c-1", JMSType: "t-1", Priority: 7, Persistent: true,
			ReplyTo: &openwirewire.Destination{Kind: openwirewire.TypeQueue, Name: "answers"}, GroupID: "g-1", GroupSequence: 3, UserID: "u-1",
			Expiration: soon().UnixMilli(), Timestamp: time.Now().UnixMilli()}},
		{"OpenWire", "properties", jms{Kind: openwirewire.TypeTextMessage, Content: text, properties: values}},
		{"OpenWire", "correlation of AMQP", jms{Kind: openwirewire.TypeTextMessage, Content: text, CorrelationID: "AMQP_ULONG:7"}},
		{"OpenWire", "properties of AMQP", jms{Kind: openwirewire.TypeTextMessage, Content: text, properties: []openwirewire.Property{
			{Name: "JMS_AMQP_ContentType", Value: "text/x"}, {Name: "JMS_AMQP_MA_x-opt-a", Value: "a"}, {Name: "JMS_AMQP_FT_f", Value: "f"}, {Name: "JMS_AMQP_other", Value: "o"},
			{Name: "JMS_AMQP_FirstAcquirer", Value: true}, {Name: "JMS_AMQP_ReplyToGroupID", Value: "r"}, {Name: "JMS_AMQP_DA_d", Value: int32(5)}}}},
	}
}

func fromAMQP() []sent {
	type m = amqpwire.Message
	value := func(v any) any { return amqpwire.Value{Value: v} }
	typed := func(contentType string, b any) *m {
		return &m{Properties: &amqpwire.Properties{ContentType: amqpwire.Some(amqpwire.Symbol(contentType))}, Body: b}
	}
	correlated := func(id any) *m {
		return &m{Properties: &amqpwire.Properties{MessageID: id, CorrelationID: id}, Body: value("x")}
	}
	data := amqpwire.Data{[]byte("grüße")}
	uuid := amqpwire.UUID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
	all := []sent{
		{"AMQP", "text", &m{Body: value("grüße")}},
		{"AMQP", "null text", &m{Body: value(nil)}},
		{"AMQP", "bytes", &m{Body: amqpwire.Data{[]byte("\x00\x01\xff")}}},
		{"AMQP", "binary value", &m{Body: value([]byte("\x00\x01\xff"))}},
		{"AMQP", "two data sections", &m{Body: amqpwire.Data{[]byte("a"), []byte("b")}}},
		{"AMQP", "map", &m{Body: value(amqpwire.Map{{Key: "s", Value: "v"}, {Key: "i", Value: int32(1)}, {Key: "b", Value: []byte{1, 2}}})}},
		{"AMQP", "map of numbers", &m{Body: value(amqpwire.Map{{Key: int32(1), Value: "v"}})}},
		{"AMQP", "map of unsigned", &m{Body: value(amqpwire.Map{{Key: "u", Value: uint32(1)}})}},
		{"AMQP", "map within a map", &m{Body: value(amqpwire.Map{{Key: "m", Value: amqpwire.Map{{Key: "k", Value: "v"}}}, {Key: "l", Value: []any{"e"}}})}},
		{"AMQP", "list", &m{Body: value([]any{int32(1), "two", []byte{3}})}},
		{"AMQP", "list of simple values", &m{Body: value([]any{int32(1), "two", true})}},
		{"AMQP", "sequence", &m{Body: amqpwire.Sequence{{int32(1), "two"}}}},
		{"AMQP", "number", &m{Body: value(int32(5))}},
		{"AMQP", "symbol", &m{Body: value(amqpwire.Symbol("s"))}},
		{"AMQP", "no body", &m{Header: &amqpwire.Header{}}},
		{"AMQP", "no body, text", typed("text/plain", nil)},
		{"AMQP", "no body, object", typed("application/x-java-serialized-object", nil)},
		{"AMQP", "no body, picture", typed("image/png", nil)},
		{"AMQP", "headers", &m{
			Header: &amqpwire.Header{Durable: amqpwire.Some(true), Priority: amqpwire.Some(uint8(7)), TTL: amqpwire.Some(uint32(time.Hour.Milliseconds())), FirstAcquirer: true, DeliveryCount: 2},
			Properties: &amqpwire.Properties{MessageID: "m-1", UserID: []byte("u-1"), To: amqpwire.Some("elsewhere"), Subject: amqpwire.Some("t-1"), ReplyTo: amqpwire.Some("queue://answers"),
				CorrelationID: "c-1", CreationTime: amqpwire.Some(amqpwire.Timestamp(time.Now().UnixMilli())), GroupID: amqpwire.Some("g-1"), GroupSequence: amqpwire.Some(uint32(3)),
				ReplyToGroupID: amqpwire.Some("r-1"), ContentEncoding: amqpwire.Some(amqpwire.Symbol("gzip"))},
			Body: value("x")}},
		{"AMQP", "priority of 12", &m{Header: &amqpwire.Header{Priority: amqpwire.Some(uint8(12))}, Body: value("x")}},
		{"AMQP", "expiry", &m{Header: &amqpwire.Header{TTL: amqpwire.Some(uint32(60000))}, Properties: &amqpwire.Properties{AbsoluteExpiryTime: amqpwire.Some(amqpwire.Timestamp(soon().UnixMilli()))}, Body: value("x")}},
		{"AMQP", "annotations", &m{DeliveryAnnotations: amqpwire.Map{{Key: amqpwire.Symbol("d"), Value: "d"}},
			MessageAnnotations: amqpwire.Map{{Key: amqpwire.Symbol("x-opt-a"), Value: uint32(7)}, {Key: amqpwire.Symbol("x-opt-jms-msg-type"), Value: int8(5)}, {Key: amqpwire.Symbol("x-opt-jms-dest"), Value: int8(1)}},
			Body:               value("x"), Footer: amqpwire.Map{{Key: amqpwire.Symbol("f"), Value: "f"}}}},
		{"AMQP", "properties", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{
			{Key: "boolean", Value: true}, {Key: "byte", Value: int8(-1)}, {Key: "short", Value: int16(-2)}, {Key: "int", Value: int32(-3)}, {Key: "long", Value: int64(-4)},
			{Key: "float", Value: float32(1.5)}, {Key: "double", Value: 2.5}, {Key: "string", Value: "s"}, {Key: "null", Value: nil}, {Key: "symbol", Value: amqpwire.Symbol("y")},
			{Key: "ubyte", Value: uint8(200)}, {Key: "ushort", Value: uint16(60000)}, {Key: "uint", Value: uint32(4000000000)}, {Key: "ulong", Value: uint64(1 << 63)},
			{Key: "small ubyte", Value: uint8(1)}, {Key: "small ushort", Value: uint16(1)}, {Key: "small uint", Value: uint32(1)}}}},
		{"AMQP", "binary property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "p", Value: []byte("a\x01\xff\\'\"")}}}},
		{"AMQP", "character property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "p", Value: amqpwire.Char('c')}}}},
		{"AMQP", "time property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "p", Value: amqpwire.Timestamp(5)}}}},
		{"AMQP", "UUID property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "p", Value: uuid}}}},
		{"AMQP", "decimal property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "p", Value: amqpwire.Decimal32{0x32, 0x80, 0, 5}}}}},
		{"AMQP", "reserved property", &m{Body: value("x"), ApplicationProperties: amqpwire.Map{{Key: "JMSXGroupID", Value: "g"}, {Key: "JMSType", Value: "t"}, {Key: "JMSPriority", Value: int32(8)}}}},
		{"AMQP", "UUID as id", correlated(uuid)},
		{"AMQP", "number as id", correlated(uint64(7))},
		{"AMQP", "bytes as id", correlated([]byte{0xab, 1})},
		{"AMQP", "text as id", correlated("AMQP_ULONG:7")},
		{"AMQP", "id of JMS", correlated("ID:AMQP_UUID:x")},
	}
	for _, contentType := range []string{"text/plain", "text/plain; charset=utf-8", `text/plain; charset="latin1"`, "application/json", "application/vnd.x+xml",
		"application/octet-stream", "application/x-java-serialized-object", "image/png", "nonsense"} {
		all = append(all, sent{"AMQP", "data of " + contentType, typed(contentType, data)})
	}
	return append(all, sent{"AMQP", "data of text/plain, not UTF-8", typed("text/plain", amqpwire.Data{[]byte("\xff")})})
}
