package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// Propose submits a batch to the log. The batch must not be used again. done is called exactly
// once, either with an outcome for each operation or with one of these errors: ErrRefused (the
// batch had no effect), ErrUnknown (the batch may still be applied), ErrTooLarge, ErrInvalid or
// ErrLevel. The proposals of one goroutine are applied and completed in order, except that the last
// three errors are reported immediately.
//
// A body larger than PartSize is uploaded in parts first, and a batch that is too large for one log
// entry is staged in pieces. In both cases a small final proposal makes the whole batch visible
// atomically.
func (s *Store) Propose(b *Batch, done func(Result, error)) {
	l := s.wlog.Load()
	if l == nil {
		done(Result{}, cmp.Or(s.check(b), fmt.Errorf("%w: no log", ErrRefused)))
		return
	}
	s.ProposeTo(*l, b, done)
}

// ProposeTo is like Propose but uses another view of the store's log, such as one that is valid for
// a single term as master.
func (s *Store) ProposeTo(l Log, b *Batch, done func(Result, error)) {
	defer b.recycle()
	if err := s.check(b); err != nil {
		done(Result{}, err)
		return
	}
	defer b.notes.proposed()
	p := proposal{s: s, log: l, b: b}
	switch p.upload(); {
	case b.prepare != nil:
		p.prepare(done)
	case b.needsStaging():
		p.stage(done)
	default:
		if len(b.ends) == 0 && b.buf == nil {
			b.allocate(0)
		}
		l.Propose(frame(b.buf, b.version, len(b.ends)), b.later, done)
	}
}

func (s *Store) check(b *Batch) error {
	if b.err != nil {
		return b.err
	}
	if level := s.Level(); uint64(b.version) > level && !b.raisesLevel {
		return fmt.Errorf("%w: the operation needs format level %d, the cluster uses %d", ErrLevel, b.version, level)
	}
	if int64(b.bytes) > s.o.MaxTransaction {
		return fmt.Errorf("%w: transaction is %d bytes, the limit is %d", ErrTooLarge, b.bytes, s.o.MaxTransaction)
	}
	if n := len(b.ends) - b.notes.count; n > s.o.MaxTransactionOps {
		return fmt.Errorf("%w: transaction has %d operations, the limit is %d", ErrTooLarge, n, s.o.MaxTransactionOps)
	}
	if b.unstageable && (b.lists > 0 || len(b.buf) > stageSize) {
		return fmt.Errorf("%w: a control operation cannot be part of a transaction of %d bytes", ErrTooLarge, len(b.buf))
	}
	if b.prepare != nil {
		if err := s.checkPrepare(b); err != nil {
			return err
		}
	}
	for _, u := range b.uploads {
		if int64(len(u.body)) > s.o.MaxBody {
			return fmt.Errorf("%w: message body is %d bytes, the limit is %d", ErrTooLarge, len(u.body), s.o.MaxBody)
		}
	}
	return nil
}

// checkPrepare validates a branch and limits the memory that prepared branches use on every node.
func (s *Store) checkPrepare(b *Batch) error {
	s.mu.RLock()
	prepared := s.mu.preparedOps
	s.mu.RUnlock()
	if b.unstageable {
		return fmt.Errorf("%w: an XA branch cannot contain a control operation", ErrInvalid)
	}
	if n := len(b.ends) - b.notes.count; prepared+n > s.o.MaxPrepared {
		return fmt.Errorf("%w: XA branch has %d operations and other prepared branches have %d, the limit for all is %d", ErrTooLarge, n, prepared, s.o.MaxPrepared)
	}
	return nil
}

// A Completion receives the outcome of a proposal.
type Completion func(Result, error)

// Finish calls done with r, which Apply has returned, or with err.
func (done Completion) Finish(r any, err error) {
	if err != nil {
		done(Result{}, err)
		return
	}
	res, ok := r.(*Result)
	if !ok || res == nil { // the store failed while applying
		done(Result{}, ErrUnknown)
		return
	}
	done(*res, nil)
}

