package history

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	// blockSize is the size at which a block ends, not counting its places and actors.
	blockSize = 64 << 10
	// maxUnwritten limits the blocks that wait for the disk. Further ones are dropped, which leaves a gap.
	maxUnwritten = 8 << 20
)

// A recorder turns the store's events into blocks. It implements store.Recorder, and does no I/O except in Sync.
type recorder struct {
	h *History

	open     block
	serial   uint64    // counts the blocks
	entry    wal.Index // of the open block's last record
	opened   wal.Index // the first entry of the current file
	at       int64     // of the last event
	overhead int       // bytes of the open block's places and actors

	begun wal.Index // see History.begun
	since int64     // see agenda.Since; 0 once the history has begun
	waste [2]Range  // in earlier files, and in the current one
	keys  [4 * keySize]byte

	remark    remark // the open block's last
	places    map[placeKey]uint64
	lastPlace placeKey
	lastIndex uint64 // of lastPlace

	actors    map[uint64]*actor // by number
	unnamed   actor             // the last actor without a number
	listed    uint64            // the number of actors in the open block
	nextSweep int64
}

type remark struct {
	at     int64
	actor  uint64
	reason uint8
	hidden bool
	cause  string
}

type placeKey struct {
	id, home store.QueueID
	inBin    bool
}

// An actor is a client that the log has spelled out.
type actor struct {
	client  []byte
	spelled int64  // when
	serial  uint64 // of the last block that lists it
	index   uint64 // in that block
}

func newRecorder(h *History) *recorder {
	return &recorder{h: h, places: map[placeKey]uint64{}, actors: map[uint64]*actor{}}
}

// begin starts a block, which continues the time of the previous one.
func (r *recorder) begin(first wal.Index) {
	r.open = block{first: first, last: first - 1, from: r.at, until: r.at, noExits: true, records: make([]byte, 0, min(cap(r.open.records), blockSize+blockSize/8))}
	r.serial++
	r.entry, r.overhead, r.remark, r.lastPlace, r.listed = first, 0, remark{}, placeKey{}, 0
	clear(r.places)
}

// next queues the open block, and begins another.
func (r *recorder) next(first wal.Index) {
	done := r.open
	r.begin(first)
	r.h.publish(&done, &r.open)
}

// openFile ends the current file, and begins one with the given entry.
func (r *recorder) openFile(first wal.Index) {
	r.next(first)
	r.opened, r.open.opens = first, true
	r.sweepActors()
	for _, number := range slices.Sorted(maps.Keys(r.actors)) {
		r.list(number, r.actors[number])
	}
	r.next(first)
}

// resume continues with the time and the actors in the first block of a file.
func (r *recorder) resume(b *block, records []byte) {
	s := newScanner(b, records)
	s.next()
	r.at = b.from
	r.h.noted.Store(r.at)
	for _, a := range s.actors {
		r.actors[a.number] = &actor{client: a.client, spelled: r.at}
	}
}

func (r *recorder) Record(e *store.Event) {
	if e.Entry != r.begun {
		r.begun = e.Entry
		r.h.begun.Store(uint64(e.Entry))
		if r.since != 0 && e.Remark.At >= min(r.since, r.h.now()) {
			r.since = 0
		}
	}
	if r.since != 0 {
		return
	}
	if e.Remark.Erases {
		e = r.erased(*e)
	}
	r.add(e, appendKeys(r.keys[:0], e))
}

// erased returns what the history keeps of an event whose note erases.
func (r *recorder) erased(e store.Event) *store.Event {
	switch e.Kind {
	case store.Left:
		r.Erase(e.Entry, &store.Erasure{Copies: []store.Copy{{Home: e.Place.Home, Seq: e.Pos.Seq}}})
	case store.Cancelled:
		r.Erase(e.Entry, &store.Erasure{Copies: []store.Copy{{Seq: jobID(e.Job).seq}}})
	case store.Emptied:
	default:
		return &e
	}
	if len(e.Remark.Cause) > 0 {
		r.Waste(e.Entry)
	}
	e.Remark, e.Header = store.Remark{At: e.Remark.At, Reason: markErased}, store.Span{}
	return &e
}

func (r *recorder) Erase(entry wal.Index, e *store.Erasure) { r.h.erase(entry, e) }

func (r *recorder) Waste(entry wal.Index) {
	if entry < r.opened {
		r.waste[0].include(entry)
	} else {
		r.waste[1].include(entry)
	}
}

// add appends the record of an event to the open block.
func (r *recorder) add(e *store.Event, keys []byte) {
	if e.Entry != r.entry {
		r.open.records = binary.AppendUvarint(append(r.open.records, kindEntry), uint64(e.Entry-r.entry))
		r.entry = e.Entry
	}
	r.addRemark(&e.Remark)
	switch e.Kind {
	case store.Scheduled, store.Cancelled:
		r.open.records = appendHeader(binary.AppendUvarint(append(r.open.records, byte(e.Kind)), uint64(e.Job)), e, keys)
	case store.Uploaded:
		r.open.records = appendSpan(appendSpan(append(r.open.records, byte(e.Kind)), &e.Whole, e.Entry), &e.Body, e.Entry)
	default:
		place := r.placeIndex(&e.Place)
		r.open.noExits = r.open.noExits && e.Kind != store.Left
		r.open.records = appendQueueEvent(binary.AppendUvarint(append(r.open.records, byte(e.Kind)), place), e, keys)
	}
}

