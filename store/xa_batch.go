package store

import (
	"encoding/binary"
)

// A preparation is what a batch is to be prepared as, instead of taking effect.
type preparation struct {
	xid  Xid
	wall int64
}

// Prepare makes the operations of the batch a prepared branch of a distributed transaction:
// they take effect with CommitBranch, or never. The batch has one outcome: Done, or
// KnownBranch (Outcome.Branch is its state), Locked, NoQueue or NoMessage, and nothing is
// left of it. wall is the time in milliseconds since 1970.
func (b *Batch) Prepare(x Xid, wall int64) {
	if b.checkXid(&x) {
		b.prepare = &preparation{x, wall}
	}
}

// CommitBranch has all operations of a prepared branch take effect. Their outcomes come
// before its own, which is NoBranch, or KnownBranch with its state, if the branch is not
// prepared. An operator's decision is remembered until ForgetBranch.
func (b *Batch) CommitBranch(x Xid, operator bool, wall int64) {
	b.endBranch(opCommitBranch, x, operator, wall)
}

// RollbackBranch undoes a prepared branch; otherwise it is as CommitBranch.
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

// ForgetBranch ends the memory of an operator's decision: the transaction manager knows it.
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
		b.invalid("a branch with a name of %d and %d bytes, at most %d are allowed", len(x.Global), len(x.Branch), MaxXid)
		return false
	}
	b.version = max(b.version, opPrepare.since())
	return true
}

func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

// prepare sends the operations ahead in pieces, the last one together with the prepare: a
// small branch takes one entry.
func (p *proposal) prepare(done func(Result, error)) {
	id := p.newID()
	var pieces uint64
	buf, n := make([]byte, batchHeadSize), 1
	if len(p.b.ends) > 0 {
		buf, pieces = p.sendPieces(id)
		n = 2
	}
	buf = appendPrepare(buf, id, pieces, p.b.prepare)
	p.b = nil // the pieces have all of it
	p.log.Propose(frame(buf, opPrepare.since(), n), func(r any, err error) {
		finish(r, err, func(r Result, err error) {
			if err == nil {
				r.Ops = r.Ops[len(r.Ops)-1:]
			}
			done(r, err)
		})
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
