package store

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/wal"
)

// maxHeldLog limits the bytes of log entries that a flush keeps in memory.
const maxHeldLog = 32 << 20

// logBodies reads the bodies of one generation from the log. A flush writes one queue after the
// other, but an entry may have bodies of many queues. logBodies therefore reads each entry once and
// keeps it. The recent entries share their memory with the log's cache.
type logBodies struct {
	read func(wal.Index) ([]byte, error)
	held map[wal.Index][]byte

	last      []byte // data of the most recently used entry
	lastIndex wal.Index
}

// hold reads the given entries, up to maxHeldLog bytes. It starts with the newest, so that the
// log's cache cannot evict an entry while older entries are read from disk.
func (l *logBodies) hold(indexes []wal.Index) error {
	slices.Sort(indexes)
	l.held = make(map[wal.Index][]byte)
	size := 0
	for _, i := range slices.Backward(slices.Compact(indexes)) {
		data, err := l.entry(i)
		if err != nil {
			return err
		}
		if size += len(data); size > maxHeldLog {
			break
		}
		l.held[i] = data
	}
	return nil
}

// release drops all entries.
func (l *logBodies) release() { *l = logBodies{read: l.read} }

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
	entry, err := l.entry(at.index)
	if err != nil {
		return nil, err
	}
	return slice(entry, at, size)
}
