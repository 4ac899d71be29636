package content

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A Key identifies an imported item, such as a message. An item has the same key in every replica
// and backup of a store. Brokers store the keys of imported items, so the way in which keys are
// computed must not change.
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

// KeyOf returns the import key of a message in a queue or durable subscription. A message that a
// client resent after a failover has the same key as the original. A message that quorate migrate
// has moved back to ActiveMQ has a different producer, and therefore a different key.
func KeyOf(t Target, m *wire.Message) Key {
	producer := ""
	if m.ProducerID != nil {
		producer = m.ProducerID.ConnectionID
	}
	return NewKey("message", t.Queue, t.Client, t.Name, m.MessageID.Identity(), producer, strconv.FormatInt(m.Timestamp, 10))
}
