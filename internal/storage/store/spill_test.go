package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/seed"
)

func openTestSpill(t *testing.T, o SpillOptions) *Spill {
	t.Helper()
	s, err := OpenSpill("spill", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestSpill(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestSpill(t, SpillOptions{FS: fs, Limit: 1 << 20})
	if _, err := fs.Stat("spill"); err == nil {
		t.Error("an empty spill store has a directory")
	}
	for i := range uint64(100) {
		for key := range uint64(3) {
			if err := s.Append(key, SpillPlace{0, 7, i + 1}, fmt.Appendf(nil, "h%d", i), fmt.Appendf(nil, "body %d of %d", i, key)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.Drop(2); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < 100; {
		got, err := s.Load(1, SpillPlace{}, 7, 1<<20)
		if err != nil || len(got) == 0 {
			t.Fatal(i, got, err)
		}
		if err := s.Remove(1, places(got)...); err != nil {
			t.Fatal(err)
		}
		for _, m := range got {
			if string(m.Header) != fmt.Sprintf("h%d", i) || string(m.Body) != fmt.Sprintf("body %d of 1", i) {
				t.Fatalf("message %d: %q %q", i, m.Header, m.Body)
			}
			i++
		}
	}
	if got, err := s.Load(1, SpillPlace{}, 1, 1); err != nil || len(got) != 0 {
		t.Fatal(got, err)
	}
	if got, err := s.Load(0, SpillPlace{}, 9, 1); err != nil || len(got) != 1 {
		t.Fatalf("want exactly one message when maxBytes is tiny: %v, %v", got, err)
	}
	if err := s.Append(0, SpillPlace{1, 1, 1}, nil, make([]byte, 1<<20)); !errors.Is(err, ErrSpillFull) {
		t.Fatal(err)
	}
	if err := s.Drop(0); err != nil || s.Usage() != 0 {
		t.Fatal(err, s.Usage())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Append(0, SpillPlace{1, 1, 1}, nil, nil); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
}

func places(all []Spilled) []SpillPlace {
	var list []SpillPlace
	for i := range all {
		list = append(list, all[i].Place)
	}
	return list
}

func TestSpilledBodyDoesNotKeepItsHeader(t *testing.T) {
	s := openTestSpill(t, SpillOptions{FS: vfs.NewMem()})
	if err := s.Append(1, SpillPlace{Seq: 1}, make([]byte, 1000), []byte("x")); err != nil {
		t.Fatal(err)
	}
	list, err := s.Load(1, SpillPlace{}, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	header := weak.Make(&list[0].Header[0])
	list[0].Header = nil
	if runtime.GC(); header.Value() != nil || string(list[0].Body) != "x" {
		t.Errorf("the header is still in memory, or the body %q is wrong", list[0].Body)
	}
}

// TestSpillRandom applies random operations to a spill, and compares its message lists with sorted
// slices.
func TestSpillRandom(t *testing.T) {
	t.Parallel()
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		x := spillRun{t: t, r: rand.New(rand.NewPCG(n, 0)), lists: map[uint64][]SpillPlace{}}
		x.s = openTestSpill(t, SpillOptions{FS: vfs.NewMem()})
		for range large(300, 600) {
			x.step(uint64(x.r.IntN(2)))
		}
		for key, list := range x.lists {
			if err := x.s.Remove(key, list...); err != nil {
				t.Fatal(err)
			}
		}
		if n := x.s.Usage(); n != 0 {
			t.Fatalf("%d bytes are left in empty lists", n)
		}
	})
}

type spillRun struct {
	t     *testing.T
	r     *rand.Rand
	s     *Spill
	lists map[uint64][]SpillPlace
}

func (x *spillRun) step(key uint64) {
	list := x.lists[key]
	var err error
	switch k := x.r.IntN(100); {
	case k < 50:
		for range x.r.IntN(30) {
			p := SpillPlace{uint8(x.r.IntN(3)), uint64(x.r.IntN(20)), 1 + uint64(x.r.IntN(50))}
			if i, found := slices.BinarySearchFunc(list, p, comparePlaces); !found {
				err = errors.Join(err, x.s.Append(key, p, []byte(p.String()), make([]byte, p.Sub)))
				list = slices.Insert(list, i, p)
			}
		}
	case k < 80: // remove messages at the front, with occasional gaps, plus a position that does not exist
		removed := []SpillPlace{{9, 9, 9}}
		for len(list) > 0 && x.r.IntN(12) > 0 {
			i := min(x.r.IntN(10)/9, len(list)-1)
			removed = append(removed, list[i])
			list = slices.Delete(list, i, i+1)
		}
		x.r.Shuffle(len(removed), func(i, j int) { removed[i], removed[j] = removed[j], removed[i] })
		err = x.s.Remove(key, removed...)
	case k < 90 && len(list) > 0:
		i := x.r.IntN(len(list))
		err = x.s.Remove(key, slices.Clone(list[:i+1])...)
		list = slices.Delete(list, 0, i+1)
	case k < 91:
		err, list = x.s.Drop(key), nil
	}
	if err != nil {
		x.t.Fatal(err)
	}
	x.lists[key] = list
	x.check(key, list)
}

func (x *spillRun) check(key uint64, list []SpillPlace) {
	x.t.Helper()
	var after SpillPlace
	if len(list) > 0 && x.r.IntN(2) == 0 {
		i := x.r.IntN(len(list))
		after, list = list[i], list[i+1:]
	}
	for {
		got, err := x.s.Load(key, after, 1+x.r.IntN(9), 1000)
		if err != nil || len(got) > len(list) || len(got) == 0 && len(list) > 0 {
			x.t.Fatalf("%d messages after %s, want up to %d: %v", len(got), after, len(list), err)
		}
		if len(got) == 0 {
			return
		}
		for i, m := range got {
			if m.Place != list[i] || string(m.Header) != m.Place.String() || len(m.Body) != int(m.Place.Sub) {
				x.t.Fatalf("message %s %q with a body of %d bytes, %s expected", m.Place, m.Header, len(m.Body), list[i])
			}
		}
		after, list = got[len(got)-1].Place, list[len(got):]
	}
}

// TestSpillDisk drains a spill partly and then completely, and checks that its files shrink.
func TestSpillDisk(t *testing.T) {
	t.Parallel()
	fs := memdisk.New()
	compacted := make(chan struct{}, 100)
	s := openTestSpill(t, SpillOptions{FS: fs, reclaimBytes: int64(spillReclaimBytes / spaceScale), compacted: func() { compacted <- struct{}{} }})
	r := rand.NewChaCha8([32]byte{1})
	body := make([]byte, 64<<10/spaceScale)
	if _, err := r.Read(body); err != nil {
		t.Fatal(err)
	}
	const n = 1000
	for i := range uint64(n) {
		if err := s.Append(1, SpillPlace{Seq: i + 1}, nil, body); err != nil {
			t.Fatal(err)
		}
	}
	var removed []SpillPlace
	for i := range uint64(n - 100) {
		removed = append(removed, SpillPlace{Seq: i + 1})
	}
	if err := s.Remove(1, removed...); err != nil {
		t.Fatal(err)
	}
	<-compacted
	until(t, "the compacted files are deleted", func() bool { return spillFiles(t, fs) <= int64(n*len(body)/2) })
	for i := range uint64(n / 2) {
		if err := s.Append(2, SpillPlace{Seq: i + 1}, nil, body); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Drop(1); err != nil {
		t.Fatal(err)
	}
	if err := s.Drop(2); err != nil {
		t.Fatal(err)
	}
	<-compacted
	if got := spillFiles(t, fs); got != 0 {
		t.Errorf("an empty spill has %d bytes of files", got)
	}
	if err := s.Append(2, SpillPlace{Seq: 1}, nil, body); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Load(2, SpillPlace{}, 1, 1); err != nil || len(got) != 1 {
		t.Fatal(got, err)
	}
}

// A spill that is drained while it reclaims space must reclaim again, because no removal may follow.
func TestSpillDrainedDuringReclaim(t *testing.T) {
	flushing, resume := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(flushing)
		<-resume
	})
	fs := memdisk.New().WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			pause()
		}
		return nil
	}))
	s := openTestSpill(t, SpillOptions{FS: fs, reclaimBytes: 1000})
	first, body := SpillPlace{Seq: 1}, make([]byte, 1000)
	if err := errors.Join(s.Append(1, first, nil, body), s.Append(2, first, nil, body), s.Drop(1)); err != nil {
		t.Fatal(err)
	}
	<-flushing
	if err := s.Drop(2); err != nil {
		t.Error(err)
	}
	close(resume)
	s.background.Wait()
	if got := spillFiles(t, fs); got != 0 {
		t.Errorf("an empty spill has %d bytes of files", got)
	}
}

