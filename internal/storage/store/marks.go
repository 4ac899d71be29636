package store

import (
	"github.com/quorate/quorate/internal/storage/marks"
	"github.com/quorate/quorate/internal/storage/wal"
)

// queueMarks has the messages of a queue that masters may have delivered.
type queueMarks struct {
	current marks.Set // set by the master of this term; may include future sequence numbers
	earlier marks.Set // the last marks of all earlier terms
}

func (m queueMarks) empty() bool { return len(m.current)+len(m.earlier) == 0 }

// Mark replaces the current master's marks for a queue. They are the messages that this master may
// have delivered, or may deliver before its next Mark. From the next term record on, Load reports
// those messages as Marked. The operation needs format level 8, and a batch with it cannot be staged.
func (b *Batch) Mark(q QueueID, s marks.Set) {
	encoded := s.Append(nil)
	b.begin(opMark, uvarintLen(uint64(q))+len(encoded))
	b.uvarint(uint64(q))
	b.buf = append(b.buf, encoded...)
	b.end()
}

func (s *Store) applyMark(at wal.Index, o *op) Outcome {
	q := s.mu.open(o.queue)
	if q == nil {
		return Outcome{Code: NoQueue, Queue: o.queue, Index: at}
	}
	s.delta(q)
	q.marks.current = o.marks
	return Outcome{Queue: q.id, Index: at}
}

// inheritMarks adds the marks of the term that has ended to the earlier ones, as far as they name
// existing sequence numbers. An empty queue needs no marks.
func (s *Store) inheritMarks() {
	for _, q := range s.mu.queues {
		switch {
		case q.marks.empty():
		case q.depth == 0:
			s.delta(q)
			q.marks = queueMarks{}
		case len(q.marks.current) > 0:
			s.delta(q)
			q.marks = queueMarks{earlier: q.marks.earlier.Union(q.marks.current, uint64(q.next-1))}
		}
	}
}
