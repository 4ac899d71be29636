package history

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A block has the records of consecutive entries. It does not change once readers can see it.
type block struct {
	first, last wal.Index // last is first-1 if the block covers no entry
	from, until int64     // from is not after the previous block's last event, so that the blocks leave no time uncovered

	records []byte // nil once the block is in a file
	opens   bool   // the block begins a file
	noExits bool   // it is known to have no event of the kind Left

	file      wal.Index // the first entry of that file
	offset    int64     // of the records
	size, sum uint32
}

const (
	version    = 1
	headerSize = 48
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("a file of the history is damaged")
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func (b *block) header() []byte {
	h := make([]byte, 4, headerSize)
	for _, v := range []uint32{version, b.size, b.sum} {
		h = binary.LittleEndian.AppendUint32(h, v)
	}
	for _, v := range []uint64{uint64(b.first), uint64(b.last), uint64(b.from), uint64(b.until)} {
		h = binary.LittleEndian.AppendUint64(h, v)
	}
	binary.LittleEndian.PutUint32(h, checksum(h[4:]))
	return h
}

// encode sets the size and the checksum of a block in memory, and returns the block as a file has it.
func (b *block) encode() []byte {
	b.size, b.sum = uint32(len(b.records)), checksum(b.records)
	return append(b.header(), b.records...)
}

func (b *block) decodeHeader(h []byte) error {
	u32, u64 := binary.LittleEndian.Uint32, binary.LittleEndian.Uint64
	if u32(h) != checksum(h[4:]) || u32(h[4:]) != version {
		return errDamaged
	}
	b.size, b.sum = u32(h[8:]), u32(h[12:])
	b.first, b.last, b.from, b.until = wal.Index(u64(h[16:])), wal.Index(u64(h[24:])), int64(u64(h[32:])), int64(u64(h[40:]))
	return nil
}

// The kinds of records that are no events.
const (
	kindEntry = 0x80 + iota
	kindRemark
	kindActor
	kindPlace
)

// The forms of a span. A higher number is spanLogged plus the distance to the span's entry.
const (
	spanHeld = iota
	spanLost
	spanLogged
)

// appendSpan encodes a span for a record of the given entry.
func appendSpan(b []byte, s *store.Span, entry wal.Index) []byte {
	b = binary.AppendUvarint(b, uint64(s.Size))
	switch {
	case s.Entry != 0:
		return binary.AppendUvarint(binary.AppendUvarint(b, spanLogged+uint64(entry-s.Entry)), uint64(s.Offset))
	case s.Data == nil:
		return append(b, spanLost)
	}
	return append(append(b, spanHeld), s.Data...)
}

const keySize = 4

// keyOf returns the key of a message's name.
func keyOf(name []byte) uint32 { return checksum(name) }

// appendKeys appends the keys of the message in an event, if the event has its header.
func appendKeys(b []byte, e *store.Event) []byte {
	hasHeader := e.Kind != store.Copied && e.Kind != store.Emptied && e.Kind != store.Uploaded
	if hasHeader && len(e.Header.Data) > 0 {
		n := message.NamesOf(e.Header.Data)
		for _, name := range [...][]byte{n.ID, n.NativeID, n.CorrelationID, n.TraceID} {
			if len(name) > 0 {
				b = binary.LittleEndian.AppendUint32(b, keyOf(name))
			}
		}
	}
	return b
}

// appendHeader encodes the keys of a message, and the span of its header.
func appendHeader(b []byte, e *store.Event, keys []byte) []byte {
	return appendSpan(appendText(b, keys), &e.Header, e.Entry)
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendFlag(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendPlace(b []byte, p *store.Holder) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, kindPlace), uint64(p.ID)), uint64(p.Home))
	b = appendFlag(appendText(appendFlag(b, p.InBin), p.Name), p.Subscription != nil)
	if s := p.Subscription; s != nil {
		b = appendText(appendText(appendText(b, s.Client), s.Name), s.Topic)
	}
	return b
}

// A record is a decoded event. Its slices point into the block.
type record struct {
	kind  store.EventKind
	entry wal.Index
	n     uint32 // the number of earlier events in the entry

	at     int64
	actor  []byte // see store.DecodeClient
	reason uint8
	hidden bool
	cause  []byte
	mark   uint8 // the mark that has replaced the reason, or that the next pruning will put there; 0 if there is none

	place               *store.Holder
	pos                 store.Pos
	arrived             wal.Index
	job                 store.JobID
	keys                []byte
	header, body, whole store.Span
}

// A copyID identifies a message in one queue, or a job.
type copyID struct {
	home store.QueueID
	seq  store.Seq
}

func (r *record) copyID() copyID {
	if r.kind == store.Scheduled || r.kind == store.Cancelled {
		return jobID(r.job)
	}
	return copyID{r.place.Home, r.pos.Seq}
}

// idKey returns the key of the message's id, or 0 if the record has no keys.
func (r *record) idKey() uint32 {
	if len(r.keys) < keySize {
		return 0
	}
	return binary.LittleEndian.Uint32(r.keys)
}

