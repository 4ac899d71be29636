package replica

import (
	"crypto/rand"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

const (
	entryFormat  = 1
	entryHeader  = 17      // format, nonce, first sequence
	maxEntry     = 1 << 20 // maximum size of an entry's data in bytes [M10]
	maxBatch     = maxEntry - entryHeader - binary.MaxVarintLen32
	maxUnflushed = 4 // entries that may wait for a flush; all but the first must be full
)

// A Waiter receives the outcome of a proposal.
type Waiter interface{ Done(result any, err error) }

type waiterFunc func(result any, err error)

func (f waiterFunc) Done(result any, err error) { f(result, err) }

// A draft is a log entry that still collects proposals. Each batch is copied into it once, while the proposing goroutine has
// the batch in its processor's cache.
type draft struct {
	data    *[]byte // from draftBuffers; gather fills in the header
	waiters []Waiter
}

var draftBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (d *draft) fits(batch []byte) bool {
	return len(*d.data)+binary.MaxVarintLen32+len(batch) <= maxEntry
}

func (d *draft) add(batch []byte, w Waiter) {
	const small = 64 << 10 // a larger buffer gets its final size at once
	data := *d.data
	if need := len(data) + binary.MaxVarintLen32 + len(batch); need > max(cap(data), small) {
		data = append(make([]byte, 0, maxEntry), data...)
	}
	*d.data, d.waiters = append(binary.AppendUvarint(data, uint64(len(batch))), batch...), append(d.waiters, w)
}

// An inflightEntry holds the proposals of an entry that is in the log but not yet applied.
type inflightEntry struct {
	waiters []Waiter
	since   time.Duration // link.Now() when the entry was built
}

// A leaderTerm holds the proposals of one term in which this node leads. Proposals are applied in
// log order and complete in the order of their arrival. When the term ends, the proposals that are
// in the log but not yet applied get ErrUnknown, and the rest get ErrRefused.
type leaderTerm struct {
	term  uint64
	nonce uint64

	// guarded by proposals.mu
	waiting   []draft         // not yet in the log; all but the last are full
	queued    int             // total size of the proposals in waiting
	lastCount int             // of the proposals in the last entry
	wanted    bool            // the waiting proposals need an entry as soon as possible
	idleSince time.Duration   // link.Now() when the first of them arrived, or the last entry was applied
	refused   []Waiter        // taken from waiting, but dropped by raft
	inflight  []inflightEntry // in the log but not applied, one element per entry
	first     uint64          // sequence number of the first batch of inflight[0]
	next      uint64          // sequence number of the next batch
	bytes     int64           // total data size of the entries in flight

	// owned by the loop
	paused bool // a leadership transfer is in progress: append nothing
	broken bool // raft dropped a proposal: append nothing more in this term
}

// proposals tracks the proposals of all leader terms. The applier calls their
// waiters. The exception is a proposal that is refused while no earlier proposal is open: the
// proposing goroutine calls its waiter directly.
type proposals struct {
	node     *Node
	mu       sync.Mutex
	current  *leaderTerm            // nil if not leading
	last     *leaderTerm            // an ended term that still has open proposals
	nonces   map[uint64]*leaderTerm // terms with open proposals, by nonce
	gathered *[]byte                // the last result of gather; owned by the loop

	timer    *time.Timer // calls checkLater
	watching bool        // timer is running
}

func (p *proposals) init(n *Node) {
	p.node = n
	p.nonces = make(map[uint64]*leaderTerm)
}

// Propose calls Submit for any term, and does not allow the proposal to be delayed.
func (n *Node) Propose(batch []byte, done func(result any, err error)) {
	n.Submit(0, batch, false, waiterFunc(done))
}

// Submit appends a copy of batch to the log, in one entry with other waiting batches. It never blocks. w
// is called exactly once: either with the result of Machine.Apply, by the applier and in
// proposal order, or with ErrRefused or ErrUnknown. After one proposal is refused, all later proposals of the
// same term are refused too. If later is set, the proposal may be delayed; see laterDelay.
//
// The batch is refused unless this node leads in the given term. Term 0 matches any term.
// A node can be re-elected before its callers notice that the previous term has ended. Without the
// term check, a caller's later proposals would enter the log although its earlier proposals were
// refused [M11].
func (n *Node) Submit(term uint64, batch []byte, later bool, w Waiter) {
	if len(batch) > maxBatch {
		w.Done(nil, ErrTooLarge)
	} else if !n.props.add(term, batch, later, w) {
		w.Done(nil, ErrRefused)
	}
}

// add queues a proposal for the loop. If it returns false, the caller must refuse the proposal itself.
func (p *proposals) add(term uint64, batch []byte, later bool, w Waiter) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.current
	if r == nil || term != 0 && r.term != term {
		r = p.last // the proposal will be refused, but only after the earlier ones have completed
	}
	if r == nil {
		return false
	}
	if n := len(r.waiting); n == 0 || !r.waiting[n-1].fits(batch) {
		data := draftBuffers.Get().(*[]byte)
		*data = append((*data)[:0], make([]byte, entryHeader)...)
		r.waiting = append(r.waiting, draft{data, make([]Waiter, 0, r.lastCount)})
	}
	r.waiting[len(r.waiting)-1].add(batch, w)
	r.queued += uvarintLen(uint64(len(batch))) + len(batch)
	p.noteAddedLocked(r, later)
	return true
}

