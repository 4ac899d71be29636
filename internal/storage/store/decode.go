package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/marks"
)

// ErrVersion is returned for data that a later version wrote.
var ErrVersion = errors.New("written by a later version")

// ErrOutdated is returned for a store or checkpoint whose format is too old to be read.
var ErrOutdated = errors.New("written by an earlier version whose format is not supported")

func otherVersion(v, known uint64) error {
	if v < known {
		return ErrOutdated
	}
	return ErrVersion
}

// ErrMalformed is returned for data that cannot be decoded.
var ErrMalformed = errors.New("malformed")

// A reader decodes the store's formats. After the first error, all methods return zero values.
type reader struct {
	varint.Reader
	size  int   // the offset at the end of B
	cause error // why Bad is set, unless varint.Reader has set it
}

func newReader(b []byte) reader { return reader{B: b, size: len(b)} }

func (r *reader) offset() int { return r.size - len(r.B) }

func (r *reader) fail(format string, args ...any) {
	if !r.Bad {
		r.B, r.Bad, r.cause = nil, true, fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
	}
}

// err returns the first error.
func (r *reader) err() error {
	if r.Bad && r.cause == nil {
		return errTruncated
	}
	return r.cause
}

var errTruncated = fmt.Errorf("%w: unexpected end of data, or an invalid varint", ErrMalformed)

func (r *reader) bytes(max int) []byte {
	n := r.Uvarint()
	if n > uint64(max) {
		r.fail("field is %d bytes, the limit is %d", n, max)
		return nil
	}
	return r.Take(n)
}

func (r *reader) string(max int) string { return string(r.bytes(max)) }

func (r *reader) opaqueID() opaqueID { return opaqueID{r.Uvarint(), r.Uvarint()} }

func (r *reader) lane() Lane {
	l := r.Byte()
	if l >= Lanes {
		r.fail("invalid lane %d", l)
	}
	return Lane(l)
}

func (r *reader) bool() bool {
	b := r.Byte()
	if b > 1 {
		r.fail("invalid flag %d", b)
	}
	return b == 1
}

func (r *reader) end() error {
	if !r.Bad && len(r.B) != 0 {
		r.fail("%d unexpected trailing bytes", len(r.B))
	}
	return r.err()
}

// decodeBatch validates the operations of batch and appends them to ops. The slices in the
// operations point into batch.
func decodeBatch(ops []op, batch []byte) ([]op, error) {
	r := newReader(batch)
	magic, version := r.Byte(), r.Byte()
	if !r.Bad && magic != batchMagic {
		return ops, fmt.Errorf("batch: %w: magic %#x", ErrMalformed, magic)
	}
	if !r.Bad && !slices.Contains(batchVersions, version) {
		return ops, fmt.Errorf("batch: %w: version %d, this release supports %d", ErrVersion, version, batchVersions)
	}
	n := r.Uvarint()
	if n > uint64(len(r.B)/2) {
		r.fail("%d operations declared, but only %d bytes remain", n, len(r.B))
	}
	ops, err := decodeOps(ops, &r, n, false)
	if err == nil {
		err = r.end()
	}
	if err != nil {
		return ops, fmt.Errorf("batch: %w", err)
	}
	return ops, nil
}

// decodeOps reads n operations. nested indicates that they are part of a staged transaction.
func decodeOps(ops []op, r *reader, n uint64, nested bool) ([]op, error) {
	for i := uint64(0); i < n && !r.Bad; i++ {
		typ := opType(r.Byte())
		payload := r.bytes(maxBatch)
		if r.Bad {
			break
		}
		ops = append(ops, op{typ: typ})
		p := newReader(payload)
		p.size = r.offset()
		if err := ops[len(ops)-1].decode(&p, nested); err != nil {
			return ops, fmt.Errorf("operation %d (%s): %w", i, typ, err)
		}
	}
	return ops, r.err()
}

