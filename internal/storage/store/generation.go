package store

import "time"

// A generation holds, in memory, the net effect of a run of consecutive log entries. Apply modifies
// the active generation. A closing generation is immutable and is being written to the index.
type generation struct {
	number         uint64
	deltas         []*delta
	shared         map[bodyID]*sharedBody
	windows        []*window // producer windows that changed
	evicted        map[string]struct{}
	stages         map[opaqueID]*stageDelta
	uploads        map[opaqueID]uploadState  // current state; 0 parts means that the upload has ended
	branchOutcomes map[uint64]*branchOutcome // by serial number; nil means forgotten
	jobs           jobChanges
	firstID        uint64 // number of the oldest remembered message ID when the generation began
	nextID         uint64 // message IDs from this number on are new

	memory    int64 // bytes of memory in use
	bodies    int64 // the part of memory that bodies use
	unwritten int64 // bytes of the new bodies that are still needed, whether in memory or only in the log
	log       int64 // bytes of the log entries applied
	entries   int64 // messages added or removed
	freed     int64 // bytes of removed older messages, which occupy the index until this generation is written
	overcount int64 // bytes of new shared bodies, counted once for each reference after the first

	halfFull time.Time // when unwritten first reached half of Options.RetainMin; see burstTime
}

// account adds an entry to the generation's sizes if sign is 1, and subtracts it if sign is -1.
func (g *generation) account(e *entry, sign int64) {
	g.memory += sign * e.memory()
	if e.state&entryMemory != 0 {
		g.bodies += sign * int64(e.size)
	}
	if e.state&entryShared == 0 {
		g.unwritten += sign * int64(e.size)
	}
}

func newGeneration(number uint64, ids *sentIDs) *generation {
	return &generation{
		number:         number,
		firstID:        ids.first,
		nextID:         ids.next,
		shared:         make(map[bodyID]*sharedBody),
		evicted:        make(map[string]struct{}),
		stages:         make(map[opaqueID]*stageDelta),
		uploads:        make(map[opaqueID]uploadState),
		branchOutcomes: make(map[uint64]*branchOutcome),
	}
}

// A delta holds a generation's changes to one queue.
type delta struct {
	queue   *queue
	first   Seq // first sequence number assigned in this generation
	lanes   []laneDelta
	counts  map[Pos]uint32 // changed counts of messages from earlier generations
	created bool
	deleted bool
	purged  bool // all messages from earlier generations were purged
}

const deltaMemory = 256

// laneDelta is the part of a delta in one lane.
type laneDelta struct {
	lane    Lane
	added   entryList
	removed removedSet // removed messages from earlier generations
}

// lane returns the part of d for lane l, or nil.
func (d *delta) lane(l Lane) *laneDelta {
	for i := range d.lanes {
		if d.lanes[i].lane == l {
			return &d.lanes[i]
		}
	}
	return nil
}

// laneFor returns the part of d for lane l, creating it if necessary.
func (d *delta) laneFor(l Lane) *laneDelta {
	if p := d.lane(l); p != nil {
		return p
	}
	i := 0
	for i < len(d.lanes) && d.lanes[i].lane < l {
		i++
	}
	d.lanes = append(d.lanes, laneDelta{})
	copy(d.lanes[i+1:], d.lanes[i:])
	d.lanes[i] = laneDelta{lane: l}
	return &d.lanes[i]
}

// removed reports whether d removed the message at p, which is from an earlier generation.
func (d *delta) removed(p Pos) bool {
	if d.purged || d.deleted {
		return true
	}
	l := d.lane(p.Lane)
	return l != nil && l.removed.has(p.Seq)
}

// find returns the live message at p if it was added in this generation, or nil.
func (d *delta) find(p Pos) *entry {
	if l := d.lane(p.Lane); l != nil {
		return l.added.find(p.Seq)
	}
	return nil
}

// A sharedBody holds a generation's changes to a shared body. A shared body has its own keys in the
// index, independent of any queue. A body is shared if several queues refer to it, or if it was
// uploaded or staged.
type sharedBody struct {
	isNew  bool             // the first chunk was added in this generation
	chunks map[uint32]chunk // chunks added in this generation
	refs   []refChange      // in log order
	live   int              // references added minus references removed
	size   uint32           // body size, known once a message refers to the body
}

// A chunk is the part of a shared body that one log entry carried. data is nil if the bytes are not
// kept in memory.
type chunk struct {
	at   bodyID
	size uint32
	data []byte
}

// A ref is one reference to a shared body.
type ref struct {
	kind refKind
	lane Lane
	a, b uint64 // queue and seq; term and counter of an upload or transaction; or a job and 0
	n    uint32 // number of the operation in the transaction
}

type refKind uint8

const (
	refQueue  refKind = 'q'
	refUpload refKind = 'u'
	refStage  refKind = 't'
	refJob    refKind = 'j'
)

type refChange struct {
	ref ref
	add bool
}

const refMemory = 40

// body returns g's record of a shared body, creating it if necessary.
func (g *generation) body(id bodyID) *sharedBody {
	b := g.shared[id]
	if b == nil {
		b = &sharedBody{}
		g.shared[id] = b
		g.memory += deltaMemory
	}
	return b
}

// refer adds a reference to a shared body of size bytes.
func (g *generation) refer(id bodyID, r ref, size uint32) {
	b := g.body(id)
	b.refs = append(b.refs, refChange{r, true})
	b.size = max(b.size, size)
	if b.live++; b.isNew && b.live > 1 {
		g.overcount += int64(b.size)
	}
	g.memory += refMemory
}

// release removes a reference. A body that is new in this generation is discarded as soon as it has
// no references.
func (g *generation) release(id bodyID, r ref, size uint32) {
	b := g.body(id)
	b.size = max(b.size, size)
	b.live--
	if b.isNew && b.live == 0 {
		g.forget(id, b)
		return
	}
	if b.isNew {
		g.overcount -= int64(b.size)
	}
	b.refs = append(b.refs, refChange{r, false})
	g.memory += refMemory
}

func (g *generation) forget(id bodyID, b *sharedBody) {
	for _, c := range b.chunks {
		g.memory -= chunkMemory + int64(len(c.data))
		g.bodies -= int64(len(c.data))
		g.unwritten -= int64(c.size)
	}
	g.memory -= deltaMemory + refMemory*int64(len(b.refs))
	delete(g.shared, id)
}

const chunkMemory = 96

// addChunk adds chunk n to a shared body. It copies data into memory if the generation's bodies
// stay within limit bytes.
func (g *generation) addChunk(id bodyID, n uint32, at bodyID, data []byte, limit int64) {
	c := chunk{at: at, size: uint32(len(data))}
	if g.bodies+int64(len(data)) <= limit {
		c.data = append([]byte(nil), data...)
		g.bodies += int64(len(data))
		g.memory += int64(len(data))
	}
	g.memory += chunkMemory
	g.unwritten += int64(c.size)
	b := g.body(id)
	if b.chunks == nil {
		b.chunks = make(map[uint32]chunk)
	}
	b.chunks[n] = c
	if n == 0 {
		b.isNew = true
	}
}
