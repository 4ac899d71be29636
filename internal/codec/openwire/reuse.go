package openwire

// A freeList holds unused structures for the Reader to reuse. It covers the types that make up
// nearly all client traffic.
type freeList struct {
	message *Message
	ack     *MessageAck
	ids     [2]*MessageID
}

// Reuse hands a command back to the Reader, which reuses its structures for later commands. The
// caller must not keep a reference to the command. Strings, bodies and cacheable structures are not
// overwritten.
func (r *Reader) Reuse(d Data) {
	s := &r.c.free
	switch d := d.(type) {
	case *Message:
		s.put(d.MessageID)
		*d = Message{}
		s.message = d
	case *MessageAck:
		s.put(d.FirstMessageID)
		s.put(d.LastMessageID)
		*d = MessageAck{}
		s.ack = d
	}
}

func (s *freeList) put(id *MessageID) {
	if id == nil {
		return
	}
	*id = MessageID{}
	s.ids[0], s.ids[1] = id, s.ids[0]
}

// take returns a zeroed structure of type t, or nil if none is available.
func (s *freeList) take(t Type) Data {
	switch {
	case t == TypeMessageID && s.ids[0] != nil:
		id := s.ids[0]
		s.ids[0], s.ids[1] = s.ids[1], nil
		return id
	case t == TypeMessageAck && s.ack != nil:
		a := s.ack
		s.ack = nil
		return a
	case t >= TypeMessage && t <= TypeBlobMessage && s.message != nil:
		m := s.message
		s.message, m.Kind = nil, t
		return m
	}
	return nil
}
