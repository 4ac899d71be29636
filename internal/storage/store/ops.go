package store

import "github.com/quorate/quorate/internal/storage/marks"

// opType is the type byte of an operation. Values are never reused. An unknown value stops the
// node.
type opType byte

const (
	opCreateQueue opType = 1  // kind, name, [client, name, topic, selector, noLocal]
	opDeleteQueue opType = 2  // queue
	opPurgeQueue  opType = 3  // queue; removes all messages up to the last sequence number
	opEnqueue     opType = 4  // targets, producer, sequence, header, body inline or upload
	opRemove      opType = 5  // queue, lane, seq
	opMove        opType = 6  // queue, lane, seq, to, lane, header
	opSetCount    opType = 7  // queue, lane, seq, count
	opPart        opType = 8  // upload, number, bytes
	opStage       opType = 9  // transaction, number, nested operations
	opCommit      opType = 10 // transaction, number of pieces
	opDrop        opType = 11 // transaction or upload
	opTermRecord  opType = 12 // term, node, wall time (zigzag)
	opLimits      opType = 13 // producers

	opPause      opType = 14 // queue, flag
	opDeleteIdle opType = 15 // queue; deleted only if it has no pending messages
	opSchedule   opType = 16 // due, spec, producer, sequence, header, body inline or upload
	opFire       opType = 17 // job, due, next due, spec, targets, header
	opUnschedule opType = 18 // job

	opPrepare        opType = 20 // transaction, number of pieces, xid, wall time (zigzag)
	opCommitBranch   opType = 21 // xid, flag for an operator's decision, wall time (zigzag)
	opRollbackBranch opType = 22 // same as opCommitBranch
	opForgetBranch   opType = 23 // xid

	opOnce     opType = 30 // message ID, then type and payload of an enqueue or schedule; no effect if the ID is a duplicate
	opLimitIDs opType = 31 // ids

	opLevel opType = 32 // highest batch version that all members can read

	opBin   opType = 34 // queue, how, user, wall time (zigzag)
	opShift opType = 35 // queue, lane, seq, to, lane, count, header

	opTargets opType = 36 // targets, which precede those of the next operation; only staged, and without an outcome

	opSetRecord opType = 37 // name, value; an empty value deletes the cluster record
	opMark      opType = 38 // queue, marks
	opNote      opType = 39 // see Note; without an outcome

	opErase opType = 40 // see Erasure

	// The following values are reserved. They all belong to version 3, so that a cluster raises its
	// format level only once:
	//
	//	24–27 distributed transactions
	//	28–29 evictions by policy and by expiry of a subscription
	//	33    session state of protocols
)

func (t opType) String() string {
	if int(t) < len(opNames) && opNames[t] != "" {
		return opNames[t]
	}
	return "unknown"
}

var opNames = [...]string{
	opCreateQueue: "create-queue", opDeleteQueue: "delete-queue", opPurgeQueue: "purge-queue",
	opEnqueue: "enqueue", opRemove: "remove", opMove: "move", opSetCount: "set-count",
	opPart: "part", opStage: "stage", opCommit: "commit", opDrop: "drop",
	opTermRecord: "reign", opLimits: "limits", opPause: "pause", opDeleteIdle: "delete-idle-queue",
	opSchedule: "schedule", opFire: "fire", opUnschedule: "unschedule",
	opBin: "bin", opShift: "shift", opTargets: "targets",
	opOnce: "once", opLimitIDs: "limit-ids", opLevel: "level", opSetRecord: "set-record", opMark: "mark", opNote: "note", opErase: "erase",
	opPrepare: "prepare", opCommitBranch: "commit-branch", opRollbackBranch: "rollback-branch", opForgetBranch: "forget-branch",
}

// since returns the batch version that introduced the operation.
func (t opType) since() byte {
	switch {
	case t == opErase:
		return ErasureLevel
	case t == opSetRecord, t == opMark, t == opNote:
		return recordsVersion
	case t == opTargets:
		return wideVersion
	case t >= opPrepare && t < opOnce, t >= opLevel:
		return branchVersion
	case t >= opPause:
		return 2
	}
	return 1
}

