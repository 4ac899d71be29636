package history

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// An agenda says what the history must hide and remove. Unlike a block, it is never dropped, and it is saved before the
// store makes a generation durable.
type agenda struct {
	Erasures *erasures
	Last     wal.Index // the last erasure that this history knows
	Due      wal.Index // the files must be pruned as soon as the log has dropped this entry; 0 if nothing is urgent
	Floor    wal.Index // the index files that begin up to this entry may lack an erasure, and are given up
	Missed   wal.Index // the last erasure that a snapshot has skipped, until the files are pruned; else 0
	Waste    []Range   // entries with bytes that no record locates
	Pruned   int64     // the time of the last regular pruning
	Since    int64     // if not 0, the history was off until then, and must not record earlier events of the log
}

const agendaName = "AGENDA"

// TurnOff removes the history in dir. If it is opened again, it begins at that time, although the log has older entries.
func TurnOff(fsys vfs.FS, dir string) error {
	data, err := (&agenda{Erasures: newErasures(), Since: math.MaxInt64}).encode()
	if err = errors.Join(err, fsys.RemoveAll(dir)); err != nil {
		return err
	}
	return writeAgenda(fsys, dir, data)
}

// encode returns the agenda's file, which is a gob and its CRC-32C.
func (a *agenda) encode() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(a)
	return withChecksum(b.Bytes()), err
}

func withChecksum(b []byte) []byte { return binary.LittleEndian.AppendUint32(b, checksum(b)) }

func decodeAgenda(data []byte) (agenda, error) {
	a, end := agenda{Erasures: newErasures()}, len(data)-4
	if end < 0 || binary.LittleEndian.Uint32(data[end:]) != checksum(data[:end]) {
		return a, fmt.Errorf("%w: %s", errDamaged, agendaName)
	}
	if err := gob.NewDecoder(bytes.NewReader(data[:end])).Decode(&a); err != nil {
		return agenda{Erasures: newErasures()}, fmt.Errorf("decode %s: %w", agendaName, err)
	}
	return a, nil
}

func writeAgenda(fsys vfs.FS, dir string, data []byte) error {
	if err := disk.MakeDir(fsys, dir, 0o750); err != nil {
		return err
	}
	return disk.ReplaceFile(fsys, dir, agendaName, data, category)
}

func (h *History) readAgenda() (agenda, error) {
	f, err := h.o.FS.Open(h.path(agendaName))
	if err != nil {
		return agenda{Erasures: newErasures()}, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		return agenda{Erasures: newErasures()}, err
	}
	return decodeAgenda(data)
}

// openAgenda reads the agenda, after findFiles, and returns its Since. Without an agenda, any segment may have waste.
func (h *History) openAgenda(applied wal.Index) (since int64) {
	a, err := h.readAgenda()
	if applied == 0 { // the log may be that of another cluster, and repeats all erasures otherwise
		a = agenda{Erasures: newErasures(), Since: a.Since}
	} else if err != nil {
		a.Waste = []Range{{firstEntry, applied}}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		h.warn(err)
	}
	if a.Pruned == 0 {
		a.Pruned = h.now()
	}
	turnedOn := a.Since > h.now()
	if a.Since = min(a.Since, h.now()); len(h.mu.files) > 0 { // the store's state includes all that was left out
		a.Since = 0
	}
	h.agenda.agenda, h.agenda.changed = a, true
	h.skipErasures(applied, h.store.LastErasure())
	if turnedOn {
		h.warn(h.saveAgenda())
	}
	return a.Since
}

// skipErasures takes the erasures that the history has missed up to an entry from the store. If the store has forgotten
// one of them, it gives up the history up to that entry.
func (h *History) skipErasures(index, lastErasure wal.Index) {
	if a := h.currentAgenda(); a.Last < lastErasure {
		missed := map[*store.Erasure]wal.Index{}
		complete := h.store.ErasuresSince(a.Last, func(entry wal.Index, e *store.Erasure) { missed[e] = entry })
		h.changeAgenda(func(a *agenda) {
			for e, entry := range missed {
				a.Erasures.add(entry, e)
			}
			if !complete {
				a.Floor = index
			}
			a.Missed, a.Waste = lastErasure, append(a.Waste, Range{firstEntry, index}) // a transaction may have ended unseen
			a.urge(lastErasure)
		})
		if !complete && h.hasFiles() {
			h.o.Logger.Warn("This node has missed too many erasures, so it gives up its earlier message history", "entry", index)
		}
	}
}

func (h *History) hasFiles() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.mu.files) > 0
}

// urge notes an erasure.
func (a *agenda) urge(entry wal.Index) {
	if a.Last = max(a.Last, entry); a.Due == 0 {
		a.Due = entry
	}
}

// finish removes what a pruning has done for the entries before limit.
func (a *agenda) finish(limit wal.Index) {
	if a.Due != 0 && a.Due < limit {
		if a.Due = a.Last; a.Last < limit {
			a.Due = 0
		}
	}
	if a.Missed < limit {
		a.Missed = 0
	}
	a.Erasures = a.Erasures.from(limit)
	a.dropWaste(limit)
}

func (a *agenda) dropWaste(before wal.Index) {
	a.Waste = slices.DeleteFunc(slices.Clone(a.Waste), func(s Range) bool { return s.Last < before })
}

// changeAgenda changes the agenda in memory.
func (h *History) changeAgenda(change func(*agenda)) {
	h.agenda.Lock()
	defer h.agenda.Unlock()
	change(&h.agenda.agenda)
	h.agenda.changed = true
}

// currentAgenda returns a copy of the agenda, whose Erasures can still grow.
func (h *History) currentAgenda() agenda {
	h.agenda.Lock()
	defer h.agenda.Unlock()
	return h.agenda.agenda
}

func (h *History) erase(entry wal.Index, e *store.Erasure) {
	h.changeAgenda(func(a *agenda) {
		a.Erasures.add(entry, e)
		a.urge(entry)
	})
}

// addWaste notes entries with waste, and forgets those whose segments are gone.
func (h *History) addWaste(waste ...Range) {
	if waste = slices.DeleteFunc(waste, func(s Range) bool { return s.First == 0 }); len(waste) == 0 {
		return
	}
	var oldest wal.Index
	h.mu.Lock()
	if len(h.mu.segments) > 0 {
		oldest = h.mu.segments[0].first
	}
	h.mu.Unlock()
	h.changeAgenda(func(a *agenda) {
		a.dropWaste(oldest)
		a.Waste = append(a.Waste, waste...)
	})
}

// saveAgenda writes the agenda if it has changed. After a failure, the next start may find that it has missed an erasure.
func (h *History) saveAgenda() error {
	h.saving.Lock()
	defer h.saving.Unlock()
	h.agenda.Lock()
	a, changed := h.agenda.agenda, h.agenda.changed
	h.agenda.changed = false
	h.agenda.Unlock()
	if !changed {
		return nil
	}
	a.Erasures = a.Erasures.from(0)
	data, err := a.encode()
	if err == nil {
		err = writeAgenda(h.o.FS, h.dir, data)
	}
	if err != nil {
		h.changeAgenda(func(*agenda) {}) // the next call tries again
	}
	return err
}
