package payload

import (
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// EncodeMap returns the body of a map message in the OpenWire encoding. The values must be
// nil, booleans, numbers or strings.
func EncodeMap(fields []message.Property) ([]byte, error) {
	entries := make([]wire.Property, len(fields))
	for i, f := range fields {
		entries[i] = wire.Property(f)
	}
	return wire.AppendMap(nil, entries)
}
