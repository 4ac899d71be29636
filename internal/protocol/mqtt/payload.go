package mqtt

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

// form makes the body of a message its MQTT payload: text as UTF-8, a map as {name=value, …}, and any
// other body as raw bytes [ActiveMQ MQTTProtocolConverter].
var form = payload.Form{
	Name: "mqtt",
	Cost: func(m *message.Message) int {
		if m.Format != message.Map || m.Encoding != message.OpenWire {
			return 0
		}
		return payload.DecodingCost(m, payload.TextCopies)
	},
	Apply: func(m *message.Message) *message.Message {
		all, err := wire.DecodeMap(m.Body)
		if err != nil {
			return payload.Unconverted(m, err)
		}
		var s strings.Builder
		writeValue(&s, all)
		c := *m
		c.Body = []byte(s.String())
		return &c
	},
}

// writeValue formats a value like Java's toString, except that a byte slice becomes a list of
// numbers.
func writeValue(s *strings.Builder, v any) {
	switch v := v.(type) {
	case nil:
		s.WriteString("null")
	case wire.Char:
		s.WriteRune(rune(v))
	case float32:
		s.WriteString(java.FormatFloat(float64(v), 32))
	case float64:
		s.WriteString(java.FormatFloat(v, 64))
	case []byte:
		writeList(s, "[]", v, func(b byte) { s.WriteString(strconv.Itoa(int(b))) })
	case []any:
		writeList(s, "[]", v, func(e any) { writeValue(s, e) })
	case []wire.Property:
		writeList(s, "{}", v, func(p wire.Property) {
			s.WriteString(p.Name + "=")
			writeValue(s, p.Value)
		})
	default:
		fmt.Fprint(s, v)
	}
}

func writeList[T any](s *strings.Builder, brackets string, all []T, write func(T)) {
	s.WriteByte(brackets[0])
	for i, e := range all {
		if i > 0 {
			s.WriteString(", ")
		}
		write(e)
	}
	s.WriteByte(brackets[1])
}
