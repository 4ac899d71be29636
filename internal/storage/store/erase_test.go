package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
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
