package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/storage/marks"
	"github.com/quorate/quorate/internal/storage/wal"
)

// recordVersion is the first byte of every index value except bodies.
const recordVersion = 1

func (r *reader) version() { r.versionUpTo(recordVersion) }

// versionUpTo reads the version of a record type that has several versions. A record is always
// written in the lowest version that can represent it.
func (r *reader) versionUpTo(last byte) byte {
	v := r.Byte()
	if !r.Bad && (v == 0 || v > last) {
		r.Bad, r.cause = true, fmt.Errorf("record: %w: version %d, this release supports up to %d", ErrVersion, v, last)
		r.B = nil
	}
	return v
}

// entryRecord is the value of an entry:
//
//	version:1 flags:1 index count size [body index, offset if shared] header
type entryRecord struct {
	index  wal.Index
	count  uint32
	size   uint32
	shared bool
	body   bodyID // set only for a shared body
	header []byte
}

func (e *entryRecord) append(b []byte) []byte {
	b = append(b, recordVersion, bit(e.shared))
	b = binary.AppendUvarint(b, uint64(e.index))
	b = binary.AppendUvarint(b, uint64(e.count))
	b = binary.AppendUvarint(b, uint64(e.size))
	if e.shared {
		b = binary.AppendUvarint(b, uint64(e.body.index))
		b = binary.AppendUvarint(b, uint64(e.body.offset))
	}
	return append(b, e.header...)
}

// decodeEntry decodes an entry. The header in the result points into b.
func decodeEntry(b []byte) (entryRecord, error) {
	r := newReader(b)
	r.version()
	e := entryRecord{shared: r.bool()}
	e.index, e.count, e.size = wal.Index(r.Uvarint()), r.uint32(), r.uint32()
	if e.shared {
		e.body = bodyID{wal.Index(r.Uvarint()), r.uint32()}
	}
	e.header = r.B
	return e, r.err()
}

func (r *reader) uint32() uint32 {
	v := r.Uvarint()
	if v > 1<<32-1 {
		r.fail("number %d", v)
	}
	return uint32(v)
}

// metaRecord holds the global state, apart from queues, producers, staged transactions and uploads.
// It is written in the same batch as each generation.
type metaRecord struct {
	applied        wal.Index
	term           uint64
	membership     []byte
	leaderTerm     termRecord
	lastQueue      QueueID
	clock          uint64 // see producers.clock
	limit          uint64
	jobs           jobCounters
	ids            idCounters
	level          uint64
	branchOutcomes uint64 // serial number of the next branch outcome
	records        clusterRecords
	retained       bool // some bodies are in retained log segments
	holes          bool // see index.markHoles
}

// jobCounters holds the totals over all jobs.
type jobCounters struct {
	lastJob  JobID
	jobs     uint64
	jobBytes uint64 // specs, headers and bodies
}

// append encodes the record. Version 2 adds the counters of jobs and message IDs, and is written
// once they differ from their defaults. Version 3 adds the format level and the number of
// completed branches, and is written once either is nonzero. Version 4 has the same fields. It is
// written while log segments are retained, so that a reader without them rejects the index. Version 5 does
// the same while the index has holes. Version 6 is written from format level 8. It adds these two
// conditions as flags, and the cluster records.
func (m *metaRecord) append(b []byte) []byte {
	version := byte(recordVersion)
	if m.jobs.lastJob != 0 || m.ids != (idCounters{limit: defaultSentIDs}) {
		version = 2
	}
	if m.level != 0 || m.branchOutcomes != 0 {
		version = 3
	}
	if m.retained {
		version = 4
	}
	if m.holes {
		version = 5
	}
	if m.level >= recordsVersion {
		version = 6
	}
	b = append(b, version)
	for _, v := range []uint64{uint64(m.applied), m.term, uint64(m.leaderTerm.index), m.leaderTerm.term, m.leaderTerm.node,
		uint64(m.leaderTerm.wall), uint64(m.lastQueue), m.clock, m.limit, uint64(len(m.membership))} {
		b = binary.AppendUvarint(b, v)
	}
	b = append(b, m.membership...)
	if version >= 2 {
		for _, v := range []uint64{uint64(m.jobs.lastJob), m.jobs.jobs, m.jobs.jobBytes, m.ids.first, m.ids.next, m.ids.limit} {
			b = binary.AppendUvarint(b, v)
		}
	}
	if version >= 3 {
		b = binary.AppendUvarint(binary.AppendUvarint(b, m.level), m.branchOutcomes)
	}
	if version >= 6 {
		b = m.records.append(append(b, bit(m.retained), bit(m.holes)))
	}
	return b
}

