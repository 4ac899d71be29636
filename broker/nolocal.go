package broker

// SetNoLocal changes whether a durable subscription gets the messages of its own client, and keeps its
// pending messages. The change is not stored: the caller repeats it whenever it subscribes.
func (s *Subscription) SetNoLocal(on bool) {
	box := s.place()
	if box == nil || box.durable == nil {
		return
	}
	if changed := on != box.durable.NoLocal; box.noLocalChanged.Swap(changed) != changed {
		dir := &s.conn.r.directory
		dir.mu.Lock()
		dir.generation.Add(1) // cached routes depend on it
		dir.mu.Unlock()
	}
}

// noLocal reports whether a durable subscription leaves out the messages of its own client.
func (b *mailbox) noLocal() bool { return b.durable.NoLocal != b.noLocalChanged.Load() }
