package history

// A Shortage names what has cut the history to less than half of its retention. It is empty if nothing has.
//
// Only Trim causes a shortage. A history that is short because it is new, or because of a snapshot or an erasure, has
// none. A node forgets the shortage when it restarts, which it does for a new limit.
type Shortage string

// The shortages.
const (
	ShortOfLimit Shortage = "limit"
	ShortOfDisk  Shortage = "disk"
)

// A cut is the newest part of the history that Trim has given up.
type cut struct {
	until int64 // the time of its last event
	cause Shortage
}

// noteCutLocked records one round of Trim. oldest is the file that it removes, or nil. diskFull says that the disk
// asks for the space, and not the limit.
func (h *History) noteCutLocked(oldest *file, diskFull bool) {
	c := cut{cause: ShortOfLimit}
	if diskFull {
		c.cause = ShortOfDisk
	}
	if h.mu.starved {
		c.until = h.now()
	} else if oldest != nil && len(oldest.blocks) > 0 {
		c.until = oldest.blocks[len(oldest.blocks)-1].until
	}
	if c.until != 0 && c.until >= h.mu.cut.until { // a replay may have held older files
		h.mu.cut = c
	}
}

func (h *History) shortageLocked() Shortage {
	if h.now()-h.mu.cut.until < h.o.Retention.Milliseconds()/2 {
		return h.mu.cut.cause
	}
	return ""
}
