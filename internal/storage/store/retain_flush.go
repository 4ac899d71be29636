package store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// burstTime is the time within which a generation of a burst closes after its pending bodies have
// reached half of Options.RetainMin. With the default sizes, that is 5 MiB per second. At lower
// rates, copying the bodies at once costs little.
const burstTime = 4 * time.Second

// freeSpaceShare limits the retained segments to this fraction of the free space. A snapshot must
// find space for them beside the receiver's own segments.
const freeSpaceShare = 8

// linkRetry is the time without retention after a link has failed, for example because the log is on
// another file system. Each attempt ends the log's active segment.
const linkRetry = time.Hour

// A retention is the plan to write a generation without copying some of its bodies.
type retention struct {
	gen    retainedGeneration
	bodies []retainedBody // by span, and in key order within a span
	ends   []int          // for each span, the end of its bodies
	homes  []QueueID      // queues whose unshared bodies are retained
	shared bool           // the chunks of shared bodies are retained
}

type retainedBody struct {
	key [posKeyLen]byte
	at  bodyID
	location
}

// retainBodies links the generation's log segments into the index if the generation is part of a
// burst and the limits allow it. If the links cannot be created, the bodies are copied as usual.
func (f *flush) retainBodies() error {
	w, g := &f.s.writer, f.sl.gen
	log := f.s.segmentLog()
	if log == nil || !f.isBurst() && !f.hasLargeBodiesInTransit() {
		return nil
	}
	w.lastBurst = time.Now()
	if time.Now().Before(w.nextLink) || !f.hasSpaceToRetain() {
		return nil
	}
	r := f.planRetention()
	least := f.s.o.RetainMin
	r.gen.brief = least > 0 && r.gen.bytes < max(least, g.log/2)
	if r.gen.bytes == 0 || r.gen.brief && !f.hasLargeBodiesInTransit() {
		return nil
	}
	if err := r.link(log, f.ix); err != nil {
		if !isNoSpace(err) && f.ctx.Err() == nil && !errors.Is(err, wal.ErrClosed) {
			w.nextLink = time.Now().Add(linkRetry)
			f.s.log.Warn("cannot retain log segments; bodies are copied to the index", "error", err, "retry", linkRetry)
		}
		f.s.removeUnusedSegments(f.ix)
		return f.s.Failed()
	}
	f.retention = r
	for _, home := range r.homes {
		f.written[home] = true
	}
	if r.shared {
		f.chunks = nil
	}
	return nil
}

// isBurst reports whether the generation has collected enough pending bodies in a short time.
func (f *flush) isBurst() bool {
	g := f.sl.gen
	if f.s.o.RetainMin < 0 {
		return g.unwritten > 0
	}
	return g.unwritten >= f.s.o.RetainMin && time.Since(g.halfFull) <= burstTime
}

// hasLargeBodiesInTransit reports whether a fast generation ends with many bytes of large bodies, although most were consumed.
// The rest is probably on its way to a consumer, so its copy can wait for the next generation.
func (f *flush) hasLargeBodiesInTransit() bool {
	return f.s.o.RetainMin > 0 && f.chunkBytes() >= f.s.o.RetainMin/4 && time.Since(f.sl.gen.halfFull) <= burstTime
}

// segmentLog returns the store's log, or nil if its segments cannot be retained.
func (s *Store) segmentLog() SegmentLog {
	var log SegmentLog
	if l := s.wlog.Load(); l != nil {
		log, _ = (*l).(SegmentLog)
	}
	return log
}

func (f *flush) hasSpaceToRetain() bool {
	limit := f.s.o.RetainedLog()
	if u, known := disk.DiskUsage(f.s.fs, f.ix.dir); known {
		limit = min(limit, (int64(u.AvailBytes)-f.s.o.Spare())/freeSpaceShare)
	}
	return f.ix.retained.size.Load()+2*f.sl.gen.log <= limit // the segments also contain adjacent entries
}

