package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A watermark is the evidence, outside the log, of what the log must contain. Without it, a log that
// has lost its end looks like a log whose last write was torn.
//
// The file WATERMARK holds these fields in little-endian order. It is smaller than a disk sector, so
// it is overwritten in place with one flush.
type watermark struct {
	ID, Incarnation uint64 // with Cluster: a copy of the identity
	Cluster         [16]byte

	Term, Vote uint64   // durable before any response that depends on them
	Flushed    Position // lags the log by watermarkEvery and one flush
	Applied    Position // lags likewise
	Stopped    bool     // the node has stopped, so Flushed does not lag

	Damaged bool     // the node has lost data and has not caught up since; see damage.go
	Lost    Position // with Damaged: the log had reached at least this position
	Unknown bool     // with Damaged: the log may have been longer than Lost

	State wal.Index // the Machine had made its state durable up to here; lags by up to a second
}

const (
	watermarkEvery      = 250 * time.Millisecond
	watermarkCheckEvery = 20 // intervals between two checks of the file
)

func (m watermark) encode() []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, m) // cannot fail: all fields have a fixed size
	return b
}

// readWatermark returns the zero value if the file is missing.
func (n *Node) readWatermark() (m watermark, err error) {
	b, err := n.readMeta(fileWatermark)
	if b == nil {
		return m, err
	}
	return decodeWatermark(b)
}

func decodeWatermark(b []byte) (m watermark, err error) {
	b = append(slices.Clip(b), make([]byte, 8)...) // State is optional
	if _, err := binary.Decode(b, binary.LittleEndian, &m); err != nil {
		return watermark{}, fmt.Errorf("read %s: %w", fileWatermark, errDamaged)
	}
	return m, nil
}

// watermarkFile keeps the watermark of a node and writes it to disk.
type watermarkFile struct {
	n *Node

	mu      sync.Mutex
	current watermark
	saved   watermark // changed with writing held too

	writing chan struct{} // held during I/O; guards file
	file    vfs.File      // nil until the first save
}

func (w *watermarkFile) init(n *Node) { w.n, w.writing = n, make(chan struct{}, 1) }

func (w *watermarkFile) get() watermark {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current
}

// damage is like damageText. A repair counts only when it is durable, because a crash would undo it.
func (w *watermarkFile) damage() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.current.damageText(), w.saved.damageText())
}

// update changes the watermark in memory.
func (w *watermarkFile) update(change func(*watermark)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.current)
}

// save makes all earlier updates durable.
func (w *watermarkFile) save() error {
	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	var err error
	m := w.get()
	switch {
	case w.file == nil:
		if err := w.n.writeMeta(fileWatermark, m.encode()); err != nil {
			return err
		}
		w.file, err = w.n.fs.OpenReadWrite(w.n.path(fileWatermark), diskCategory)
	case m != w.saved:
		if _, err = w.file.WriteAt(encodeMeta(fileWatermark, metaVersion, m.encode()), 0); err == nil {
			err = w.file.SyncData()
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", fileWatermark, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.saved = m
	return nil
}

// check makes the next save replace the file if it is missing or damaged.
func (w *watermarkFile) check() {
	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	if m, err := w.n.readWatermark(); errors.Is(err, errDamaged) || err == nil && m != w.saved {
		w.n.log.Warn("Rewriting a damaged or missing file", "file", w.n.path(fileWatermark))
		w.close()
	}
}

func (w *watermarkFile) close() {
	if w.file != nil {
		_ = w.file.Close() // every write was flushed
		w.file = nil
	}
}

// run saves the watermark and the history at intervals, so that no confirmation waits for them.
func (w *watermarkFile) run(ctx context.Context) {
	tick := time.NewTicker(watermarkEvery)
	defer tick.Stop()
	for round := 1; w.n.failure() == nil; round++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if round%watermarkCheckEvery == 0 {
			w.check()
		}
		applied := w.n.history.last()
		w.update(func(m *watermark) { m.Applied = applied })
		if err := w.save(); err != nil {
			w.n.fail(err)
		}
		w.n.saveHistory()
	}
}

// stop records that the node will acknowledge nothing more.
func (w *watermarkFile) stop() {
	state := w.n.cfg.Machine.Low()
	w.update(func(m *watermark) { m.Stopped, m.State = true, state })
	if err := w.save(); err != nil {
		w.n.log.Warn("Cannot record the end of the log", "error", err)
	}
}

// lower durably moves the watermark back to the entry keep, if the entries from the index cut on are
// about to be replaced. A crash would otherwise make their removal look like damage.
func (w *watermarkFile) lower(cut, keep wal.Index) error {
	if w.get().Flushed.Index < cut {
		return nil
	}
	term, err := w.n.wal.Term(keep)
	if err != nil {
		return err
	}
	w.update(func(m *watermark) { m.Flushed = Position{term, keep} })
	return w.save()
}

// syncLog flushes the log and advances the watermark. A new term or vote is flushed to both files at
// the same time.
func (n *Node) syncLog() error {
	var err error
	if st, m := n.wal.State(), n.mark.get(); st.Term == m.Term && st.Vote == m.Vote {
		err = n.wal.Sync()
	} else {
		n.mark.update(func(m *watermark) { m.Term, m.Vote = st.Term, st.Vote })
		saved := make(chan error, 1)
		go func() { saved <- n.mark.save() }()
		err = n.wal.Sync()
		err = cmp.Or(err, <-saved)
	}
	if err == nil {
		last := lastPosition(n.wal)
		n.mark.update(func(m *watermark) { m.Flushed = last })
	}
	return err
}

func lastPosition(log *wal.Log) Position {
	last := log.LastIndex()
	term, _ := log.Term(last) // 0 if the writer has just replaced the entry
	return Position{term, last}
}

func later(p, q Position) Position {
	if p.Less(q) {
		return q
	}
	return p
}
