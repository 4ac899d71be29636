package store

import (
	"encoding/binary"
)

// A preparation identifies the XA branch that a batch is prepared as.
type preparation struct {
	xid  Xid
	wall int64
}

// Prepare turns the batch into a prepared XA branch, whose operations take effect only with
// CommitBranch. The batch has a single outcome. It is Done on success. Otherwise it is KnownBranch
// (with the state in Outcome.Branch), Locked, NoQueue or NoMessage, and the batch is discarded.
// wall is the time in milliseconds since 1970. Prepare must precede any Note.
func (b *Batch) Prepare(x Xid, wall int64) {
	if b.checkXid(&x) {
		b.prepare = &preparation{x, wall}
	}
}

// CommitBranch applies all operations of a prepared branch. Their outcomes precede the outcome of
// the commit itself. If the branch is not prepared, that outcome is NoBranch, or KnownBranch with
// the branch's state. An operator's decision is remembered until ForgetBranch.
//
// CommitBranch must be the last operation. Earlier ones are staged, so that they can have any size. They
// take effect at the same point of the log, even if the branch is not prepared.
func (b *Batch) CommitBranch(x Xid, operator bool, wall int64) {
	if len(b.ends) > 0 && b.checkXid(&x) {
		b.commit = new(Batch)
		b = b.commit
	}
	b.endBranch(opCommitBranch, x, operator, wall)
}

// RollbackBranch discards a prepared branch. Its arguments and failure outcomes are those of
// CommitBranch.
func (b *Batch) RollbackBranch(x Xid, operator bool, wall int64) {
	b.endBranch(opRollbackBranch, x, operator, wall)
}

func (b *Batch) endBranch(t opType, x Xid, operator bool, wall int64) {
	if !b.checkXid(&x) {
		return
	}
	name := x.append(nil)
	b.begin(t, len(name)+1+uvarintLen(zigzag(wall)))
	b.buf = append(append(b.buf, name...), bit(operator))
	b.uvarint(zigzag(wall))
	b.end()
}

// ForgetBranch deletes the record of an operator's decision, after the transaction manager has
// learned of it.
func (b *Batch) ForgetBranch(x Xid) {
	if !b.checkXid(&x) {
		return
	}
	name := x.append(nil)
	b.begin(opForgetBranch, len(name))
	b.buf = append(b.buf, name...)
	b.end()
}

func (b *Batch) checkXid(x *Xid) bool {
	if len(x.Global) > MaxXid || len(x.Branch) > MaxXid {
		b.invalid("XID has a global ID of %d bytes and a branch qualifier of %d bytes, the limit for each is %d", len(x.Global), len(x.Branch), MaxXid)
		return false
	}
	b.version = max(b.version, opPrepare.since())
	return true
}

func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

// prepare proposes the operations in staged pieces. The last piece is proposed together with the
// prepare operation, so a small branch needs only one log entry.
func (p *proposal) prepare(done func(Result, error)) {
	id := p.newID()
	var pieces uint64
	buf, n := make([]byte, batchHeadSize), 1
	if len(p.b.ends) > 0 {
		buf, pieces = p.sendPieces(id)
		n = 2
	}
	buf = appendPrepare(buf, id, pieces, p.b.prepare)
	p.log.Propose(frame(buf, p.b.version, n), false, func(r Result, err error) {
		if err == nil {
			r.Ops = r.Ops[len(r.Ops)-1:]
		}
		done(r, err)
	})
}

func appendPrepare(b []byte, id opaqueID, pieces uint64, p *preparation) []byte {
	var payload []byte
	for _, v := range []uint64{id.term, id.counter, pieces} {
		payload = binary.AppendUvarint(payload, v)
	}
	payload = binary.AppendUvarint(p.xid.append(payload), zigzag(p.wall))
	b = binary.AppendUvarint(append(b, byte(opPrepare)), uint64(len(payload)))
	return append(b, payload...)
}
