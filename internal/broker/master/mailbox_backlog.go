package master

// A transfer or a drain refuses to discard the backlog of an unstored mailbox. A busy mailbox is never empty, so
// only the messages from before the request count.

// undeliveredVolatile returns the number of messages of an unstored mailbox that no consumer has received.
func (b *mailbox) undeliveredVolatile() int64 {
	n := b.stats.volatile.Load()
	for _, l := range b.allSources() {
		if l.hasWrittenAll() && !l.sub.conn.Info().Polls {
			n -= l.unsettled()
		}
	}
	return n
}

// hasWrittenAll reports whether no delivery of the subscription still waits to be written to its connection.
func (l *source) hasWrittenAll() bool {
	c := l.sub.conn
	if c.room == nil {
		return true
	}
	return l.sub.room.Used() == 0 && (c.room.Used() == 0 || c.relayed())
}

// unsettled is subscription.unsettled for one mailbox.
func (l *source) unsettled() (n int64) {
	s := l.sub
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for d := range s.outstanding() {
		if d.source == l {
			n++
		}
	}
	return n
}

// A backlogMark identifies the messages that an unstored mailbox had at some time.
type backlogMark struct {
	dequeued uint64 // the mailbox's count after as many messages have left
	last     uint64 // see queue.Machine.LastVolatile
}

func (b *mailbox) markBacklog() backlogMark {
	marks := make(chan backlogMark, 1)
	if b.shard.runAndWait(b.shard.master.ctx, func() {
		mark := backlogMark{dequeued: b.stats.dequeued.Load() + uint64(max(b.stats.volatile.Load(), 0))}
		if b.machine != nil {
			mark.last = b.machine.LastVolatile()
		}
		marks <- mark
	}) != nil {
		return backlogMark{} // the term has ended
	}
	return <-marks
}

// hasPassed reports whether consumers have taken the marked messages. The count alone does not show that, because selectors,
// priorities and delays let later messages overtake them.
func (b *mailbox) hasPassed(mark backlogMark) bool {
	if b.stats.dequeued.Load() < mark.dequeued {
		return false
	}
	var waits bool
	err := b.shard.runAndWait(b.shard.master.ctx, func() { waits = b.machine != nil && b.machine.VolatileWaits(mark.last) })
	return err == nil && !waits
}