func (p *proposals) begin(term uint64) *leaderTerm {
	var b [8]byte
	_, _ = rand.Read(b[:])
	r := &leaderTerm{term: term, nonce: binary.LittleEndian.Uint64(b[:])}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = r
	p.nonces[r.nonce] = r
	return r
}

// end closes the term. The applier completes its proposals after the entries that are already
// committed.
func (p *proposals) end(r *leaderTerm) {
	p.mu.Lock()
	present := p.current == r
	if present {
		p.current, p.last = nil, r
	}
	p.mu.Unlock()
	if present {
		p.node.applier.push(applyTask{end: r})
	}
}

// abort ends the current term, if any. It is safe for concurrent use.
func (p *proposals) abort() {
	p.mu.Lock()
	r := p.current
	p.mu.Unlock()
	if r != nil {
		p.end(r)
	}
}

// due reports whether gather would build an entry.
func (p *proposals) due(r *leaderTerm, least int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dueLocked(r, least)
}

func (p *proposals) dueLocked(r *leaderTerm, least int) bool {
	return p.current == r && r.wanted && r.queued >= least && r.bytes < p.node.cfg.Limits.InFlightBytes
}

// gather returns the data of the next entry. It returns nil if no proposals are waiting,
// if they have fewer than least bytes, or if too many bytes are in flight. The result is valid
// until the next call.
func (p *proposals) gather(r *leaderTerm, least int) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dueLocked(r, least) {
		return nil
	}
	d := r.waiting[0]
	r.waiting = slices.Delete(r.waiting, 0, 1)
	r.wanted, r.lastCount = len(r.waiting) > 0, len(d.waiters)
	if len(r.inflight) == 0 {
		r.first = r.next
	}
	data := *d.data
	appendEntryHeader(data[:0], r.nonce, r.next)
	r.next += uint64(len(d.waiters))
	r.inflight = append(r.inflight, inflightEntry{d.waiters, link.Now()})
	r.bytes += int64(len(data))
	r.queued -= len(data) - entryHeader
	if p.gathered != nil {
		draftBuffers.Put(p.gathered)
	}
	p.gathered = d.data
	return data
}

// drop undoes the last gather after raft has dropped the entry.
func (p *proposals) drop(r *leaderTerm, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := len(r.inflight) - 1
	r.refused = append(r.refused, r.inflight[k].waiters...)
	r.inflight = r.inflight[:k]
	r.bytes -= int64(size)
}

// applied removes and returns the proposals of an entry that is being applied. It returns nil if
// another process proposed the entry, or if the term's proposals have already completed.
func (p *proposals) applied(nonce, first uint64, size int) []Waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.nonces[nonce]
	if r == nil || len(r.inflight) == 0 || r.first != first {
		return nil
	}
	f := r.inflight[0]
	r.inflight = slices.Delete(r.inflight, 0, 1)
	r.first += uint64(len(f.waiters))
	r.bytes -= int64(size)
	r.idleSince = link.Now()
	p.node.commits.Add(r.idleSince - f.since)
	return f.waiters
}

// inFlight returns the size of r's entries that have not been applied.
func (p *proposals) inFlight(r *leaderTerm) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return r.bytes
}

// conclude fails the remaining proposals of r: first those in the log with ErrUnknown, then the
// rest with ErrRefused. The applier calls it.
func (p *proposals) conclude(r *leaderTerm) {
	p.mu.Lock()
	inflight, refused := r.inflight, r.refused
	r.inflight, r.refused = nil, nil
	delete(p.nonces, r.nonce)
	p.mu.Unlock()
	for _, f := range inflight {
		endAll(f.waiters, ErrUnknown)
	}
	endAll(refused, ErrRefused)
	for {
		p.mu.Lock()
		waiting := r.waiting
		r.waiting, r.queued = nil, 0
		if len(waiting) == 0 {
			if p.last == r {
				p.last = nil
			}
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
		for _, d := range waiting {
			endAll(d.waiters, ErrRefused)
		}
	}
}

// finish fails all remaining proposals after the node's goroutines have exited.
func (p *proposals) finish() {
	p.mu.Lock()
	p.current = nil
	var open []*leaderTerm
	for _, r := range p.nonces {
		open = append(open, r)
	}
	p.mu.Unlock()
	for _, r := range open {
		p.conclude(r)
	}
}

func endAll(all []Waiter, err error) {
	for _, w := range all {
		w.Done(nil, err)
	}
}

func appendEntryHeader(b []byte, nonce, first uint64) []byte {
	b = append(b, entryFormat)
	b = binary.LittleEndian.AppendUint64(b, nonce)
	return binary.LittleEndian.AppendUint64(b, first)
}

func uvarintLen(v uint64) int {
	n := 1
	for v >= 0x80 {
		v >>= 7
		n++
	}
	return n
}
