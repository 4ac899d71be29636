package mapping

import (
	"encoding/hex"
	"strconv"
	"strings"
	"uuid"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// JMS message ids and correlation ids are strings. An AMQP id of another type is written with one
// of these prefixes. A string id that already starts with one of them is escaped with idString
// [ActiveMQ AMQPMessageIdHelper].
const (
	idString = "AMQP_STRING:"
	idUUID   = "AMQP_UUID:"
	idUlong  = "AMQP_ULONG:"
	idBinary = "AMQP_BINARY:"
)

// idText returns the JMS string form of an AMQP id. It returns false if the type is not valid for
// an id.
func idText(id any) (string, bool) {
	switch id := id.(type) {
	case string:
		for _, p := range []string{idString, idUUID, idUlong, idBinary} {
			if strings.HasPrefix(id, p) {
				return idString + id, true
			}
		}
		return id, true
	case wire.UUID:
		return idUUID + uuid.UUID(id).String(), true
	case uint64:
		return idUlong + strconv.FormatUint(id, 10), true
	case []byte:
		return idBinary + strings.ToUpper(hex.EncodeToString(id)), true
	}
	return "", false
}

// idValue is the inverse of idText. A string with a type prefix but an invalid value is returned
// unchanged.
func idValue(text string) any {
	if s, ok := strings.CutPrefix(text, idString); ok {
		return s
	}
	if s, ok := strings.CutPrefix(text, idUlong); ok {
		if n, err := strconv.ParseUint(s, 10, 64); err == nil {
			return n
		}
	}
	if s, ok := strings.CutPrefix(text, idBinary); ok {
		if b, err := hex.DecodeString(s); err == nil {
			return b
		}
	}
	if s, ok := strings.CutPrefix(text, idUUID); ok && len(s) == 36 {
		if id, err := uuid.Parse(s); err == nil {
			return wire.UUID(id)
		}
	}
	return text
}