func spillFiles(t *testing.T, fs vfs.FS) (bytes int64) {
	t.Helper()
	dirs, err := fs.List("spill")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		names, err := fs.List(fs.PathJoin("spill", dir))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if info, err := fs.Stat(fs.PathJoin("spill", dir, name)); err == nil { // the file may just have been deleted
				bytes += info.Size()
			}
		}
	}
	return bytes
}

// reclaim works even if the spill's index was discarded before the call.
func TestReclaimWithoutIndex(t *testing.T) {
	s := openTestSpill(t, SpillOptions{FS: vfs.NewMem()})
	if err := s.Append(1, SpillPlace{Seq: 1}, []byte("h"), []byte("b")); err != nil {
		t.Fatal(err)
	}
	if err := s.Clear(); err != nil {
		t.Fatal(err)
	}
	s.background.Add(1)
	s.reclaim()
	if err := s.Append(1, SpillPlace{Seq: 1}, []byte("h"), []byte("b")); err != nil {
		t.Fatal(err)
	}
}

// bodyFiles returns the number of large bodies in the lists of a spill.
func bodyFiles(s *Spill, keys ...uint64) (n int) {
	for _, key := range keys {
		names, _ := s.o.FS.List(s.bodyDir(s.mu.ix, key)) // a list without such bodies has no directory
		n += len(names)
	}
	return n
}

