package store

// A queue is the in-memory state of a queue. It is guarded by Store.mu.
type queue struct {
	id   QueueID
	home QueueID // the number under which entries and bodies are stored; immutable
	kind Kind
	name string
	sub  *Subscription

	next   Seq // sequence number of the next message
	purged Seq // all messages up to this number were purged
	depth  uint64
	bytes  uint64
	paused bool
	marks  queueMarks
	shared bool // entries of the index may refer to shared bodies

	flushed    Seq    // live messages up to this number are in the index
	indexDepth uint64 // depth in the index; if 0, lookups skip the index
	heads      []Seq  // for each lane, the index has no messages before this number

	preparedSends int              // number of messages that prepared branches send to the queue
	locks         map[Pos]struct{} // messages that prepared branches remove; nil for none

	binned *Binned // nil unless the queue is in the bin

	active, closing *delta // changes in each generation, or nil
}

func (q *queue) info() QueueInfo {
	return QueueInfo{q.id, q.kind, q.name, q.sub, q.depth, q.bytes, q.next - 1, q.paused, q.binned}
}

func (q *queue) head(l Lane) Seq {
	if int(l) < len(q.heads) {
		return max(q.heads[l], q.purged+1)
	}
	return q.purged + 1
}

// find returns the live message at p if it is in the overlay, or nil.
func (q *queue) find(p Pos) *entry {
	if q.active != nil {
		if p.Seq >= q.active.first {
			return q.active.find(p)
		}
		if q.active.removed(p) {
			return nil
		}
	}
	if q.closing != nil && p.Seq >= q.closing.first {
		return q.closing.find(p)
	}
	return nil
}

// maybeIndexed reports whether the index may have a live message at p. It is called when find has
// returned nil.
func (q *queue) maybeIndexed(p Pos) bool {
	if p.Seq > q.flushed || p.Seq <= q.purged || q.indexDepth == 0 {
		return false
	}
	return (q.active == nil || !q.active.removed(p)) && (q.closing == nil || !q.closing.removed(p))
}

// count returns the redelivery count of the message at p. older is the count stored with the
// message, which applies unless the overlay has changed it.
func (q *queue) count(p Pos, older uint32) uint32 {
	for _, d := range []*delta{q.active, q.closing} {
		if d != nil {
			if n, ok := d.counts[p]; ok {
				return n
			}
		}
	}
	return older
}

type queueName struct {
	kind Kind
	name string
}