// stageable reports whether a batch with the operation can be staged.
func (t opType) stageable() bool {
	switch t {
	case opTermRecord, opLimits, opLimitIDs, opLevel, opSetRecord, opMark, opErase, opBin, opPrepare, opCommitBranch, opRollbackBranch, opForgetBranch:
		return false
	}
	return true
}

const batchMagic = 0xB7

// FormatLevel is the format level of this release. One ordered number gates all formats that nodes
// share: operations, stored messages, snapshots and the calls between nodes. A node reports it to its
// peers, and the master records it in the log; see Batch.Level.
const FormatLevel = 9

// PreviousLevel is the format level of the previous release, which is the lowest that a peer may have. It
// equals FormatLevel until this release adds a format.
const PreviousLevel = 8

// The versions of a batch. Each is the format level that its operations need.
const (
	baseVersion    = 2 // needs no Level operation
	branchVersion  = 3 // XA branches and the bin
	wideVersion    = 7 // a message for more than MaxTargets queues
	recordsVersion = 8 // cluster records, marks, notes, long selectors and the volatile queues of the bin
	ErasureLevel   = 9 // Batch.Erase and Note.Erases
)

var batchVersions = []byte{1, baseVersion, branchVersion, wideVersion, recordsVersion, ErasureLevel}

// Limits of the format. They keep a log entry within 1 MiB.
const (
	// PartSize is the maximum size in bytes of a body that an enqueue carries inline. A larger body
	// is uploaded beforehand in parts of this size.
	PartSize = 256 << 10
	// MaxHeader is the longest header of a message in bytes.
	MaxHeader = 256 << 10
	// MaxTargets is the number of queues that fit into one operation. A batch with a message for more
	// queues is staged, and needs format level 7.
	MaxTargets = 16 << 10
	// MaxName is the longest name of a queue, client, subscription, topic or
	// producer, in bytes.
	MaxName = 16 << 10
	// MaxSelector is the longest selector of a subscription in bytes. One above MaxName needs format level 8.
	MaxSelector = 64 << 10
	// MaxSpec is the longest spec of a job in bytes.
	MaxSpec = 4 << 10
	// MaxSentID is the maximum size in bytes of a message ID for duplicate detection.
	MaxSentID = 1 << 10
	// JobHeaderReserve is the number of header bytes that a scheduled message must leave unused, so that its
	// header can grow by that much when the job fires.
	JobHeaderReserve = 1 << 10

	stageSize = 256 << 10 // a larger batch is staged in pieces of about this size
	maxBatch  = 900 << 10 // maximum size of an encoded batch
)

// op is one decoded operation. Its slices point into the batch.
type op struct {
	typ      opType
	kind     Kind // create; for drop: dropUpload or dropStage
	queue    QueueID
	pos      Pos
	to       Target
	name     []byte // create, set-record: name; enqueue, schedule: producer
	sub      *Subscription
	targets  []byte // enqueue, fire: encoded and validated targets
	ntargets int
	sequence uint64
	header   []byte // note: the payload
	headerAt int    // offset of header[0] in the batch
	body     []byte // enqueue, schedule: the inline body; part: the bytes; stage: the nested operations; set-record: the value
	at       int    // offset of body[0] in the batch
	upload   bool   // enqueue, schedule: the body is the upload named by id
	id       opaqueID
	n        uint64 // part, stage: number; commit, prepare: pieces; set-count: count; term record: node; limits: producers; level: version
	size     uint64 // enqueue, schedule: length of the body; term record: term
	wall     int64
	job      JobID     // fire, unschedule
	due      int64     // schedule, fire
	next     int64     // fire
	spec     []byte    // schedule, fire
	on       bool      // pause: the flag; branch commit and rollback: decided by an operator
	xid      *Xid      // operations on branches
	marks    marks.Set // mark
	how      How       // bin
	erasure  *Erasure  // erase
	once     []byte    // enqueue, schedule: message ID for duplicate detection; may be empty
}

// hasBody reports whether o carries a non-empty body.
func (o *op) hasBody() bool { return (o.typ == opEnqueue || o.typ == opSchedule) && o.size > 0 }

const (
	dropUpload Kind = 1
	dropStage  Kind = 2
)
