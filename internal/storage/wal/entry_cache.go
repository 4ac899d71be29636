package wal

// entryOverhead is the size charged for an entry in addition to its data. It applies to the entry
// cache and to the size limit of a read.
const entryOverhead = 64

// entryCache is a ring buffer of the most recent entries, limited by total size. Followers that
// keep up are served entirely from it.
type entryCache struct {
	ring  []cachedEntry // length is a power of two, or zero
	head  int           // slot of the oldest entry
	n     int
	bytes int64
	limit int64
}

// A cachedEntry is an entry with the offset of its record in the segment.
type cachedEntry struct {
	Entry
	offset int64
}

func (r *entryCache) slot(k int) *cachedEntry { return &r.ring[(r.head+k)&(len(r.ring)-1)] }

// first returns the index of the oldest cached entry. ok is false if the cache is empty.
func (r *entryCache) first() (i Index, ok bool) {
	if r.n == 0 {
		return 0, false
	}
	return r.slot(0).Index, true
}

// at returns entry i, which must be in the cache.
func (r *entryCache) at(i Index) cachedEntry { return *r.slot(int(i - r.slot(0).Index)) }

func (r *entryCache) push(e cachedEntry) {
	if r.n == len(r.ring) {
		r.grow()
	}
	r.n++
	*r.slot(r.n - 1) = e
	r.bytes += entryOverhead + int64(len(e.Data))
	for r.bytes > r.limit && r.n > 1 {
		r.evict(0)
		r.head = (r.head + 1) & (len(r.ring) - 1)
	}
}

func (r *entryCache) grow() {
	bigger := make([]cachedEntry, max(64, 2*len(r.ring)))
	for k := range r.n {
		bigger[k] = *r.slot(k)
	}
	r.ring, r.head = bigger, 0
}

// evict clears slot k, which must hold the oldest or the newest entry.
func (r *entryCache) evict(k int) {
	e := r.slot(k)
	r.bytes -= entryOverhead + int64(len(e.Data))
	*e = cachedEntry{}
	r.n--
}

// cut drops entry i and all later entries.
func (r *entryCache) cut(i Index) {
	for r.n > 0 && r.slot(r.n-1).Index >= i {
		r.evict(r.n - 1)
	}
}

// dropBefore drops the entries below i.
func (r *entryCache) dropBefore(i Index) {
	for r.n > 0 && r.slot(0).Index < i {
		r.evict(0)
		r.head = (r.head + 1) & (len(r.ring) - 1)
	}
}
