package store

import (
	"cmp"
	"encoding/binary"
	"strconv"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An Erasure ends the history of messages that have left their queues. It never names their contents. The store
// remembers it for a while, and passes it to the Recorder. Note.Erases does the same for messages as they leave.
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

// The cluster records of erasures.
const (
	erasureRecord = "erasure" // the entry of the last erasure
	// recentRecord has the entry of the last erasure that it has dropped, and then the entry and the encoding of each later
	// one that covers something.
	recentRecord = "recent erasures"
)

// Erase adds an erasure. The operation needs ErasureLevel, and a batch with it cannot be staged.
func (b *Batch) Erase(e Erasure) {
	if e.Past.Scope > MatchingTopics {
		b.invalid("unknown scope %d of an erasure", e.Past.Scope)
	}
	if e.Past.Scope != 0 {
		b.checkName(e.Past.Name)
		b.checkName(e.Past.Client)
	}
	p := e.append(nil)
	b.begin(opErase, len(p))
	b.buf = append(b.buf, p...)
	b.end()
}

func (e *Erasure) append(p []byte) []byte {
	p = binary.AppendUvarint(p, uint64(len(e.Copies)))
	for _, c := range e.Copies {
		p = binary.AppendUvarint(binary.AppendUvarint(p, uint64(c.Home)), uint64(c.Seq))
	}
	if p = append(p, byte(e.Past.Scope)); e.Past.Scope != 0 {
		for _, name := range []string{e.Past.Name, e.Past.Client} {
			p = append(binary.AppendUvarint(p, uint64(len(name))), name...)
		}
		p = binary.AppendUvarint(binary.AppendUvarint(p, uint64(e.Past.First)), uint64(e.Past.Last))
	}
	return p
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
	if len(e.Copies) > 0 || e.Past.Scope != 0 {
		s.mu.records = s.mu.records.with(recentRecord, withRecent(s.mu.records[recentRecord], at, e))
	}
	s.recording.erased(e)
	return Outcome{Index: at}
}

// withRecent adds an erasure to the value of recentRecord, and drops the oldest ones that no longer fit.
func withRecent(record string, at wal.Index, e *Erasure) string {
	r := reader{B: e.append(binary.AppendUvarint([]byte(cmp.Or(record, "\x00")), uint64(at)))}
	dropped := r.Uvarint()
	for len(r.B) > MaxRecord-binary.MaxVarintLen64 && !r.Bad {
		dropped = r.Uvarint()
		r.erasure()
	}
	return string(append(binary.AppendUvarint(nil, dropped), r.B...))
}

// ErasuresSince calls visit for each operation Erase from an entry on that the store still remembers. It reports
// whether the store remembers all that follow this entry.
func (s *Store) ErasuresSince(first wal.Index, visit func(wal.Index, *Erasure)) (complete bool) {
	return visitRecent(s.Record(recentRecord), first, visit)
}

func visitRecent(record string, first wal.Index, visit func(wal.Index, *Erasure)) (complete bool) {
	r := reader{B: []byte(cmp.Or(record, "\x00"))}
	dropped := wal.Index(r.Uvarint())
	for len(r.B) > 0 && !r.Bad {
		if at, e := wal.Index(r.Uvarint()), r.erasure(); at >= first && !r.Bad {
			visit(at, e)
		}
	}
	return dropped <= first && !r.Bad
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