func appendQueueEvent(b []byte, e *store.Event, keys []byte) []byte {
	if e.Kind != store.Emptied {
		b = binary.AppendUvarint(append(b, byte(e.Pos.Lane)), uint64(e.Pos.Seq))
	}
	switch e.Kind {
	case store.Enqueued:
		return appendSpan(appendHeader(b, e, keys), &e.Body, e.Entry)
	case store.Left:
		return appendHeader(binary.AppendUvarint(b, uint64(e.Entry-e.Arrived)), e, keys)
	}
	return b
}

// addRemark adds a record if the remark differs from the last one. An event without a time has that of the previous event.
func (r *recorder) addRemark(m *store.Remark) {
	if m.At != 0 && m.At != r.at {
		r.at = m.At
		r.h.noted.Store(r.at)
	}
	now := remark{r.at, r.actorIndex(m), m.Reason, m.Hidden, r.remark.cause}
	if now.cause != string(m.Cause) {
		now.cause = string(m.Cause)
	}
	if now == r.remark {
		return
	}
	b := binary.AppendUvarint(binary.AppendVarint(append(r.open.records, kindRemark), now.at-r.remark.at), now.actor)
	r.open.records = appendText(appendFlag(append(b, now.reason), now.hidden), now.cause)
	r.open.from, r.open.until, r.remark = min(r.open.from, now.at), max(r.open.until, now.at), now
}

func (r *recorder) Meet(m *store.Remark) {
	a := r.actors[m.Actor]
	if m.Actor == 0 {
		a = &r.unnamed
	} else if a == nil {
		a = new(actor)
		r.actors[m.Actor] = a
	}
	if a.spelled = m.At; !bytes.Equal(a.client, m.Client) {
		a.client, a.serial = bytes.Clone(m.Client), 0
	}
}

// actorIndex returns the number by which the open block lists the actor of m, or 0 if there is no known actor.
func (r *recorder) actorIndex(m *store.Remark) uint64 {
	a := r.actors[m.Actor]
	if m.Actor == 0 && len(m.Client) > 0 {
		a = &r.unnamed
	}
	if a == nil {
		return 0
	}
	if a.serial != r.serial {
		r.list(m.Actor, a)
	}
	return a.index
}

func (r *recorder) list(number uint64, a *actor) {
	r.listed++
	a.serial, a.index = r.serial, r.listed
	r.open.records = appendText(binary.AppendUvarint(append(r.open.records, kindActor), number), a.client)
	r.overhead += len(a.client)
}

// sweepActors forgets the actors that no note refers to any more. The margin is for notes that overtake each other.
func (r *recorder) sweepActors() {
	const lifetime = 3 * store.ActorRenewal
	maps.DeleteFunc(r.actors, func(_ uint64, a *actor) bool { return r.at-a.spelled > lifetime })
	r.nextSweep = r.at + store.ActorRenewal
}

func (r *recorder) placeIndex(p *store.Holder) uint64 {
	key := placeKey{p.ID, p.Home, p.InBin}
	if key == r.lastPlace {
		return r.lastIndex
	}
	i, listed := r.places[key]
	if !listed {
		before := len(r.open.records)
		i, r.open.records = uint64(len(r.places)), appendPlace(r.open.records, p)
		r.places[key], r.overhead = i, r.overhead+len(r.open.records)-before
	}
	r.lastPlace, r.lastIndex = key, i
	return i
}

func (r *recorder) Settle(index wal.Index) {
	if r.since != 0 { // no block covers the entry
		r.begin(index + 1)
		r.opened = index + 1
		r.h.horizon.Store(uint64(index + 1))
	}
	r.open.last = max(r.open.last, index)
	if size := len(r.open.records); size-r.overhead < blockSize && size < 4*blockSize {
		r.h.publish(nil, &r.open)
		return
	}
	if r.at >= r.nextSweep {
		r.sweepActors()
	}
	r.next(r.open.last + 1)
}

// Skip forgets the actors, whose numbers may belong to another term now.
func (r *recorder) Skip(index, lastErasure wal.Index) {
	r.h.skipErasures(index, lastErasure)
	r.Waste(r.open.last) // the replaced log may have had further entries
	r.at = r.h.now()
	clear(r.actors)
	r.h.horizon.Store(uint64(index + 1))
	r.openFile(index + 1)
}

func (r *recorder) Seal() {
	r.h.addWaste(r.waste[0], r.waste[1])
	r.waste = [2]Range{}
	if r.open.last >= r.opened {
		r.openFile(r.open.last + 1)
	}
}

func (r *recorder) Sync() { r.h.sync() }

func (r *recorder) Horizon() wal.Index { return wal.Index(r.h.horizon.Load()) }
