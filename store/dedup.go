package store

// HasSequence reports whether duplicate detection tracks the producer, and whether it has seen the
// sequence number.
func (s *Store) HasSequence(producer string, sequence uint64) (known, seen bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	w := s.mu.producers.byName[producer]
	return w != nil, w != nil && w.seen(sequence)
}

// HasSentID reports whether duplicate detection remembers the message ID.
func (s *Store) HasSentID(id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ok := s.mu.sentIDs.byID[id]
	return ok
}
