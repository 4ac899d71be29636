package replica

import (
	"crypto/sha256"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Nodes that apply the same log write many files with the same bytes, though under
// other names. A slave that needs a snapshot links those that it has into the staging
// directory: they are not sent, and take no room a second time.

// A mark makes it likely that two files of the same size are the same. It is made of
// their ends, where a table has its own contents listed. Whether they are is told by
// their fingerprints.
type tailHash [8]byte

const (
	tailHashBytes = 16 << 10 // of the end
	minReuseBytes = 64 << 10 // shorter files are not worth it
)

// markOf returns the mark of a file, zero for a short one.
func tailHashOf(fs vfs.FS, path string, size int64) (tailHash, error) {
	if size < minReuseBytes {
		return tailHash{}, nil
	}
	f, err := fs.Open(path)
	if err != nil {
		return tailHash{}, err
	}
	b := make([]byte, tailHashBytes)
	_, err = f.ReadAt(b, size-tailHashBytes)
	sum := sha256.Sum256(b)
	return tailHash(sum[:len(tailHash{})]), errors.Join(err, f.Close())
}

// share links files of the present state that the snapshot seems to have as well.
func (d *download) reuseLocalFiles() error {
	p, ok := d.n.cfg.Machine.(Preparer)
	if !ok {
		return nil
	}
	type kind struct {
		size int64
		mark tailHash
	}
	wanted, sizes := make(map[kind]string), make(map[int64]bool)
	for _, f := range d.files {
		if f.tail != (tailHash{}) && !d.held[f.name] {
			wanted[kind{f.size, f.tail}], sizes[f.size] = f.name, true
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	paths, err := p.Lasting()
	if err != nil {
		return err
	}
	fs, dir := d.n.fs, d.n.path(dirStaging)
	for _, path := range paths {
		info, err := fs.Stat(path)
		if err != nil || !sizes[info.Size()] {
			continue // gone meanwhile, or another one
		}
		tail, err := tailHashOf(fs, path, info.Size())
		name, ok := wanted[kind{info.Size(), tail}]
		if err != nil || !ok || d.held[name] {
			continue
		}
		to := fs.PathJoin(dir, name)
		if err := fs.MkdirAll(fs.PathDir(to), 0o750); err != nil {
			return err
		}
		if fs.Link(path, to) == nil {
			d.held[name] = true
		}
	}
	return nil
}
