package store

// Homes returns the id of the queue or bin entry that now has the messages of each Holder.Home.
func (s *Store) Homes() map[QueueID]QueueID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids := make(map[QueueID]QueueID, len(s.mu.queues))
	for id, q := range s.mu.queues {
		ids[q.home] = id
	}
	return ids
}