func noisyBody(size int) []byte {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	return body
}

func TestSpillKeepsLargeBodiesInFiles(t *testing.T) {
	const inline = maxInlineBody
	s, body := openTestSpill(t, SpillOptions{FS: vfs.NewMem()}), noisyBody(9*inline)
	sizes := []uint64{1, inline, inline + 1, 2 * inline, 2*inline + 1, 9 * inline}
	for _, n := range sizes {
		if err := s.Append(1, SpillPlace{Seq: n}, []byte("h"), body[:n]); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := s.Load(1, SpillPlace{Seq: inline + 1}, 9, 3*inline); len(got) != 1 {
		t.Errorf("got %d messages, but only one is within maxBytes: %v", len(got), err)
	}
	for step, i := range []int{3, 0, 0, 0, 1, 0} {
		if got, want := bodyFiles(s, 1), []int{4, 3, 3, 3, 2, 1}[step]; got != want {
			t.Errorf("the bodies of sizes %v have %d files, want %d", sizes, got, want)
		}
		got, err := s.Load(1, SpillPlace{}, 9, 99*inline)
		if !slices.EqualFunc(got, sizes, func(m Spilled, n uint64) bool { return bytes.Equal(m.Body, body[:n]) }) {
			t.Fatalf("the bodies of sizes %v have changed: %v", sizes, err)
		}
		used := s.Usage()
		if err := s.Remove(1, got[i].Place); err != nil || used-s.Usage() < int64(sizes[i]) {
			t.Fatalf("freed %d of %d bytes: %v", used-s.Usage(), sizes[i], err)
		}
		sizes = slices.Delete(sizes, i, i+1)
	}
	if n := bodyFiles(s, 1); n != 0 || s.Usage() != 0 {
		t.Errorf("%d files and %d bytes are left", n, s.Usage())
	}
}

func TestSpillWritesASharedBodyOnce(t *testing.T) {
	var written int
	var linkErr error
	s := openTestSpill(t, SpillOptions{FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case !strings.Contains(op.Path, "bodies"):
		case op.Kind == errorfs.OpCreate:
			written++
		case op.Kind == errorfs.OpLink:
			return linkErr
		}
		return nil
	}))})
	body := noisyBody(2 * maxInlineBody)
	add := func(key uint64, wantWritten int) {
		t.Helper()
		if err := s.Append(key, SpillPlace{Seq: 1}, nil, body); err != nil || written != wantWritten {
			t.Fatalf("list %d: the body was written %d times, want %d: %v", key, written, wantWritten, err)
		}
	}
	drop := func(key uint64) {
		t.Helper()
		if err := s.Drop(key); err != nil || bodyFiles(s, key) != 0 {
			t.Fatalf("list %d keeps %d files: %v", key, bodyFiles(s, key), err)
		}
	}
	add(1, 1)
	add(2, 1)
	if got, want := s.Usage(), 2*spilledSize(0, 0)+int64(len(body)+maxInlineBody); got != want {
		t.Errorf("two copies count as %d bytes, want %d", got, want)
	}
	drop(1)
	add(3, 1)
	add(4, 1)
	drop(4)
	add(5, 2) // the latest file is gone
	linkErr = syscall.EMLINK
	add(6, 3)
	for _, key := range []uint64{2, 3, 5, 6} {
		if got, err := s.Load(key, SpillPlace{}, 1, 1); len(got) != 1 || !bytes.Equal(got[0].Body, body) {
			t.Errorf("list %d has another body: %v", key, err)
		}
		if err := s.Remove(key, SpillPlace{Seq: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if s.Usage() != 0 {
		t.Errorf("the empty spill counts %d bytes", s.Usage())
	}
}

// A body that cannot be written leaves nothing behind, and costs no other message.
func TestSpillCannotWriteABody(t *testing.T) {
	for cause, want := range map[error]error{syscall.ENOSPC: ErrSpillFull, syscall.EIO: syscall.EIO} {
		s := openTestSpill(t, SpillOptions{FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "bodies") {
				return cause
			}
			return nil
		}))})
		if err := s.Append(1, SpillPlace{Seq: 2}, nil, nil); err != nil {
			t.Fatal(err)
		}
		used := s.Usage()
		if err := s.Append(1, SpillPlace{Seq: 1}, nil, noisyBody(2*maxInlineBody)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		if n, err := s.count(1); n != 1 || s.Usage() != used || bodyFiles(s, 1) != 0 {
			t.Errorf("%v: %d messages, %d bytes and %d files are left: %v", cause, n, s.Usage(), bodyFiles(s, 1), err)
		}
	}
}

