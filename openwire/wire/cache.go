package wire

// Identifiers and destinations come again in every command. With the cache, the
// writer sends such a structure once, with the slot where the reader keeps it,
// and from then on only the slot. Each direction has a cache of its own.

// notKept is the slot of a structure that the reader does not keep.
const noSlot = 0xffff

// mostSlots is the size of ActiveMQ's cache if none was agreed.
const maxSlots = 0x3fff

// cached goes over a field that holds a structure or nil, through the cache if
// there is one.
func cached[D field](c *coder, p *D) {
	switch {
	case !c.Cache:
		nested(c, p)
	case c.writing:
		var none D
		if *p == none {
			c.writeCached(nil)
		} else {
			c.writeCached(*p)
		}
	case c.flag(false):
		slot := c.short(0)
		d := c.object(nil)
		assign(c, p, d)
		c.cacheStore(slot, d)
	default:
		slot := int(c.short(0))
		if slot >= len(c.readCache) {
			c.fail(malformed("slot %d of the cache was never filled", slot))
			return
		}
		assign(c, p, c.readCache[slot])
	}
}

// keep stores what the peer told us to keep, which may be nil.
func (c *coder) cacheStore(slot uint16, d Data) {
	if slot == noSlot || c.err != nil {
		return
	}
	if int(slot) >= c.slots() {
		c.fail(malformed("slot %d of a cache with %d", slot, c.slots()))
		return
	}
	if grow := int(slot) + 1 - len(c.readCache); grow > 0 {
		if c.charge(grow / 16); c.err != nil { // a peer fills one after the other
			return
		}
		c.readCache = append(c.readCache, make([]Data, grow)...)
	}
	c.readCache[slot] = d
}

// slots returns the agreed size of the cache.
func (c *coder) slots() int {
	if c.CacheSize <= 0 || c.CacheSize > maxSlots {
		return maxSlots
	}
	return int(c.CacheSize)
}

// remember writes d, or only its slot if the peer has it.
func (c *coder) writeCached(d Data) {
	slot, known := c.writeCache.find(d, c.slots())
	c.flag(!known)
	c.short(slot)
	if known {
		return
	}
	c.object(d)
	c.writeCache.put(slot, d) // in the reader's order: after what d itself consists of
}

// A repeated structure is one that the cache takes. It is not changed once it
// was written.
type cacheable interface {
	Data
	hash() uint32
	equal(Data) bool
}

// given is what the peer keeps for this side, in a table much smaller than the
// peer allows: a connection sends few structures again and again. A structure
// has one of neighbours slots, which begin at its hash.
type writeCache struct {
	slots     []cacheable
	evictions uint32
}

const (
	writeCacheSlots = 64 // a power of two
	probeSlots      = 4
)

// find returns the slot of d and whether the peer has d there.
func (g *writeCache) find(d Data, size int) (slot uint16, known bool) {
	r, ok := d.(cacheable)
	if !ok || size < writeCacheSlots {
		return noSlot, false
	}
	if g.slots == nil {
		g.slots = make([]cacheable, writeCacheSlots)
	}
	first, free := r.hash(), noSlot
	for i := range uint32(probeSlots) {
		at := (first + i) % writeCacheSlots
		switch old := g.slots[at]; {
		case old == nil:
			free = int(at)
		case old == r || old.equal(d):
			return uint16(at), true
		}
	}
	if free == noSlot {
		g.evictions++
		free = int((first + g.evictions%probeSlots) % writeCacheSlots)
	}
	return uint16(free), false
}

func (g *writeCache) put(slot uint16, d Data) {
	if slot != noSlot {
		g.slots[slot] = d.(cacheable)
	}
}

// same reports whether d holds the same values as *a.
func same[T comparable](a *T, d Data) bool {
	b, ok := any(d).(*T)
	return ok && *a == *b
}

// hash mixes the end of a text, where identifiers differ, with two numbers.
func hash(s string, a, b int64) uint32 {
	h := uint64(len(s))
	if s = s[max(0, len(s)-8):]; len(s) == 8 {
		h ^= uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 |
			uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
	} else {
		for _, c := range []byte(s) {
			h = h<<8 ^ uint64(c)
		}
	}
	const odd = 0x9e3779b97f4a7c15
	h = ((h*odd^uint64(a))*odd ^ uint64(b)) * odd
	return uint32(h >> 32)
}
