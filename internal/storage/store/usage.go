package store

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// Usage holds the resource usage and statistics of a store.
type Usage struct {
	Disk      int64 // bytes of the index's files
	Retained  int64 // the part of Disk that retained log segments use
	Used      int64 // file bytes that the pending messages need: Disk without the bin and without garbage
	Overlay   int64 // bytes of memory used by the generations
	Bodies    int64 // the part of Overlay that bodies use
	Bin       int64 // file bytes that the bin needs, in addition to Used
	Messages  uint64
	Bytes     uint64 // headers and bodies of the pending messages
	Jobs      uint64 // scheduled messages
	JobBytes  uint64 // their specs, headers and bodies
	Queues    int
	Producers int
	IDs       int // message IDs remembered for duplicate detection
	Staged    int // transactions and uploads in progress, including prepared branches
	Prepared  int // prepared branches
	Applied   wal.Index
	Low       wal.Index

	Generations uint64        // generations written to the index since Open
	Flushing    time.Duration // total time spent writing them
	Stalls      uint64        // number of times that Apply waited for the index
	Stalled     time.Duration // total duration of those waits
}

// entryCost is the overhead of a message in the index: two keys and the fields of its entry.
const entryCost = 64

// Usage returns the store's current resource usage.
func (s *Store) Usage() Usage {
	s.mu.RLock()
	u := Usage{
		Overlay: s.mu.active.memory, Bodies: s.mu.active.bodies,
		Queues: len(s.mu.queues), Producers: len(s.mu.producers.byName),
		Jobs: s.mu.jobs, JobBytes: s.mu.jobBytes,
		IDs:      len(s.mu.sentIDs.order),
		Staged:   len(s.mu.stages) + len(s.mu.uploads),
		Prepared: len(s.mu.branches),
		Applied:  s.mu.applied, Low: s.Low(),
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
	u.Messages, u.Bytes, u.Queues = s.mu.pending.messages, s.mu.pending.bytes, u.Queues-len(s.mu.binned)
	binned := int64(s.mu.inBin.bytes + s.mu.inBin.messages*entryCost)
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
	u.Retained = ix.retained.size.Load()
	u.Disk = ix.diskUsage() + u.Retained
	u.Used = s.sizes.estimate(s, ix, counted, overcount, logged)
	if binned > 0 {
		u.Bin = int64(float64(u.Used) * (float64(binned) / float64(counted)))
		u.Used -= u.Bin
	}
	return u
}

// totalOf returns the sum that includes the messages of q.
func (st *state) totalOf(q *queue) *total {
	if q.binned != nil {
		return &st.inBin
	}
	return &st.pending
}

func (t *total) add(messages, bytes uint64) { *t = total{t.messages + messages, t.bytes + bytes} }
func (t *total) sub(messages, bytes uint64) { *t = total{t.messages - messages, t.bytes - bytes} }

// A sizeEstimator converts message bytes to bytes in the index's files. The two differ because
// tables are compressed, and because a shared body is stored once although every queue counts it.
type sizeEstimator struct {
	mu     sync.Mutex // locked before Store.mu
	ix     *index     // the index that tables describes
	tables tableSizes
	at     time.Time // when the table sizes were last read
}

// tableSizesMaxAge is how long the table sizes are cached.
const tableSizesMaxAge = 5 * time.Second

// estimate returns the file bytes needed for messages whose sizes add up to the argument counted.
// overcount is the part of that sum that results from counting shared bodies more than once. logged
// is the size of the log entries that are not yet in the index.
func (p *sizeEstimator) estimate(s *Store, ix *index, counted, overcount, logged int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ix != ix {
		p.ix, p.tables = ix, tableSizes{}
	}
	retained := ix.retained.live.Load()
	if !p.tables.known || time.Since(p.at) > tableSizesMaxAge {
		first := !p.tables.known
		p.tables, p.at = ix.tableSizes(), time.Now()
		switch more := counted - overcount - p.tables.raw - retained - logged; {
		case more <= 0 || !first:
		case p.tables.known:
			// If the messages total more bytes than the tables and the log hold, the excess must
			// come from shared bodies that were stored before the index was opened and are counted
			// more than once.
			s.mu.Lock()
			if s.mu.ix == ix { // the index may have been replaced meanwhile
				s.mu.overcount += more
			}
			s.mu.Unlock()
			overcount += more
		default:
			overcount += more
		}
	}
	need := max(counted-overcount, 0)
	if t := &p.tables; t.files < t.raw && need > retained { // retained bodies are not compressed
		need = retained + int64(float64(need-retained)/float64(t.raw)*float64(t.files))
	}
	return need
}

// tableSizes holds the total size of all tables, on disk and uncompressed.
type tableSizes struct {
	files, raw int64
	known      bool // Pebble has loaded the statistics of all tables that existed at open
}

// diskUsage returns the size of the index's files in bytes, or 0 if the index has failed.
func (ix *index) diskUsage() int64 {
	n, _ := await(ix, func() (int64, error) { return int64(ix.db.Metrics().DiskSpaceUsage()), nil })
	return n
}

// tableSizes sums the sizes of the tables. A table whose statistics are not loaded yet counts as
// uncompressed.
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

// await returns the result of f, or errIndexFailed as soon as the index fails. A failed index may
// hold its locks forever.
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