// decode reads the payload of o, whose type is set.
func (o *op) decode(r *reader, nested bool) error {
	switch o.typ {
	case opCreateQueue:
		o.decodeCreate(r)
	case opDeleteQueue, opDeleteIdle, opPurgeQueue:
		o.queue = QueueID(r.Uvarint())
	case opEnqueue:
		o.decodeEnqueue(r)
	case opTargets:
		if !nested {
			return fmt.Errorf("%w: allowed only within a transaction", ErrMalformed)
		}
		o.decodeTargets(r)
	case opRemove:
		o.decodePos(r)
	case opMove:
		o.decodePos(r)
		o.to = Target{QueueID(r.Uvarint()), r.lane()}
		o.decodeHeader(r)
	case opShift:
		o.decodePos(r)
		o.to = Target{QueueID(r.Uvarint()), r.lane()}
		o.n = r.count()
		o.decodeHeader(r)
	case opSetCount:
		o.decodePos(r)
		o.n = r.count()
	case opNote:
		o.header = r.Take(uint64(min(len(r.B), MaxHeader)))
	case opOnce:
		return o.decodeOnce(r, nested)
	case opPause:
		o.queue, o.on = QueueID(r.Uvarint()), r.bool()
	case opSchedule, opFire, opUnschedule:
		o.decodeJob(r)
	case opPart, opStage, opCommit, opDrop, opTermRecord, opLimits, opLimitIDs, opLevel, opSetRecord, opMark, opErase,
		opPrepare, opCommitBranch, opRollbackBranch, opForgetBranch, opBin:
		if nested {
			return fmt.Errorf("%w: not allowed within a transaction", ErrMalformed)
		}
		return o.decodeControl(r)
	default:
		return fmt.Errorf("%w: operation type %d", ErrVersion, o.typ)
	}
	return r.end()
}

func (o *op) decodeControl(r *reader) error {
	switch o.typ {
	case opPart:
		o.id, o.n = r.opaqueID(), r.Uvarint()
		o.body = r.bytes(PartSize)
		o.at = r.offset() - len(o.body)
	case opStage:
		o.id, o.n = r.opaqueID(), r.Uvarint()
		o.body = r.bytes(maxBatch)
		o.at = r.offset() - len(o.body)
		if !r.Bad {
			if _, err := decodeNested(nil, o.body); err != nil {
				return err
			}
		}
	case opCommit:
		o.id, o.n = r.opaqueID(), r.Uvarint()
	case opDrop:
		if o.kind = Kind(r.Byte()); o.kind != dropUpload && o.kind != dropStage {
			r.fail("drop of kind %d", o.kind)
		}
		o.id = r.opaqueID()
	case opTermRecord:
		o.size, o.n, o.wall = r.Uvarint(), r.Uvarint(), r.Varint()
	case opLimits, opLimitIDs, opLevel:
		o.n = r.Uvarint()
	case opPrepare, opCommitBranch, opRollbackBranch, opForgetBranch:
		o.decodeBranch(r)
	case opMark:
		o.queue, o.marks = QueueID(r.Uvarint()), marks.Read(&r.Reader)
	case opSetRecord:
		o.name, o.body = r.bytes(MaxRecordName), r.bytes(MaxRecord)
	case opBin:
		o.decodeBin(r)
	case opErase:
		o.erasure = r.erasure()
	}
	return r.end()
}

func (o *op) decodeBranch(r *reader) {
	if o.typ == opPrepare {
		o.id, o.n = r.opaqueID(), r.Uvarint()
	}
	x := r.xid()
	o.xid = &x
	if o.typ == opCommitBranch || o.typ == opRollbackBranch {
		o.on = r.bool()
	}
	if o.typ != opForgetBranch {
		o.wall = r.Varint()
	}
}

// count reads a delivery count.
func (r *reader) count() uint64 {
	n := r.Uvarint()
	if n > 1<<32-1 {
		r.fail("count %d", n)
	}
	return n
}

