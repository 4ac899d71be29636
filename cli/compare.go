package cli

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/wal"
)

// errDiffer says that two nodes made different things of the same log.
var errDiffer = errors.New("the stores differ")

// A twin is a copy of a stopped node's store that can be opened like the
// original, which stays as it is.
type twin struct {
	of, dir string
	log     *wal.Log
}

// compareStores applies each log up to the highest entry that is known to be
// committed, as a start does, and compares what the stores hold then: queues,
// messages, jobs, transactions. A node that does not have that entry is behind,
// which is no fault, but leaves the result unknown.
func compareStores(out io.Writer, dirs []string) error {
	var twins []*twin
	defer func() {
		for _, t := range twins {
			t.remove()
		}
	}()
	for _, dir := range dirs {
		t, err := newTwin(dir)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		twins = append(twins, t)
	}
	at, term, err := committed(twins)
	if err != nil {
		return err
	}
	sums, compared := map[[sha256.Size]byte]bool{}, 0
	for _, t := range twins {
		if got, err := t.log.Term(at); err != nil || got != term {
			fmt.Fprintf(out, "%s: does not have entry %d yet, not compared\n", t.of, at)
			continue
		}
		sum, err := backup.DigestAt(vfs.Default, filepath.Join(t.dir, indexDirectory), t.log, at)
		if err != nil {
			return fmt.Errorf("%s: %w", t.of, err)
		}
		sums[sum] = true
		compared++
		fmt.Fprintf(out, "%s: at entry %d of term %d: %x\n", t.of, at, term, sum)
	}
	if len(sums) > 1 {
		return fmt.Errorf("%w at entry %d", errDiffer, at)
	}
	if compared < len(twins) {
		fmt.Fprintf(out, "incomplete: %d of %d stores have entry %d; whether the others agree is unknown\n", compared, len(twins), at)
		return exitUnknown
	}
	fmt.Fprintln(out, "the same state")
	return nil
}

// committed gives the highest entry that one of the nodes knows to be committed.
func committed(twins []*twin) (at wal.Index, term uint64, err error) {
	for _, t := range twins {
		if c := t.log.State().Commit; c > at {
			if term, err = t.log.Term(c); err != nil {
				return 0, 0, fmt.Errorf("%s: entry %d: %w", t.of, c, err)
			}
			at = c
		}
	}
	return at, term, nil
}

// newTwin copies a store into a directory beside it. Tables of the index, which
// are nearly all of it and never change, are linked.
func newTwin(of string) (t *twin, err error) {
	t = &twin{of: of}
	if t.dir, err = os.MkdirTemp(of, "compare-"); err != nil {
		return nil, err
	}
	for _, part := range []string{logDirectory, indexDirectory} {
		if err = cloneTree(filepath.Join(of, part), filepath.Join(t.dir, part)); err != nil {
			return nil, errors.Join(err, os.RemoveAll(t.dir))
		}
	}
	if t.log, err = wal.Open(filepath.Join(t.dir, logDirectory), wal.Options{}); err != nil {
		return nil, errors.Join(err, os.RemoveAll(t.dir))
	}
	return t, nil
}

func (t *twin) remove() {
	_ = t.log.Close()
	_ = os.RemoveAll(t.dir)
}

// cloneTree copies a directory. Tables, which never change, are linked where that works.
func cloneTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		target := filepath.Join(to, rel)
		if d.IsDir() {
			return os.MkdirAll(target, 0o750)
		}
		if ext := filepath.Ext(path); (ext == ".sst" || ext == ".blob") && os.Link(path, target) == nil {
			return nil
		}
		return cloneFile(path, target)
	})
}

func cloneFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
