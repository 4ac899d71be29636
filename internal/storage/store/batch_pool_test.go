package store

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSizeClasses(t *testing.T) {
	t.Parallel()
	lastClass, lastSize := -1, minPooled
	for n := minPooled + 1; n <= maxPooled; n++ {
		class, size := sizeClass(n)
		if n > lastSize {
			lastClass, lastSize = lastClass+1, size
		}
		if class != lastClass || size != lastSize || size < n || size > n+n/4 {
			t.Fatalf("%d bytes: class %d of %d bytes, want class %d of %d bytes", n, class, size, lastClass, lastSize)
		}
	}
	if lastClass != len(batchPools)-1 {
		t.Fatalf("the last class is %d, and there are %d pools", lastClass, len(batchPools))
	}
}

// A keepingLog keeps each batch beside a copy of it, and completes it with err.
type keepingLog struct {
	*memLog
	err             error
	batches, copies [][]byte
}

func (l *keepingLog) Propose(batch []byte, done func(any, error)) {
	l.batches, l.copies = append(l.batches, batch), append(l.copies, bytes.Clone(batch))
	done(&Result{}, l.err)
}

type copyingLog struct{ *keepingLog }

func (copyingLog) CopiesBatches() {}

// TestBatchReuse checks that a batch is overwritten only after a CopyingLog has applied it.
func TestBatchReuse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		copies, reuse bool
		err           error
	}{
		{name: "owning log"},
		{name: "unknown outcome", copies: true, err: ErrUnknown},
		{name: "copying log", copies: true, reuse: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			kept := &keepingLog{memLog: &memLog{t: t}, err: c.err}
			s := kept.open(t, vfs.NewMem(), "store", Options{})
			var log Log = kept
			if c.copies {
				log = copyingLog{kept}
			}
			first := make(map[*byte]bool)
			for i := range 200 {
				var b Batch
				b.Enqueue(Enqueue{Targets: []Target{{Queue: 1}}, Body: bytes.Repeat([]byte{byte(i)}, 1000)})
				s.ProposeTo(log, &b, func(Result, error) {})
				first[&kept.batches[i][0]] = true
				if ops, err := decodeBatch(nil, kept.copies[i]); err != nil || !bytes.Equal(ops[0].body, bytes.Repeat([]byte{byte(i)}, 1000)) {
					t.Fatalf("batch %d has the wrong body: %v", i, err)
				}
			}
			if reused := len(first) < 200; reused != c.reuse {
				t.Errorf("200 batches used %d buffers", len(first))
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