func TestSpillDetectsADamagedBody(t *testing.T) {
	s, body := openTestSpill(t, SpillOptions{FS: vfs.NewMem()}), noisyBody(2*maxInlineBody)
	if err := s.Append(1, SpillPlace{Seq: 1}, nil, body); err != nil {
		t.Fatal(err)
	}
	if err := s.createBody(s.bodyPath(s.mu.ix, 1, bodyFile{number: 1}), make([]byte, len(body))); err != nil {
		t.Fatal(err)
	}
	_, err := s.Load(1, SpillPlace{}, 1, 1)
	if lost, ok := errors.AsType[*SpillLostError](err); !ok || lost.Messages != 1 || !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want the loss of one damaged message", err)
	}
}

func FuzzSpilledValue(f *testing.F) {
	f.Add(encodeSpilled(bodyFile{}, []byte("header"), []byte("body")))
	f.Add(encodeSpilled(bodyFile{1, 2, 3}, []byte("header"), nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := decodeSpilled(b)
		if err != nil {
			return
		}
		again, err := decodeSpilled(encodeSpilled(v.file, v.header, v.body))
		if err != nil || again.file != v.file || !bytes.Equal(again.header, v.header) || !bytes.Equal(again.body, v.body) {
			t.Errorf("%+v has become %+v: %v", v, again, err)
		}
	})
}