func decodeMeta(b []byte) (metaRecord, error) {
	r := newReader(b)
	version := r.versionUpTo(6)
	m := metaRecord{retained: version == 4, holes: version == 5, applied: wal.Index(r.Uvarint()), term: r.Uvarint(), ids: idCounters{limit: defaultSentIDs}}
	m.leaderTerm = termRecord{wal.Index(r.Uvarint()), r.Uvarint(), r.Uvarint(), int64(r.Uvarint())}
	m.lastQueue, m.clock, m.limit = QueueID(r.Uvarint()), r.Uvarint(), r.Uvarint()
	if n := r.Uvarint(); n > 0 {
		m.membership = slices.Clone(r.Take(n))
	}
	if version >= 2 {
		m.jobs = jobCounters{JobID(r.Uvarint()), r.Uvarint(), r.Uvarint()}
		m.ids = idCounters{r.Uvarint(), r.Uvarint(), r.Uvarint()}
	}
	if version >= 3 {
		m.level, m.branchOutcomes = r.Uvarint(), r.Uvarint()
	}
	if version >= 6 {
		m.retained, m.holes, m.records = r.bool(), r.bool(), r.clusterRecords()
	}
	return m, r.end()
}

// A queueRecord is the state of a queue as stored in the index.
type queueRecord struct {
	kind   Kind
	name   string
	sub    *Subscription
	next   Seq
	purged Seq
	depth  uint64
	bytes  uint64
	shared bool
	heads  []Seq
	paused bool
	home   QueueID // 0 if equal to the queue's ID
	binned *Binned
	marks  queueMarks
}

// append encodes the record. Version 2 adds the paused flag. Version 3 adds the home and the bin
// metadata, and is written for a queue that is in the bin or was purged into it. Version 4 adds the marks.
func (q *queueRecord) append(b []byte) []byte {
	version, flags := byte(recordVersion), bit(q.shared)
	if q.paused {
		version, flags = 2, flags|queuePaused
	}
	if q.home != 0 || q.binned != nil {
		version = 3
	}
	if !q.marks.empty() {
		version = 4
	}
	b = append(b, version, byte(q.kind), flags)
	b = append(binary.AppendUvarint(b, uint64(len(q.name))), q.name...)
	if q.kind == KindSubscription {
		b = appendSubscription(b, q.sub)
	}
	for _, v := range []uint64{uint64(q.next), uint64(q.purged), q.depth, q.bytes, uint64(len(q.heads))} {
		b = binary.AppendUvarint(b, v)
	}
	for _, h := range q.heads {
		b = binary.AppendUvarint(b, uint64(h))
	}
	if version >= 3 {
		b = binary.AppendUvarint(b, uint64(q.home))
		if b = q.binned.append(b); q.binned != nil && q.binned.Kind == KindSubscription {
			b = appendSubscription(b, q.sub)
		}
	}
	if version >= 4 {
		b = q.marks.earlier.Append(q.marks.current.Append(b))
	}
	return b
}

const queuePaused = 2