func (r *record) isErased() bool { return r.mark != 0 }

// isMarked reports whether the index file has the mark of a record.
func (r *record) isMarked() bool { return r.reason >= markUnsearched }

// mayContinue reports whether an arrival or a job can have an earlier station. A plain send has its body in its own entry.
func (r *record) mayContinue() bool {
	return !r.isArrival() || !isSend(r.reason) || r.body.Entry != r.entry
}

func (r *record) isArrival() bool { return r.kind == store.Enqueued || r.kind == store.Copied }

// sender returns the client that has sent an arriving message. A dead letter, whose note has a cause, has none: that note
// names the consumer that has rejected the message.
func (r *record) sender() []byte {
	if len(r.cause) > 0 {
		return nil
	}
	return r.actor
}

// A keySet has the keys of the names that a reader wants.
type keySet struct {
	keys  []uint32
	begin [1 << 13]bool // indexed by the low bits of a key
}

func newKeySet(names ...string) *keySet {
	s := new(keySet)
	for _, name := range names {
		if key := keyOf([]byte(name)); name != "" {
			s.keys, s.begin[key%uint32(len(s.begin))] = append(s.keys, key), true
		}
	}
	return s
}

// occursIn reports whether one of the keys is at any offset of b. That rules out a block much faster than decoding it.
func (s *keySet) occursIn(b []byte) bool {
	var key uint32
	for i, c := range b {
		key = key>>8 | uint32(c)<<24
		if s.begin[key%uint32(len(s.begin))] && i >= keySize-1 && slices.Contains(s.keys, key) {
			return true
		}
	}
	return false
}

// A scanner decodes the events of a block into its record. Fields that an event lacks keep their values.
type scanner struct {
	record
	in       varint.Reader
	counted  uint32 // events of the current entry
	places   []*store.Holder
	actors   []listedActor
	erasures *erasures // may be nil
}

type listedActor struct {
	number uint64
	client []byte
}

func newScanner(b *block, records []byte) *scanner {
	return &scanner{entry: b.first, in: varint.Reader{B: records}}
}

// next reports whether there is another event. The checksum has ruled out malformed records, and next stops at one.
func (s *scanner) next() bool {
	for in := &s.in; len(in.B) > 0; {
		switch kind := in.Byte(); kind {
		case kindEntry:
			s.entry, s.counted = s.entry+wal.Index(in.Uvarint()), 0
		case kindRemark:
			s.at, s.actor = s.at+in.Varint(), nil
			if i := in.Uvarint(); i > 0 && i <= uint64(len(s.actors)) {
				s.actor = s.actors[i-1].client
			}
			s.reason, s.hidden, s.cause = in.Byte(), in.Byte() != 0, in.Bytes()
		case kindActor:
			s.actors = append(s.actors, listedActor{in.Uvarint(), in.Bytes()})
		case kindPlace:
			p := &store.Holder{ID: store.QueueID(in.Uvarint()), Home: store.QueueID(in.Uvarint()), InBin: in.Byte() != 0, Name: in.Text()}
			if in.Byte() != 0 {
				p.Subscription = &store.Subscription{Client: in.Text(), Name: in.Text(), Topic: in.Text()}
			}
			s.places = append(s.places, p)
		default:
			s.kind, s.n = store.EventKind(kind), s.counted
			s.counted++
			if !s.readEvent() || in.Bad {
				return false
			}
			if s.mark = s.erasures.markOf(&s.record); s.isMarked() {
				s.mark = max(s.mark, s.reason)
			}
			return true
		}
	}
	return false
}

func (s *scanner) readEvent() bool {
	in := &s.in
	switch s.kind {
	case store.Scheduled, store.Cancelled:
		s.job, s.keys = store.JobID(in.Uvarint()), in.Bytes()
		s.readSpan(&s.header)
		return true
	case store.Uploaded:
		s.readSpan(&s.whole)
		s.readSpan(&s.body)
		return true
	}
	place := in.Uvarint()
	if place >= uint64(len(s.places)) {
		return false
	}
	if s.place = s.places[place]; s.kind != store.Emptied {
		s.pos = store.Pos{Lane: store.Lane(in.Byte()), Seq: store.Seq(in.Uvarint())}
	}
	switch s.kind {
	case store.Enqueued:
		s.keys = in.Bytes()
		s.readSpan(&s.header)
		s.readSpan(&s.body)
	case store.Emptied:
		s.arrived = s.entry
	case store.Left:
		s.arrived, s.keys = s.entry-wal.Index(in.Uvarint()), in.Bytes()
		s.readSpan(&s.header)
	}
	return true
}

func (s *scanner) readSpan(span *store.Span) {
	*span = store.Span{Size: uint32(s.in.Uvarint())}
	switch form := s.in.Uvarint(); form {
	case spanHeld:
		span.Data = s.in.Take(uint64(span.Size))
	case spanLost:
	default:
		span.Entry, span.Offset = s.entry-wal.Index(form-spanLogged), uint32(s.in.Uvarint())
	}
}