// decodeNested reads the operations of a staged piece. A piece has no magic byte, version or
// operation count; the operations end with the data.
func decodeNested(ops []op, b []byte) ([]op, error) {
	r := newReader(b)
	var err error
	for len(r.B) > 0 && !r.Bad && err == nil {
		ops, err = decodeOps(ops, &r, 1, true)
	}
	if err == nil {
		err = r.err()
	}
	return ops, err
}

func (o *op) decodeHeader(r *reader) {
	o.header = r.bytes(MaxHeader)
	o.headerAt = r.offset() - len(o.header)
}

func (o *op) decodePos(r *reader) {
	o.queue = QueueID(r.Uvarint())
	o.pos = Pos{r.lane(), Seq(r.Uvarint())}
}

func (o *op) decodeCreate(r *reader) {
	o.kind = Kind(r.Byte())
	o.name = r.bytes(MaxName)
	switch o.kind {
	case KindQueue:
	case KindSubscription:
		o.sub = decodeSubscription(r)
	default:
		r.fail("queue of kind %d", o.kind)
	}
}

func decodeSubscription(r *reader) *Subscription {
	return &Subscription{
		Client: r.string(MaxName), Name: r.string(MaxName), Topic: r.string(MaxName),
		Selector: r.string(MaxSelector), NoLocal: r.bool(),
	}
}

func (o *op) decodeEnqueue(r *reader) {
	o.upload = r.bool()
	o.decodeTargets(r)
	o.decodeMessage(r)
}

func (o *op) decodeTargets(r *reader) {
	n := r.Uvarint()
	if n > MaxTargets || n > uint64(len(r.B)/2) {
		r.fail("%d targets", n)
		return
	}
	o.ntargets = int(n)
	before := r.B
	for range o.ntargets {
		r.Uvarint()
		r.lane()
	}
	if r.Bad {
		return
	}
	o.targets = before[:len(before)-len(r.B)]
}

// decodeMessage reads the trailing fields that enqueue and schedule operations share.
func (o *op) decodeMessage(r *reader) {
	o.name, o.sequence = r.bytes(MaxName), r.Uvarint()
	o.decodeHeader(r)
	if o.upload {
		o.id, o.size = r.opaqueID(), r.Uvarint()
		if o.size > 1<<32-1 {
			r.fail("body of %d bytes", o.size)
		}
		return
	}
	o.body = r.bytes(PartSize)
	o.at = r.offset() - len(o.body)
	o.size = uint64(len(o.body))
}

func (o *op) decodeJob(r *reader) {
	switch o.typ {
	case opSchedule:
		o.upload, o.due = r.bool(), r.due()
		o.spec = r.bytes(MaxSpec)
		o.decodeMessage(r)
	case opFire:
		o.job, o.due, o.next = JobID(r.Uvarint()), r.due(), r.instant()
		o.spec = r.bytes(MaxSpec)
		o.decodeTargets(r)
		o.decodeHeader(r)
	case opUnschedule:
		o.job = JobID(r.Uvarint())
	}
}

// decodeOnce reads an operation that is wrapped with a message ID for duplicate detection.
func (o *op) decodeOnce(r *reader, nested bool) error {
	o.once = r.bytes(MaxSentID)
	o.typ = opType(r.Byte())
	if !r.Bad && (len(o.once) == 0 || o.typ != opEnqueue && o.typ != opSchedule) {
		r.fail("invalid once wrapper: ID of %d bytes, operation %s", len(o.once), o.typ)
	}
	if r.Bad {
		return r.err()
	}
	return o.decode(r, nested)
}

// instant reads a time in milliseconds since 1970. Zero means no time.
func (r *reader) instant() int64 {
	v := r.Uvarint()
	if v > math.MaxInt64 {
		r.fail("time %d", v)
	}
	return int64(v)
}

func (r *reader) due() int64 {
	v := r.instant()
	if v <= 0 {
		r.fail("due at %d", v)
	}
	return v
}

// nextTarget decodes the first target in b and returns the remaining bytes. b must have been
// validated.
func nextTarget(b []byte) (Target, []byte) {
	q, n := binary.Uvarint(b)
	return Target{QueueID(q), Lane(b[n])}, b[n+1:]
}
