package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// logBodies reads the bodies of one generation from the log. A flush writes one queue after the
// other, but an entry may have bodies of many queues. logBodies therefore reads each entry once and
// keeps it. The recent entries share their memory with the log's cache.
type logBodies struct {
	read   func(wal.Index) ([]byte, error)
	limit  int // see Options.maxHeldLog
	held   map[wal.Index][]byte
	copies map[logRange][]byte // bodies of the entries that exceed limit

	last      []byte // data of the most recently used entry
	lastIndex wal.Index
}

// A logRange locates a body or a part of one in the log.
type logRange struct {
	at   bodyID
	size uint32
}

// copyOverhead is the memory that a copied body needs in addition to its bytes.
const copyOverhead = 64

// hold reads the entries that contain the given bodies. It starts with the newest, so that the log's
// cache cannot evict an entry while older entries are read from disk. It keeps whole entries up to
// limit bytes, and then copies of the bodies up to the same amount.
func (l *logBodies) hold(bodies []logRange) error {
	slices.SortFunc(bodies, func(a, b logRange) int { return cmp.Compare(b.at.index, a.at.index) })
	l.held, l.copies = make(map[wal.Index][]byte), make(map[logRange][]byte)
	whole, copied := 0, 0
	for _, r := range bodies {
		isNext := r.at.index != l.lastIndex
		data, err := l.entry(r.at.index)
		if err != nil {
			return err
		}
		if isNext {
			if whole += len(data); whole <= l.limit {
				l.held[r.at.index] = data
			}
		}
		if whole <= l.limit {
			continue
		}
		if copied += int(r.size) + copyOverhead; copied > l.limit {
			break
		}
		if data, err = slice(data, r.at, r.size); err != nil {
			return err
		}
		l.copies[r] = slices.Clone(data)
	}
	return nil
}

// release drops all entries.
func (l *logBodies) release() { *l = logBodies{read: l.read, limit: l.limit} }

func (l *logBodies) entry(i wal.Index) ([]byte, error) {
	if i == l.lastIndex {
		return l.last, nil
	}
	data, ok := l.held[i]
	if !ok {
		var err error
		if data, err = l.read(i); err != nil {
			return nil, fmt.Errorf("read entry %d of the log: %w", i, err)
		}
	}
	l.last, l.lastIndex = data, i
	return data, nil
}

// bytes returns a body or a part of one: data if it is not nil, and otherwise the bytes in the log.
func (l *logBodies) bytes(data []byte, at bodyID, size uint32) ([]byte, error) {
	if data != nil {
		return data, nil
	}
	if data, ok := l.copies[logRange{at, size}]; ok {
		return data, nil
	}
	entry, err := l.entry(at.index)
	if err != nil {
		return nil, err
	}
	return slice(entry, at, size)
}
