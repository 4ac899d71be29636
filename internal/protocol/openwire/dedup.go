package openwire

import (
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// dedupKey returns the producer name and sequence number that the broker uses to detect a
// duplicate.
func dedupKey(id *wire.MessageID) (name string, sequence uint64) {
	p := broker.Numbered(id.ProducerID.ConnectionID, id.ProducerID.SessionID, id.ProducerID.Value, id.ProducerSequenceID)
	return p.Name, p.Sequence
}
