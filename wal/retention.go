package wal

// Tail returns the lowest index from which on the log takes at most so many bytes,
// in whole segments; the youngest one counts always.
func (l *Log) Tail(bytes int64) Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := len(l.mu.segments) - 1
	bytes -= l.mu.segments[n].size
	for n > 0 && bytes >= l.mu.segments[n-1].size {
		n--
		bytes -= l.mu.segments[n].size
	}
	return l.mu.segments[n].first
}
