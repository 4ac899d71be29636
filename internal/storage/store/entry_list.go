package store

import (
	"slices"
	"sort"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An entry is a message in the overlay, the in-memory changes that are not yet in the index.
type entry struct {
	seq   Seq
	index wal.Index // log entry that added the message to the queue
	body  bodyID    // location of the body in the log; also the ID of a shared body
	count uint32
	size  uint32 // body size in bytes
	hlen  uint32 // header size in bytes
	state entryState
	data  []byte // the header, followed by the body if entryMemory is set
}

type entryState uint8

const (
	entryRemoved entryState = 1 << iota // removed within this generation
	entryShared                         // the body is stored as a shared body
	entryMemory                         // data includes the body
	entryHole                           // with entryMemory: data has the trail of a hole instead of the body
)

// entryOverhead is the memory that an entry uses in addition to its data.
const entryOverhead = 96

func (e *entry) header() []byte { return e.data[:e.hlen:e.hlen] }

// memoryBody returns the body of an entry with entryMemory. That of a hole is empty.
func (e *entry) memoryBody() []byte {
	if e.isHole() {
		return []byte{}
	}
	return e.data[e.hlen:]
}

func (e *entry) memory() int64 { return entryOverhead + int64(len(e.data)) }

func (e *entry) bytes() uint64 { return uint64(e.hlen) + uint64(e.size) }

// An entryList holds entries in ascending sequence order. They are stored in chunks, and a chunk is
// freed when all of its entries have been removed.
type entryList struct {
	chunks []*entryChunk
	live   int
}

type entryChunk struct {
	e    []entry
	live int
}

const (
	minChunk = 4
	maxChunk = 256
)

func (l *entryList) push(e entry) {
	var tail *entryChunk
	if n := len(l.chunks); n > 0 {
		tail = l.chunks[n-1]
	}
	switch {
	case tail == nil:
		n := minChunk
		if e.state&entryShared != 0 {
			n = 1 // a wide fan-out adds one entry to each of many queues
		}
		tail = &entryChunk{e: make([]entry, 0, n)}
		l.chunks = append(l.chunks, tail)
	case len(tail.e) < cap(tail.e):
	case tail.live == 0:
		clear(tail.e)
		tail.e = tail.e[:0]
	default:
		n := min(2*cap(tail.e), maxChunk)
		tail = &entryChunk{e: make([]entry, 0, n)}
		l.chunks = append(l.chunks, tail)
	}
	tail.e = append(tail.e, e)
	tail.live++
	l.live++
}

// chunk returns the index of the first chunk that ends at or after seq.
func (l *entryList) chunk(seq Seq) int {
	for i := 0; i < len(l.chunks) && i < 2; i++ {
		if c := l.chunks[i].e; c[len(c)-1].seq >= seq {
			return i
		}
	}
	return sort.Search(len(l.chunks), func(i int) bool {
		c := l.chunks[i].e
		return c[len(c)-1].seq >= seq
	})
}

// at returns the index of the first entry at or after seq.
func (c *entryChunk) at(seq Seq) int {
	if first := c.e[0].seq; seq >= first {
		if i := int(seq - first); i < len(c.e) && c.e[i].seq == seq {
			return i
		}
	}
	return sort.Search(len(c.e), func(i int) bool { return c.e[i].seq >= seq })
}

// find returns the live entry with sequence number seq, or nil.
func (l *entryList) find(seq Seq) *entry {
	n := l.chunk(seq)
	if n == len(l.chunks) {
		return nil
	}
	c := l.chunks[n]
	if e := &c.e[c.at(seq)]; e.seq == seq && e.state&entryRemoved == 0 {
		return e
	}
	return nil
}

// remove marks the live entry with sequence number seq as removed and releases its data.
func (l *entryList) remove(seq Seq) {
	n := l.chunk(seq)
	c := l.chunks[n]
	e := &c.e[c.at(seq)]
	e.state |= entryRemoved
	e.data = nil
	c.live--
	l.live--
	if c.live == 0 && n < len(l.chunks)-1 {
		l.chunks = slices.Delete(l.chunks, n, n+1)
	}
}

// from calls f in order for each live entry after seq, until f returns false.
func (l *entryList) from(seq Seq, f func(e *entry) bool) {
	n := l.chunk(seq + 1)
	for ; n < len(l.chunks); n++ {
		c := l.chunks[n]
		for i := c.at(seq + 1); i < len(c.e); i++ {
			if c.e[i].state&entryRemoved == 0 && !f(&c.e[i]) {
				return
			}
		}
	}
}
