package mapping

import (
	"strings"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

// toAMQP converts a property value, or a value from an OpenWire body, to an AMQP value.
func toAMQP(v any) any {
	switch v := v.(type) {
	case message.Char:
		return char(rune(v))
	case openwire.Char:
		return char(rune(v))
	case string:
		return validUTF8(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = toAMQP(v[i])
		}
		return out
	case []message.Property:
		return toMap(v)
	case []openwire.Property:
		return toMap(v)
	}
	return v
}

func toMap[P message.Property | openwire.Property](all []P) wire.Map {
	out := make(wire.Map, len(all))
	for i := range all {
		p := message.Property(all[i])
		out[i] = wire.Pair{Key: validUTF8(p.Name), Value: toAMQP(p.Value)}
	}
	return uniqueKeys(out)
}

// validUTF8 returns s as a valid AMQP string: invalid UTF-8 becomes U+FFFD [AMQP 1.6.20].
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// symbol returns s as an AMQP symbol: non-ASCII characters become "?" [AMQP 1.6.21].
func symbol(s string) wire.Symbol {
	return wire.Symbol(strings.Map(func(r rune) rune {
		if r >= utf8.RuneSelf {
			return '?'
		}
		return r
	}, s))
}

// char returns a Java char as an AMQP char. Half of a surrogate pair becomes U+FFFD.
func char(r rune) wire.Char {
	if !utf8.ValidRune(r) {
		return utf8.RuneError
	}
	return wire.Char(r)
}

// uniqueKeys keeps the first entry for each key, because a map with duplicate keys is invalid [AMQP
// 1.6.23]. The keys must be strings or symbols.
func uniqueKeys(m wire.Map) wire.Map {
	return payload.FirstOfEach(m, func(p wire.Pair) any { return p.Key })
}
