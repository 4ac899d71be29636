package history

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A fate says what becomes of the bytes of a copy or a job.
type fate int

const (
	kept      fate = iota // it is pending, or has left within the retention
	expired               // it goes, unless it is an earlier station of a message that is kept
	discarded             // it is hidden, or its exit is unknown; it goes with its earlier stations
	erased                // the same, and readers skip its exit
	fateCount
)

// A copySet has a bit for each copy; see wordOf.
type copySet map[store.Copy]uint64

func (s copySet) add(id copyID) {
	key, bit := wordOf(id)
	s[key] |= bit
}

func (s copySet) has(id copyID) bool {
	key, bit := wordOf(id)
	return s[key]&bit != 0
}

// An idSet has messages by record.idKey. A collision only costs the trace of a station that no consumer has ended.
type idSet map[uint32]struct{}

// maxIDs limits the memory of an idSet.
const maxIDs = 1 << 20

func (s idSet) add(e *record) {
	if key := e.idKey(); key != 0 && !s.isFull() {
		s[key] = struct{}{}
	}
}

func (s idSet) has(e *record) bool {
	_, found := s[e.idKey()]
	return found
}

func (s idSet) isFull() bool { return len(s) == maxIDs }

// fates decides which copies and jobs stay. It must see the events from the newest on, and the exits of a block before
// its arrivals.
//
// A message has several stations if it was moved, dead-lettered, scheduled or put into the bin. The records do not link
// them, but they have the same id, and only the last one can end with an acknowledgement.
type fates struct {
	r          *reader
	cutoff     int64 // what has left earlier has expired
	incomplete bool  // the history lacks later entries
	missed     bool  // those entries may have erased a job or a bin entry

	exits      [fateCount]copySet
	unconsumed copySet                   // the copies whose exit is no acknowledgement
	emptied    map[store.QueueID]*record // for each home, the earliest of the later purges and deletions
	continued  idSet                     // the messages with a later station that stays
	ended      idSet                     // the messages with a later station that is discarded or erased
	gone       copySet                   // the result

	homes   map[store.QueueID]store.QueueID // see store.Homes
	pending map[laneWord]uint64
	late    copySet   // the exits that follow the reader's blocks; the number 0 stands for a whole home
	seen    wal.Index // the last entry that late includes
}

type laneWord struct {
	word store.Copy
	lane store.Lane
}

func newFates(r *reader, cutoff int64) fates {
	f := fates{
		r: r, cutoff: cutoff, unconsumed: copySet{}, emptied: map[store.QueueID]*record{}, continued: idSet{}, ended: idSet{}, gone: copySet{},
		homes: r.h.store.Homes(), pending: map[laneWord]uint64{}, late: copySet{}, seen: r.blocks[len(r.blocks)-1].last,
	}
	for i := range f.exits {
		f.exits[i] = copySet{}
	}
	return f
}

func (f *fates) ofExit(e *record) fate {
	switch {
	case e.isErased():
		return erased
	case e.hidden, e.kind == store.Emptied && e.place.Subscription.IsInternal(): // such as the messages of a handover
		return discarded
	case e.at < f.cutoff:
		return expired
	}
	return kept
}

func (f *fates) noteExit(e *record) {
	if f.exits[f.ofExit(e)].add(e.copyID()); e.reason != store.ReasonConsumed {
		f.unconsumed.add(e.copyID())
	}
}

// noteEmptied keeps the erasure of a bin entry, which follows the purge that has filled it.
func (f *fates) noteEmptied(e *record) {
	mark := e.mark
	if later := f.emptied[e.place.Home]; later != nil {
		mark = max(mark, later.mark)
	}
	f.emptied[e.place.Home] = &record{kind: e.kind, entry: e.entry, at: e.at, place: e.place, hidden: e.hidden, mark: mark}
}

// stays decides on an arrival, or on an event of a job.
func (f *fates) stays(ctx context.Context, e *record) (bool, error) {
	if id := e.copyID(); e.isMarked() {
		if f.exits[kept].has(id) && f.unconsumed.has(id) { // a crash has interrupted the pruning of this earlier station
			f.exits[erased].add(id)
		}
		return false, nil
	}
	var result fate
	var err error
	if e.isArrival() {
		result, err = f.ofArrival(ctx, e)
	} else {
		result, err = f.ofJob(e)
	}
	switch {
	case !e.mayContinue():
	case result == kept:
		f.continued.add(e)
	case result != expired:
		f.ended.add(e)
	}
	if result != kept {
		f.gone.add(e.copyID())
	}
	if result == erased {
		f.exits[erased].add(e.copyID())
	}
	return result == kept, err
}

