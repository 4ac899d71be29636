package wire

// spare holds structures that nobody uses any more, to be read into again. They are those of
// which nearly all commands of a client consist.
type freeList struct {
	message *Message
	ack     *MessageAck
	ids     [2]*MessageID
}

// Reuse gives a command back that nobody refers to any more: the memory of its structures is
// used for later ones. Texts, bodies, and the structures that the cache may keep stay as they
// are.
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

// take returns an empty structure, nil if none is to spare.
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
