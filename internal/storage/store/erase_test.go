package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

func TestLastErasure(t *testing.T) {
	for name, fill := range map[string]func(*Batch){
		"operation": func(b *Batch) { b.Erase(Erasure{Copies: []Copy{{1, 2}}, Past: Past{Scope: OneQueue, Name: "q"}}) },
		"note": func(b *Batch) {
			b.Note(Note{Erases: true})
			b.Remove(1, Pos{Seq: 1})
		},
		"staged note": func(b *Batch) {
			b.Note(Note{Erases: true})
			b.Enqueue(Enqueue{Body: make([]byte, PartSize)})
			b.Remove(1, Pos{Seq: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs, log := vfs.NewMem(), &memLog{t: t}
			s := log.open(t, fs, "store", Options{})
			propose := func(fills ...func(*Batch)) (err error) {
				for _, fill := range fills {
					var b Batch
					fill(&b)
					s.Propose(&b, func(_ Result, e error) { err = errors.Join(err, e) })
				}
				return err
			}
			if err := propose(func(b *Batch) { b.Level(PreviousLevel) }, fill); !errors.Is(err, ErrLevel) || s.LastErasure() != 0 {
				t.Errorf("at the previous level: %v, last erasure %d", err, s.LastErasure())
			}
			err := propose(func(b *Batch) { b.Level(ErasureLevel) }, fill)
			want, _, _ := s.Applied()
			_, _, flushed := s.Digest()
			if err := errors.Join(err, flushed, s.Close()); err != nil {
				t.Fatal(err)
			}
			s = log.open(t, fs, "store", Options{})
			if got := s.LastErasure(); got != want {
				t.Errorf("the last erasure is in entry %d, want %d", got, want)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// FuzzRecentErasures checks that a readable record takes another erasure, and stays within its limit.
func FuzzRecentErasures(f *testing.F) {
	large := &Erasure{Copies: make([]Copy, MaxRecord/3), Past: Past{Scope: OneQueue, Name: "q"}}
	f.Add("")
	f.Add(withRecent("", 5, large))
	f.Fuzz(func(t *testing.T, record string) {
		const at = ^wal.Index(0)
		if !visitRecent(record, at, func(wal.Index, *Erasure) {}) {
			return
		}
		var last *Erasure
		record = withRecent(record, at, large)
		complete := visitRecent(record, at, func(_ wal.Index, e *Erasure) { last = e })
		if !complete || len(record) > MaxRecord || len(last.Copies) != len(large.Copies) || last.Past != large.Past {
			t.Fatalf("the record has %d bytes, and is complete: %t", len(record), complete)
		}
	})
}
