package store

// HasSequence reports whether duplicate detection knows a producer, and whether it has seen a sequence of it.
func (s *Store) HasSequence(producer string, sequence uint64) (known, seen bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	w := s.mu.producers.byName[producer]
	return w != nil, w != nil && w.seen(sequence)
}

// HasSentID reports whether duplicate detection knows the id of a message.
func (s *Store) HasSentID(id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ok := s.mu.sentIDs.byID[id]
	return ok
}
