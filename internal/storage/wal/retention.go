package wal

// Tail returns the first index of the longest run of newest segments whose total size is at most
// bytes. The run always includes the newest segment.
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