// planRetention selects the bodies to retain. These are the bodies that would otherwise be written
// as separate tables, unless some of them are only in memory.
func (f *flush) planRetention() *retention {
	r := &retention{gen: retainedGeneration{index: f.sl.meta.applied}, bodies: make([]retainedBody, 0, f.sl.gen.entries)}
	for _, d := range f.deltasInKeyOrder() {
		if d.deleted || d.bodies() < f.s.o.Table || d.hasBodyInMemory() {
			continue
		}
		r.homes = append(r.homes, d.queue.home)
		for i := range d.lanes {
			l := &d.lanes[i]
			l.added.from(0, func(e *entry) bool {
				if e.size > 0 && e.state&entryShared == 0 {
					r.add(f.posKey(d.queue.home, inBodies, Pos{l.lane, e.seq}), e.body, e.size)
				}
				return true
			})
			r.endSpan(posKeyLen)
		}
	}
	inMemory := func(c keyedChunk) bool { return c.data != nil }
	if r.shared = f.chunkBytes() >= f.s.o.Table && !slices.ContainsFunc(f.chunks, inMemory); r.shared {
		for _, c := range f.chunks {
			r.add(c.key, c.at, c.size)
		}
		r.endSpan(chunkKeyLen)
	}
	return r
}

// hasBodyInMemory reports whether the delta has a body that may be missing from the generation's
// log entries, such as that of a moved message.
func (d *delta) hasBodyInMemory() (found bool) {
	for i := 0; i < len(d.lanes) && !found; i++ {
		d.lanes[i].added.from(0, func(e *entry) bool {
			found = e.state&entryMemory != 0
			return !found
		})
	}
	return found
}

func (r *retention) add(key []byte, at bodyID, size uint32) {
	b := retainedBody{at: at, size: size}
	copy(b.key[:], key)
	r.bodies = append(r.bodies, b)
	r.gen.bytes += int64(size)
}

// endSpan makes a span of the bodies that were added since the last span, if there are any.
func (r *retention) endSpan(keyLen int) {
	start, end := 0, len(r.bodies)
	if n := len(r.ends); n > 0 {
		start = r.ends[n-1]
	}
	if end > start {
		r.ends = append(r.ends, end)
		r.gen.spans = append(r.gen.spans, keySpan{bytes.Clone(r.bodies[start].key[:keyLen]), bytes.Clone(r.bodies[end-1].key[:keyLen])})
	}
}

// link creates durable links to the segments and fills in the locations of the bodies.
func (r *retention) link(log SegmentLog, ix *index) error {
	// The log reads each entry once, starting with the newest, which is most likely in its cache.
	order := make([]uint64, len(r.bodies))
	for i := range r.bodies {
		order[i] = uint64(r.gen.index-r.bodies[i].at.index)<<32 | uint64(i)
	}
	slices.Sort(order)
	body := func(i int) *retainedBody { return &r.bodies[uint32(order[i])] }
	segments, err := log.LinkSegments(body(len(order)-1).at.index, body(0).at.index, ix.dir)
	if err != nil {
		return err
	}
	for _, s := range segments {
		if s.Size > math.MaxUint32 || len(r.gen.files) > math.MaxUint16 {
			return fmt.Errorf("the segments are too large or too many: %d segments, one of %d bytes", len(segments), s.Size)
		}
		r.gen.files = append(r.gen.files, retainedFile{s.Name, s.Size})
	}
	for i := 0; i < len(order); {
		index := body(i).at.index
		entry, offset, err := log.LocateEntry(index)
		if err != nil {
			return fmt.Errorf("read entry %d of the log: %w", index, err)
		}
		file := sort.Search(len(segments), func(k int) bool { return segments[k].First > index }) - 1
		for ; i < len(order) && body(i).at.index == index; i++ {
			b := body(i)
			data, err := slice(entry, b.at, b.size)
			if err != nil {
				return err
			}
			b.file, b.offset, b.checksum = uint16(file), uint32(offset)+b.at.offset, crc32.Checksum(data, castagnoli)
		}
	}
	return disk.SyncDir(ix.fs, ix.dir)
}

// retainedLocations writes the location blocks of the retained generation.
func (f *flush) retainedLocations() {
	r := f.retention
	if r == nil {
		return
	}
	start := 0
	for i, end := range r.ends {
		keyLen := len(r.gen.spans[i].lo)
		for block := range slices.Chunk(r.bodies[start:end], blockLocations) {
			f.v = append(f.v[:0], recordVersion)
			for k := range block {
				f.v = appendLocation(f.v, block[k].key[:keyLen], block[k].location)
			}
			f.k = append(appendRetainedKey(f.k[:0], keyLocations, r.gen.index), block[len(block)-1].key[:keyLen]...)
			f.set(f.k, f.v)
		}
		start = end
	}
}
