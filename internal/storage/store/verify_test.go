package store

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// Verification detects the loss and the truncation of each record of a queue, a message or a job.
func TestVerifyDetectsDamagedRecords(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.limit.Store(0)
	x.send(1, x.a)
	x.send(1, x.a, x.b)
	x.do(func(b *Batch) { b.Schedule(Schedule{Due: 1, Header: []byte("h"), Body: []byte("job")}) })
	x.expect(0)
	x.onWriter(func(ix *index) {
		err := scan(ix.db, nil, nil, func(k, v []byte) (err error) {
			if len(v) > 0 {
				err = ix.db.Set(k, nil, pebble.NoSync)
				if ix.verify(t.Context()) == nil {
					t.Errorf("the empty record %q was accepted", k)
				}
			}
			err = errors.Join(err, ix.db.Delete(k, pebble.NoSync))
			if ix.verify(t.Context()) == nil {
				t.Errorf("the loss of record %q was accepted", k)
			}
			return errors.Join(err, ix.db.Set(k, v, pebble.NoSync))
		})
		if err != nil {
			t.Error(err)
		}
	})
	x.expect(0)
}

// chunkCounter counts the reads of shared bodies.
type chunkCounter struct {
	indexReader
	reads *int
}

func (c chunkCounter) Get(key []byte) ([]byte, io.Closer, error) {
	v, closer, err := c.indexReader.Get(key)
	if err == nil && key[0] == keyChunk {
		*c.reads++
	}
	return v, closer, err
}

func TestVerifyReadsEachSharedBodyOnce(t *testing.T) {
	const messages = 3
	x := newRetainRig(t, memdisk.New())
	x.limit.Store(0)
	x.send(messages, x.a, x.b)
	x.expect(0)
	x.onWriter(func(ix *index) {
		st, err := readState(ix.db)
		if err != nil {
			t.Error(err)
			return
		}
		reads := 0
		v := verifier{ctx: t.Context(), ix: ix, db: chunkCounter{ix.db, &reads}, w: t.Output(), st: &st, homes: st.homes()}
		if err := errors.Join(v.queues(), v.refs()); err != nil || v.findings > 0 {
			t.Errorf("%d problems, error %v", v.findings, err)
		}
		if reads != messages {
			t.Errorf("%d reads of %d bodies", reads, messages)
		}
	})
}

func TestDamagedTableGivesAPlainError(t *testing.T) {
	fs := vfs.NewMem()
	x := newRetainRig(t, fs)
	x.limit.Store(0)
	x.send(1, x.a)
	x.expect(0)
	dir := x.s.currentIndex().dir
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		path := fs.PathJoin(dir, name)
		data, err := readFile(fs, path)
		if err = errors.Join(err, replaceFile(fs, path, append([]byte{^data[0]}, data[1:]...))); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		verified, dumped := Verify(fs, "store", &out), Dump(fs, "store", &out)
		if dumped != nil && verified == nil {
			t.Errorf("Verify has missed the damage in %s: %v", name, dumped)
		}
		err = errors.Join(verified, dumped)
		if found = found || isDamage(err); strings.Contains(fmt.Sprint(err, &out), "carrier") {
			t.Errorf("%s: %v\n%s", name, err, &out)
		}
		if err := replaceFile(fs, path, data); err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Error("no damage was found")
	}
}
