package history

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// pruneIndex rewrites the index files that have records to change, or bytes behind a damaged header.
func (p *pruner) pruneIndex(ctx context.Context) error {
	for _, f := range p.h.closedFiles() {
		if !p.touched[f.first] && f.size <= endOf(f.blocks) {
			continue
		}
		if err := errors.Join(p.pruneFile(f), disk.SyncDir(p.h.o.FS, p.h.dir), ctx.Err()); err != nil {
			return fmt.Errorf("index file %d: %w", f.first, err)
		}
	}
	return nil
}

func (p *pruner) pruneFile(f *file) error {
	var blocks []*block
	write := func(out *bufio.Writer) error {
		for _, old := range f.blocks {
			b := &block{first: old.first, last: old.last, from: old.from, until: old.until}
			var data []byte
			switch s, err := p.scan(old); {
			case err == nil:
				b.records = p.prunedRecords(s)
				data = b.encode()
			case isLoss(err): // it stays a gap, without its bytes
				b.sum = ^checksum(nil)
				data = b.header()
			default:
				return err
			}
			b.records, b.file, b.offset = nil, f.first, endOf(blocks)+headerSize
			blocks = append(blocks, b)
			if _, err := out.Write(data); err != nil {
				return err
			}
		}
		return nil
	}
	return p.h.replace(fmt.Sprintf(indexName, f.first), write,
		func() bool { return slices.Contains(p.h.mu.files, f) },
		func(size int64) { f.blocks, f.size = blocks, size })
}

// needsMark reports whether the record of an event must have a mark.
func (p *pruner) needsMark(e *record) bool {
	switch e.kind {
	case store.Uploaded:
		return false
	case store.Emptied:
		return e.isErased()
	case store.Left:
		stray := e.reason != store.ReasonConsumed && len(e.keys) > 0 // its arrival is missing
		return e.isErased() || p.exits[erased].has(e.copyID()) || stray && p.hasEnded(e)
	}
	return p.gone.has(e.copyID())
}

// changes reports whether the record of an event must be rewritten.
func (p *pruner) changes(e *record) bool {
	switch {
	case e.entry >= p.limit, e.isMarked():
		return false
	case p.needsMark(e):
		return true
	}
	hasBytes := e.kind == store.Left && (len(e.cause) > 0 || e.header.Size > 0)
	return hasBytes && p.ofExit(e) != kept
}

// prunedRecords returns the records of a block without the bytes that must go. Each event keeps its number, because
// cursors are valid on all nodes.
func (p *pruner) prunedRecords(s *scanner) []byte {
	original, first, changed := s.in.B, s.entry, false
	events := p.events[:0]
	for s.next() {
		e := s.record
		if p.changes(&e) {
			if p.needsMark(&e) {
				e.reason, e.actor = cmp.Or(e.mark, markErased), nil
			}
			if changed, e.cause = true, nil; !e.isArrival() {
				e.keys, e.header = nil, store.Span{}
			}
		}
		events = append(events, e)
	}
	if p.events = events; !changed {
		return original
	}
	shared := false // a later copy of the same message stays
	for i := range slices.Backward(events) {
		e := &events[i]
		if shared = e.isArrival() && (shared || !e.isMarked()); e.kind == store.Enqueued {
			if !shared {
				e.keys, e.header, e.body = nil, store.Span{}, store.Span{}
			}
			shared = false
		}
	}
	return encodeRecords(first, events)
}

// encodeRecords is the inverse of a scanner.
func encodeRecords(first wal.Index, events []record) []byte {
	r, actors := newRecorder(new(History)), map[string]uint64{"": 0}
	r.begin(first)
	for i := range events {
		e := &events[i]
		event := store.Event{
			Kind: e.kind, Entry: e.entry, Pos: e.pos, Arrived: e.arrived, Job: e.job, Header: e.header, Body: e.body, Whole: e.whole,
			Remark: store.Remark{At: e.at, Actor: actors[string(e.actor)], Reason: e.reason, Hidden: e.hidden, Cause: e.cause},
		}
		if e.place != nil {
			event.Place = *e.place
		}
		if event.Remark.Actor == 0 && len(e.actor) > 0 {
			event.Remark.Actor, event.Remark.Client = uint64(len(actors)), e.actor
			actors[string(e.actor)] = event.Remark.Actor
			r.Meet(&event.Remark)
		}
		r.add(&event, e.keys)
	}
	return r.open.records
}
