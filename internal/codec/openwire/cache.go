package openwire

import "fmt"

// The same IDs and destinations recur in most commands. With the marshalling cache, the writer
// sends such a structure once, together with the slot in which the reader must store it. After that
// it sends only the slot number. Each direction has its own cache.

// noSlot is the slot number of a structure that the reader must not cache.
const noSlot = 0xffff

// maxSlots is the size of ActiveMQ's cache if no size was negotiated.
const maxSlots = 0x3fff

// cached encodes or decodes a field that holds a structure or nil, using the cache if it is
// enabled.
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
			c.fail(malformed("cache slot %d was never filled", slot))
			return
		}
		if c.readCache[slot] == notKept {
			c.fail(fmt.Errorf("%w: cache slot %d names a value that was too large to keep", ErrTooBig, slot))
			return
		}
		c.reused += textBytes(c.readCache[slot])
		assign(c, p, c.readCache[slot])
	}
}

// cacheStore stores d, which may be nil, in the slot that the peer chose.
func (c *coder) cacheStore(slot uint16, d Data) {
	if slot == noSlot || c.err != nil {
		return
	}
	if int(slot) >= c.slots() {
		c.fail(malformed("cache slot %d is out of range: the cache has %d slots", slot, c.slots()))
		return
	}
	if grow := int(slot) + 1 - len(c.readCache); grow > 0 {
		if c.charge(grow / 16); c.err != nil { // charge for skipped slots, because a normal peer fills the slots in sequence
			return
		}
		c.readCache = append(c.readCache, make([]Data, grow)...)
	}
	c.cacheText -= textBytes(c.readCache[slot])
	if _, ok := d.(cacheable); !ok && d != nil || textBytes(d) > min(maxLooseString, maxCacheText-c.cacheText) {
		d = notKept
	}
	c.readCache[slot], c.cacheText = d, c.cacheText+textBytes(d)
}

// notKept fills the slot of a value that is no ID or destination, or that exceeds one string field or maxCacheText.
var notKept Data = new(FlushCommand)

// maxCacheText limits the textBytes of all slots.
const maxCacheText = 4 << 20

// textBytes returns the length of the text in a cacheable structure.
func textBytes(d Data) int {
	switch d := d.(type) {
	case *Destination:
		return len(d.Name)
	case *ProducerID:
		return len(d.ConnectionID)
	case *ConsumerID:
		return len(d.ConnectionID)
	case *SessionID:
		return len(d.ConnectionID)
	case *ConnectionID:
		return len(d.Value)
	case *BrokerID:
		return len(d.Value)
	case *LocalTransactionID:
		return len(d.ConnectionID.Value)
	case *XATransactionID:
		return len(d.GlobalTransactionID) + len(d.BranchQualifier)
	}
	return 0
}

// slots returns the negotiated cache size.
func (c *coder) slots() int {
	if c.CacheSize <= 0 || c.CacheSize > maxSlots {
		return maxSlots
	}
	return int(c.CacheSize)
}

// writeCached writes d, or only its slot number if the peer has cached it.
func (c *coder) writeCached(d Data) {
	slot, known := c.writeCache.find(d, c.slots())
	c.flag(!known)
	c.short(slot)
	if known {
		return
	}
	c.object(d)
	c.writeCache.put(slot, d) // same order as the reader: after the structures nested in d
}

// A cacheable is a structure that can be cached. It must not be modified after it has been written.
type cacheable interface {
	Data
	hash() uint32
	equal(Data) bool
}

// A writeCache tracks the structures that the peer has cached for this side. It uses far fewer
// slots than the peer allows, because a connection repeats only a few structures. A structure
// occupies one of probeSlots consecutive slots, starting at the slot that its hash selects.
type writeCache struct {
	slots     []cacheable
	evictions uint32
}

const (
	writeCacheSlots = 64 // a power of two
	probeSlots      = 4
)

// find returns the slot for d, and reports whether the peer already has d in that slot.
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

// hash combines two numbers with the last bytes of s, which is where IDs differ.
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
