package store

import (
	"encoding/binary"
	"strconv"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An Erasure ends the history of messages that have left their queues. It never names their contents. The store
// only remembers its entry, and passes it to the Recorder. Note.Erases does the same for messages as they leave.
//
//	uvarint  number of copies; each is a home and a sequence number
//	byte     scope of the past; unless it is 0, the name, the client, and the first and the last entry follow
type Erasure struct {
	Copies []Copy
	Past   Past // the zero value covers nothing
}

// A Copy identifies a message in one queue or subscription.
type Copy struct {
	Home QueueID // see Holder
	Seq  Seq
}

// A Past covers the messages that have left some places by the time of the erasure, and have arrived or left in the
// entries from First to Last. It selects places by name, so it includes deleted ones. First is 0 for the whole past, and
// otherwise begins a period that the erasure could not search.
type Past struct {
	Scope        Scope
	Name, Client string
	First, Last  wal.Index
}

// A Scope says what the name of a Past means. The values are part of the log's format.
type Scope uint8

// The scopes of a Past.
const (
	OneQueue        Scope = iota + 1
	OneSubscription       // of Past.Client
	MatchingQueues        // the name is a list of patterns
	MatchingTopics        // the same, for the subscriptions that any matching topic can reach
)

// erasureRecord is the cluster record that has the entry of the last erasure.
const erasureRecord = "erasure"

// Erase adds an erasure. The operation needs ErasureLevel, and a batch with it cannot be staged.
func (b *Batch) Erase(e Erasure) {
	p := binary.AppendUvarint(nil, uint64(len(e.Copies)))
	for _, c := range e.Copies {
		p = binary.AppendUvarint(binary.AppendUvarint(p, uint64(c.Home)), uint64(c.Seq))
	}
	if e.Past.Scope > MatchingTopics {
		b.invalid("unknown scope %d of an erasure", e.Past.Scope)
	}
	if p = append(p, byte(e.Past.Scope)); e.Past.Scope != 0 {
		for _, name := range []string{e.Past.Name, e.Past.Client} {
			b.checkName(name)
			p = append(binary.AppendUvarint(p, uint64(len(name))), name...)
		}
		p = binary.AppendUvarint(binary.AppendUvarint(p, uint64(e.Past.First)), uint64(e.Past.Last))
	}
	b.begin(opErase, len(p))
	b.buf = append(b.buf, p...)
	b.end()
}

func (r *reader) erasure() *Erasure {
	e := new(Erasure)
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		e.Copies = append(e.Copies, Copy{QueueID(r.Uvarint()), Seq(r.Uvarint())})
	}
	if scope := Scope(r.Byte()); scope > MatchingTopics {
		r.fail("erasure with the scope %d", scope)
	} else if scope != 0 {
		e.Past = Past{scope, r.string(MaxName), r.string(MaxName), wal.Index(r.Uvarint()), wal.Index(r.Uvarint())}
	}
	return e
}

// applyErase applies an erasure, or a note that erases. Store.mu is held.
func (s *Store) applyErase(at wal.Index, e *Erasure) Outcome {
	s.mu.records = s.mu.records.with(erasureRecord, strconv.FormatUint(uint64(at), 10))
	s.recording.erased(e)
	return Outcome{Index: at}
}

// LastErasure returns the entry of the last erasure, or 0. It is replicated state, so a node that receives a snapshot
// can tell whether it has missed an erasure.
func (s *Store) LastErasure() wal.Index {
	at, _ := strconv.ParseUint(s.Record(erasureRecord), 10, 64) // 0 without a record
	return wal.Index(at)
}

// OpenBodies returns the bodies that no queue has yet, but that may still enter one: those of uploads, staged
// transactions and jobs. The size of an upload exceeds PartSize.
func (s *Store) OpenBodies() ([]Span, error) {
	var all []Span
	s.mu.RLock()
	for _, u := range s.mu.uploads {
		all = append(all, u.body.span(PartSize+1))
	}
	for _, st := range s.mu.stages {
		for i := range st.ops {
			if so := &st.ops[i]; so.hasBody() && !so.bodyMissing {
				all = append(all, so.src.span(uint32(so.size)))
			}
		}
	}
	s.mu.RUnlock()
	const pageJobs, pageBytes = 1024, 1 << 20
	for after := (JobPos{}); ; {
		jobs, err := s.Jobs(after, pageJobs, pageBytes)
		if err != nil || len(jobs) == 0 {
			return all, err
		}
		for i := range jobs {
			all, after = append(all, jobs[i].body.span(uint32(jobs[i].BodySize))), jobs[i].JobPos
		}
	}
}
