package store

import (
	"bytes"
	"sync"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/storage/wal"
)

// logCacheEntries is large enough that messages which were written in one log entry and are read
// together need only one read of that entry.
const logCacheEntries = 64

// logCache holds the data of the log entries from which bodies were most recently read. The cache
// is never stale, because applied entries are immutable.
type logCache struct {
	mu      sync.Mutex
	entries []logCacheEntry // oldest first
	bytes   int
}

type logCacheEntry struct {
	index wal.Index
	data  []byte
}

func (h *logCache) get(i wal.Index) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	for k := range h.entries {
		if h.entries[k].index == i {
			return h.entries[k].data
		}
	}
	return nil
}

func (h *logCache) put(i wal.Index, data []byte, maxBytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	drop := 0
	h.bytes += len(data)
	for drop < len(h.entries) && (h.bytes > maxBytes || len(h.entries)-drop >= logCacheEntries) {
		h.bytes -= len(h.entries[drop].data)
		drop++
	}
	n := copy(h.entries, h.entries[drop:])
	clear(h.entries[n:])
	h.entries = append(h.entries[:n], logCacheEntry{i, data})
}

func (h *logCache) clear() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entries, h.bytes = nil, 0
}

// logBody reads a body from the log. It copies a body that is less than half of its log entry, so
// that one prefetched message does not keep a whole entry in memory.
func (s *Store) logBody(at bodyID, size uint32) ([]byte, error) {
	data := s.logCache.get(at.index)
	if data == nil {
		var err error
		if data, err = s.entry(at.index); err != nil {
			return nil, err
		}
		if int(size) < len(data)/2 {
			s.logCache.put(at.index, data, int(limits.LogReadMemory.Of(s.o.Memory)))
		}
	}
	body, err := slice(data, at, size)
	if err != nil || int(size) >= len(data)/2 {
		return body, err
	}
	return bytes.Clone(body), nil
}
