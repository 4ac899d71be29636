package openwire

import wire "github.com/quorate/quorate/internal/codec/openwire"

// A bySession holds the consumers or producers of a connection. It groups them, so that the end of a session
// does not search those of the other sessions. wire.ProducerID converts to its key.
type bySession[V any] map[wire.SessionID]map[int64]V

func sessionOf(id wire.ConsumerID) wire.SessionID {
	return wire.SessionID{ConnectionID: id.ConnectionID, Value: id.SessionID}
}

func (m bySession[V]) get(id wire.ConsumerID) (V, bool) {
	v, ok := m[sessionOf(id)][id.Value]
	return v, ok
}

func (m bySession[V]) put(id wire.ConsumerID, v V) {
	session := sessionOf(id)
	if m[session] == nil {
		m[session] = map[int64]V{}
	}
	m[session][id.Value] = v
}

func (m bySession[V]) remove(id wire.ConsumerID) {
	session := sessionOf(id)
	if delete(m[session], id.Value); len(m[session]) == 0 {
		delete(m, session)
	}
}
