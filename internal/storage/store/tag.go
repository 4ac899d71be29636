package store

// A Tag is an operation without effect. It lets a node see in its own log that a certain batch was
// committed. The store does not interpret or keep tags.
//
// A tag is encoded as the removal of a message from a queue ID that is never assigned. Every
// release therefore applies it, and it needs no format level.
type Tag struct {
	Owner  uint64 // at most MaxTagOwner
	Number uint64
}

const (
	// MaxTagOwner is the highest value of Tag.Owner.
	MaxTagOwner = 1<<55 - 1
	// tagQueues is the first queue ID that encodes a tag.
	tagQueues = MaxTagOwner + 1
)

// Tag adds a tag to the batch. Its outcome follows those of the earlier operations.
func (b *Batch) Tag(t Tag) { b.Remove(QueueID(tagQueues|t.Owner), Pos{Seq: Seq(t.Number)}) }

// An Observation describes an applied batch that has a tag or a term record, or the installation of
// a snapshot. Its slices are valid only during the call of the observer.
type Observation struct {
	Snapshot   bool // a snapshot has replaced the state, so batches were skipped
	TermRecord bool
	Tags       []Tag
	Outcomes   []Outcome // of all operations of the batch
}

// SetObserver sets the function that receives each Observation, in log order. The function runs on
// the goroutine that applies the log, and must return quickly.
func (s *Store) SetObserver(observe func(Observation)) {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.observer = observe
}

// isTag reports whether a removal encodes a tag.
func (o *op) isTag() bool { return o.queue >= tagQueues }

// noteTag records a tag of the current batch.
func (s *Store) noteTag(o *op) {
	seen := &s.scratch.observation
	seen.Tags = append(seen.Tags, Tag{Owner: uint64(o.queue) & MaxTagOwner, Number: uint64(o.pos.Seq)})
}

// report passes the tags and the term record of the current batch to the observer. Store.applying
// is held.
func (s *Store) report(outcomes []Outcome) {
	seen := &s.scratch.observation
	if len(seen.Tags) == 0 && !seen.TermRecord {
		return
	}
	if seen.Outcomes = outcomes; s.observer != nil {
		s.observer(*seen)
	}
	*seen = Observation{Tags: seen.Tags[:0]}
}
