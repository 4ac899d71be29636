package store

import (
	"sync"
	"time"

	"github.com/quorate/quorate/wal"
)

// Usage is what a store takes and how it does.
type Usage struct {
	Disk      int64 // bytes of the index's files
	Used      int64 // bytes of files that the pending messages need: Disk without the bin and what waits to be given back
	Overlay   int64 // bytes of memory of the generations
	Bodies    int64 // of these, bytes of bodies
	Bin       int64 // bytes of files that the bin needs, besides Used
	Messages  uint64
	Bytes     uint64 // headers and bodies of the pending messages
	Jobs      uint64 // messages that wait for their time
	JobBytes  uint64 // their specs, headers and bodies
	Queues    int
	Producers int
	IDs       int // of sent messages that are remembered
	Staged    int // transactions and uploads in progress, and prepared branches …
	Prepared  int // … and how many these are
	Applied   wal.Index
	Low       wal.Index

	Generations uint64        // written to the index since Open
	Flushing    time.Duration // spent on that
	Stalls      uint64        // times that Apply waited for the index
	Stalled     time.Duration // how long in all
}

// entryCost is what a message takes in the index besides its header and body:
// two keys, and the fields of its entry.
const entryCost = 64

// Usage reports what the store takes at this moment.
func (s *Store) Usage() Usage {
	s.mu.RLock()
	u := Usage{
		Overlay: s.mu.active.memory, Bodies: s.mu.active.bodies,
		Queues: len(s.mu.queues), Producers: len(s.mu.producers.byName),
		Jobs: s.mu.jobs, JobBytes: s.mu.jobBytes,
		IDs:      len(s.mu.sentIDs.order),
		Staged:   len(s.mu.stages) + len(s.mu.uploads),
		Prepared: len(s.mu.branches),
		Applied:  s.mu.applied, Low: s.mu.low,
		Generations: s.mu.usage.generations, Flushing: s.mu.usage.flushing,
		Stalls: s.mu.usage.stalls, Stalled: s.mu.usage.stalled,
	}
	logged, overcount := s.mu.active.log, s.mu.overcount+s.mu.active.overcount
	if g := s.mu.closing; g != nil {
		u.Overlay += g.memory
		u.Bodies += g.bodies
		logged += g.log
		overcount += g.overcount
	}
	p := s.totalsLocked()
	u.Messages, u.Bytes, u.Queues = p.messages, p.bytes, u.Queues-p.bins
	binned := p.binned
	ix, closed := s.mu.ix, s.mu.closed
	if !closed {
		ix.users.Add(1)
	}
	s.mu.RUnlock()
	if closed {
		return u
	}
	defer ix.users.Done()
	counted := int64(u.Bytes+u.JobBytes) + int64(u.Messages+u.Jobs)*entryCost + binned
	u.Disk = ix.diskUsage()
	u.Used = s.sizes.estimate(s, ix, counted, overcount, logged)
	if binned > 0 {
		u.Bin = int64(float64(u.Used) * (float64(binned) / float64(counted)))
		u.Used -= u.Bin
	}
	return u
}

// A pending is what all queues held when an entry was the last one that was applied.
type queueTotals struct {
	applied         wal.Index
	messages, bytes uint64
	bins            int   // queues that were deleted and can be brought back, which count apart
	binned          int64 // bytes that they take
}

// pendingLocked returns what all queues hold. There may be 100,000, so that they are counted only if something was applied
// since the last time.
func (s *Store) totalsLocked() *queueTotals {
	if p := s.totals.Load(); p != nil && p.applied == s.mu.applied {
		return p
	}
	p := &queueTotals{applied: s.mu.applied}
	for _, q := range s.mu.queues {
		if q.binned != nil {
			p.bins++
			p.binned += int64(q.bytes + q.depth*entryCost)
			continue
		}
		p.messages += q.depth
		p.bytes += q.bytes
	}
	s.totals.Store(p)
	return p
}

// packing knows how the bytes of messages and the bytes of the index's files
// compare: tables are compressed, and a shared body stands in them once, however
// many queues count it.
type sizeEstimator struct {
	mu     sync.Mutex
	tables tableSizes
	at     time.Time // of the last look at the tables
}

// packingAge is how long a look at the tables is good for.
const tableSizesMaxAge = 5 * time.Second

// begin forgets everything, for another index.
func (p *sizeEstimator) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tables, p.at = tableSizes{}, time.Time{}
}

// pack returns the bytes of files that messages need which are counted bytes long,
// twice of them for a second time. logged bytes of the log are not in the index yet.
func (p *sizeEstimator) estimate(s *Store, ix *index, counted, overcount, logged int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.tables.known || time.Since(p.at) > tableSizesMaxAge {
		first := !p.tables.known
		p.tables, p.at = ix.tableSizes(), time.Now()
		switch more := counted - overcount - p.tables.raw - logged; {
		case more <= 0 || !first:
		case p.tables.known:
			// What the tables cannot hold was counted twice before the index was opened.
			s.mu.Lock()
			s.mu.overcount += more
			s.mu.Unlock()
			overcount += more
		default:
			overcount += more
		}
	}
	need := max(counted-overcount, 0)
	if t := &p.tables; t.files < t.raw {
		need = int64(float64(need) / float64(t.raw) * float64(t.files))
	}
	return need
}

// tableSizes are the bytes of all tables, as files and before compression.
type tableSizes struct {
	files, raw int64
	known      bool // the index has looked into all tables that were there when it was opened
}

// diskUsage returns the bytes of the index's files, 0 once it died.
func (ix *index) diskUsage() int64 {
	n, _ := await(ix, func() (int64, error) { return int64(ix.db.Metrics().DiskSpaceUsage()), nil })
	return n
}

// tableSizes adds up the tables. One that the index has not looked into yet counts as
// not compressed.
func (ix *index) tableSizes() tableSizes {
	sum, _ := await(ix, func() (sum tableSizes, err error) {
		sum.known = ix.db.Metrics().Table.InitialStatsCollectionComplete
		levels, err := ix.db.SSTables()
		for _, level := range levels {
			for i := range level {
				t := &level[i]
				raw := int64(t.TableStats.RawKeySize + t.TableStats.RawValueSize)
				if raw == 0 {
					raw = int64(t.Size)
				}
				sum.files += int64(t.Size)
				sum.raw += raw
			}
		}
		return sum, err
	})
	return sum
}

// await returns what f does, or errDied as soon as the index gave up: its locks may be
// held for good.
func await[T any](ix *index, f func() (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}
	done := make(chan result, 1)
	go func() {
		v, err := f()
		done <- result{v, err}
	}()
	select {
	case r := <-done:
		return r.v, r.err
	case <-ix.aborted:
		var none T
		return none, errIndexFailed
	}
}