func (f *fates) ofArrival(ctx context.Context, e *record) (fate, error) {
	id := e.copyID()
	if e.isErased() {
		return erased, nil
	}
	for result, exits := range f.exits {
		if !exits.has(id) {
			continue
		}
		if f.unconsumed.has(id) {
			return f.ofStation(e, fate(result)), nil
		}
		return fate(result), nil
	}
	result := kept // with all later entries at hand, a copy without an exit is pending
	if emptied := f.emptied[id.home]; emptied != nil {
		exit := *emptied
		exit.arrived = e.entry
		exit.mark = max(exit.mark, f.r.h.unapplied().markOf(&exit))
		result = f.ofStation(e, f.ofExit(&exit))
	} else if f.incomplete {
		result = discarded
	}
	if f.mayHaveMissedErasure() {
		result = max(result, discarded)
	}
	if result == kept {
		return kept, nil
	}
	if pending, err := f.mayBePending(ctx, e); pending || err != nil {
		return kept, err
	}
	return result, nil
}

// ofStation returns the fate of a station that a later one may continue.
func (f *fates) ofStation(e *record, own fate) fate {
	switch {
	case f.hasEnded(e):
		return erased
	case own == expired && f.continued.has(e):
		return kept
	}
	return own
}

func (f *fates) mayHaveMissedErasure() bool { return f.incomplete && f.missed }

func (f *fates) hasEnded(e *record) bool { return f.ended.has(e) || f.ended.isFull() }

// ofJob decides by the last event of a job. No event says that a job has fired for the last time.
func (f *fates) ofJob(e *record) (fate, error) {
	id, result := e.copyID(), f.ofExit(e)
	switch {
	case f.gone.has(id) && !f.exits[erased].has(id):
		return expired, nil
	case f.gone.has(id), result == erased:
		return erased, nil
	case f.exits[kept].has(id):
		return kept, nil
	}
	// The messages of a repeated job have ids of their own, so any ended message may be from this job.
	if unlinked := e.kind == store.Scheduled && !f.continued.has(e); unlinked && (len(f.ended) > 0 || f.mayHaveMissedErasure()) {
		result = discarded
	}
	if result = f.ofStation(e, result); result != kept {
		if _, err := f.r.h.store.Job(e.job); !errors.Is(err, store.ErrNoJob) {
			f.exits[kept].add(id)
			return kept, err
		}
		return result, nil
	}
	f.exits[kept].add(id)
	return kept, nil
}

// mayBePending reports whether a copy was in the store when the reader took its blocks.
func (f *fates) mayBePending(ctx context.Context, e *record) (bool, error) {
	word, bit := wordOf(e.copyID())
	key := laneWord{word, e.pos.Lane}
	bits, known := f.pending[key]
	if !known {
		var err error
		if bits, err = f.loadWord(key); err == nil && bits != ^uint64(0) {
			err = f.catchUp(ctx)
		}
		if err != nil {
			return false, err
		}
		f.pending[key] = bits
	}
	return bits&bit != 0 || f.late.has(e.copyID()) || f.late.has(copyID{home: word.Home}), nil
}

// loadWord returns the bits of the pending copies of one word.
func (f *fates) loadWord(key laneWord) (bits uint64, err error) {
	queue, exists := f.homes[key.word.Home]
	for after := (store.Pos{Lane: key.lane, Seq: max(key.word.Seq*64, 1) - 1}); exists; {
		list, err := f.r.h.store.Load(queue, after, 65, maxCached)
		if err != nil || len(list) == 0 {
			return bits, err
		}
		for i := range list {
			word, bit := wordOf(copyID{key.word.Home, list[i].Seq})
			if after = list[i].Pos; (laneWord{word, after.Lane}) != key {
				return bits, nil
			}
			bits |= bit
		}
	}
	return 0, nil
}

// catchUp notes the copies that have left since the reader took its blocks.
func (f *fates) catchUp(ctx context.Context) error {
	h := f.r.h
	if err := h.awaitRecorder(ctx); err != nil || h.settled() == f.seen {
		return err
	}
	r := h.newReader()
	defer r.close()
	for _, b := range r.blocks[r.blockAt(f.seen+1):] {
		s, err := r.scan(b)
		if err != nil {
			return err
		}
		for f.seen = b.last; s.next(); {
			if s.kind == store.Left {
				f.late.add(s.copyID())
			} else if s.kind == store.Emptied {
				f.late.add(copyID{home: s.place.Home})
			}
		}
	}
	return nil
}

// awaitRecorder waits until readers see the events of all changes that the store has shown so far.
func (h *History) awaitRecorder(ctx context.Context) error {
	begun := wal.Index(h.begun.Load())
	return await(ctx, func() bool { return h.settled() >= begun })
}

// await polls, so that applying the log need not signal anybody.
func await(ctx context.Context, done func() bool) error {
	for pause := time.Millisecond; !done(); pause = min(2*pause, time.Second) {
		if err := timing.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}
