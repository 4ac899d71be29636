package peer

import "github.com/quorate/quorate/internal/base/budget"

// inputCopies is the memory of a forwarded command relative to its size: the growing input buffer and
// the encoded output.
const inputCopies = 3

// input is the memory of the command that is being read or handled. Only the reader uses it.
type input struct {
	size int
	hold *budget.Hold // nil for a small command
}

// reserveInput waits until the budget covers the part of a large command that has arrived.
func (p *Peer) reserveInput() error {
	in := &p.input
	if in.size <= budget.FreeInput || p.opt.Budget == nil {
		return nil
	}
	if in.hold == nil {
		in.hold = p.opt.Budget.Hold(p.opt.Stage, p.closed)
		in.hold.Watch(p.evict)
	}
	return in.hold.Resize(inputCopies * in.size)
}

func (p *Peer) releaseInput() {
	if p.input.size = 0; p.input.hold != nil {
		p.input.hold.Release()
		p.input.hold = nil
	}
}

func (p *Peer) evict() { p.fail(budget.ErrStalled) }

// HoldUntilWritten keeps the memory of a large command until target has written its queued commands. A
// target that stalls while other work needs that memory is disconnected. Only the Options.Handle of p
// may call HoldUntilWritten. It returns at once for a small command, or if target is nil.
func (p *Peer) HoldUntilWritten(target *Peer) {
	h := p.input.hold
	if h == nil || target == nil {
		return
	}
	h.Watch(target.evict)
	defer h.Watch(p.evict)
	t := &target.mu
	t.Lock()
	defer t.Unlock()
	for end := t.taken + int64(len(t.buf)); !t.broken && t.written < end; {
		before := t.written
		target.bufferFree.Wait()
		h.Moved(int(t.written - before))
	}
}