// A proposal is a batch that needs several log entries. The results of the preliminary entries are
// ignored, because the final entry fails if one of them is missing.
type proposal struct {
	s   *Store
	log Log
	b   *Batch
}

func (p *proposal) newID() opaqueID {
	p.s.mu.RLock()
	term := p.s.mu.leaderTerm.term
	p.s.mu.RUnlock()
	return opaqueID{term, p.s.counter.Add(1)}
}

func ignore(Result, error) {}

// upload proposes the parts of the large bodies.
func (p *proposal) upload() {
	for _, u := range p.b.uploads {
		id := p.newID()
		appendWide(appendWide(p.b.buf[:u.at], id.term), id.counter)
		for n := 0; n*PartSize < len(u.body); n++ {
			part := u.body[n*PartSize : min((n+1)*PartSize, len(u.body))]
			b := NewBatch()
			b.allocate(maxControl + len(part))
			b.buf = append(appendControl(b.buf, opPart, id, uint64(n), len(part)), part...)
			p.log.Propose(frame(b.buf, 1, 1), false, ignore)
			b.recycle()
		}
	}
}

// maxControl is the most that appendControl appends, in bytes.
const maxControl = 1 + 5*binary.MaxVarintLen64

// control starts a batch with a single upload or transaction operation. It reserves capacity for n
// bytes, which the caller appends.
func (p *proposal) control(t opType, id opaqueID, number uint64, n int) []byte {
	return appendControl(make([]byte, batchHeadSize, batchHeadSize+maxControl+n), t, id, number, n)
}

func appendControl(buf []byte, t opType, id opaqueID, number uint64, n int) []byte {
	size := uvarintLen(id.term) + uvarintLen(id.counter) + uvarintLen(number)
	if t != opCommit {
		size += stringLen(n)
	}
	buf = append(buf, byte(t))
	for _, v := range []uint64{uint64(size), id.term, id.counter, number} {
		buf = binary.AppendUvarint(buf, v)
	}
	if t != opCommit {
		buf = binary.AppendUvarint(buf, uint64(n))
	}
	return buf
}

// stage proposes the operations in pieces, followed by the commit.
func (p *proposal) stage(done func(Result, error)) {
	id := p.newID()
	last, pieces := p.sendPieces(id)
	p.log.Propose(frame(last, p.b.version, 1), false, ignore)
	n, final := p.b.Len(), p.control(opCommit, id, pieces, 0)
	if c := p.b.commit; c != nil {
		final = frame(append(final, c.buf[batchHeadSize:]...), c.version, 2)
	} else {
		final = frame(final, 1, 1)
	}
	p.log.Propose(final, false, func(r Result, err error) { done(staged(r, n), err) })
}

// sendPieces splits the operations into pieces and proposes all but the last. It returns the last
// piece and the total number of pieces.
func (p *proposal) sendPieces(id opaqueID) (last []byte, pieces uint64) {
	from := batchHeadSize
	piece := func(to int) []byte {
		buf := append(p.control(opStage, id, pieces, to-from), p.b.buf[from:to]...)
		pieces++
		from = to
		return buf
	}
	for i, end := range p.b.ends {
		if i > 0 && end-from > stageSize && p.b.ends[i-1] > from {
			p.log.Propose(frame(piece(p.b.ends[i-1]), p.b.version, 1), false, ignore)
		}
	}
	last = piece(len(p.b.buf))
	return last, pieces
}

// staged removes the commit's own outcome, which follows those of its n operations. If the commit failed, all
// of them get its outcome.
func staged(r Result, n int) Result {
	switch {
	case len(r.Ops) == 0:
		return r
	case r.Ops[0].Code == NoStage:
		return Result{Ops: append(slices.Repeat(r.Ops[:1], n), r.Ops[1:]...)}
	}
	return Result{Ops: slices.Delete(r.Ops, n, n+1)}
}
