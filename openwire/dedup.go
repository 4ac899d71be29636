package openwire

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// numbered returns the name and the number by which the broker knows a message.
func dedupKey(id *wire.MessageID) (name string, sequence uint64) {
	p := broker.Numbered(id.ProducerID.ConnectionID, id.ProducerID.SessionID, id.ProducerID.Value, id.ProducerSequenceID)
	return p.Name, p.Sequence
}