func decodeQueue(b []byte) (queueRecord, error) {
	r := newReader(b)
	version := r.versionUpTo(4)
	q := queueRecord{kind: Kind(r.Byte())}
	flags := r.Byte()
	if flags > 1 && (version < 2 || flags > queuePaused|1) {
		r.fail("flags %d", flags)
	}
	q.shared, q.paused = flags&1 != 0, flags&queuePaused != 0
	q.name = r.string(MaxName)
	switch q.kind {
	case KindQueue, KindBinned:
	case KindSubscription:
		q.sub = decodeSubscription(&r)
	default:
		r.fail("queue of kind %d", q.kind)
	}
	q.next, q.purged = Seq(r.Uvarint()), Seq(r.Uvarint())
	q.depth, q.bytes = r.Uvarint(), r.Uvarint()
	n := r.Uvarint()
	if n > Lanes {
		r.fail("%d heads", n)
	}
	for i := uint64(0); i < n && !r.Bad; i++ {
		q.heads = append(q.heads, Seq(r.Uvarint()))
	}
	if version >= 3 {
		q.home = QueueID(r.Uvarint())
		if q.binned = decodeBinned(&r); q.binned != nil && q.binned.Kind == KindSubscription {
			q.sub = decodeSubscription(&r)
		}
		if (q.kind == KindBinned) != (q.binned != nil) {
			r.fail("queue of kind %s", q.kind)
		}
	}
	if version >= 4 {
		q.marks = queueMarks{current: marks.Read(&r.Reader), earlier: marks.Read(&r.Reader)}
	}
	return q, r.end()
}

func (u *uploadState) append(b []byte) []byte {
	b = append(b, recordVersion)
	for _, v := range []uint64{uint64(u.body.index), uint64(u.body.offset), uint64(u.parts), u.size} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func decodeUpload(b []byte) (uploadState, error) {
	r := newReader(b)
	r.version()
	u := uploadState{body: bodyID{wal.Index(r.Uvarint()), r.uint32()}, parts: r.uint32(), size: r.Uvarint()}
	return u, r.end()
}

// A stageHead holds the metadata of a staged transaction.
type stageHead struct {
	pieces   uint64
	ops      uint64 // number of operations
	prepared bool
	xid      Xid // set only if prepared
	wall     int64
}

// append encodes the head. Version 2, for a prepared branch, adds the XID and the time.
func (h *stageHead) append(b []byte) []byte {
	version := byte(recordVersion)
	if h.prepared {
		version = 2
	}
	b = append(b, version, bit(h.prepared))
	b = binary.AppendUvarint(binary.AppendUvarint(b, h.pieces), h.ops)
	if h.prepared {
		b = binary.AppendVarint(h.xid.append(b), h.wall)
	}
	return b
}

func decodeStageHead(b []byte) (stageHead, error) {
	r := newReader(b)
	version := r.versionUpTo(2)
	h := stageHead{prepared: r.bool()}
	h.pieces, h.ops = r.Uvarint(), r.Uvarint()
	if h.prepared != (version == 2) {
		r.fail("a staged transaction of version %d, prepared %t", version, h.prepared)
	}
	if h.prepared {
		h.xid, h.wall = r.xid(), r.Varint()
	}
	return h, r.end()
}

// appendAhead encodes the list of queues whose bodies were written ahead of the meta record.
func appendAhead(b []byte, queues []QueueID) []byte {
	b = append(b, recordVersion)
	b = binary.AppendUvarint(b, uint64(len(queues)))
	for _, q := range queues {
		b = binary.AppendUvarint(b, uint64(q))
	}
	return b
}

func decodeAhead(b []byte) ([]QueueID, error) {
	r := newReader(b)
	r.version()
	n := r.Uvarint()
	if n > uint64(len(r.B)) {
		r.fail("%d queues", n)
		return nil, r.err()
	}
	queues := make([]QueueID, n)
	for i := range queues {
		queues[i] = QueueID(r.Uvarint())
	}
	return queues, r.end()
}
