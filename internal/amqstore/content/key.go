package content

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"github.com/quorate/quorate/openwire/wire"
)

// A Key identifies an imported item in every copy of a store. Brokers keep keys, so their derivation must
// not change.
type Key [16]byte

// NewKey returns the key of a list of strings.
func NewKey(parts ...string) Key {
	b := make([]byte, 0, 512)
	for _, p := range parts {
		b = append(binary.AppendUvarint(b, uint64(len(p))), p...)
	}
	sum := sha256.Sum256(b)
	return Key(sum[:])
}

// KeyOf returns the key of a message in a target. A message that a client resent after a failover
// has the same key. A message that quorate migrate has moved back to ActiveMQ has another producer,
// and therefore another key.
func KeyOf(t Target, m *wire.Message) Key {
	producer := ""
	if m.ProducerID != nil {
		producer = m.ProducerID.ConnectionID
	}
	return NewKey("message", t.Queue, t.Client, t.Name, m.MessageID.Identity(), producer, strconv.FormatInt(m.Timestamp, 10))
}
