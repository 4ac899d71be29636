package replica

import (
	"crypto/sha256"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Nodes that apply the same log write many identical files, although under different names. A slave
// that needs a snapshot hard-links such files into the staging directory. They are not transferred
// and use no extra space.

// A tailHash is a hash of the end of a file, where a table has its index. Two files with the same
// size and tailHash are probably identical. A comparison of their fingerprints confirms the match.
type tailHash [8]byte

const (
	tailHashBytes = 16 << 10 // bytes hashed at the end of a file
	minReuseBytes = 64 << 10 // smaller files are not worth reusing
)

// tailHashOf returns the tailHash of a file, or zero if the file is too small to reuse.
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

// reuseLocalFiles hard-links files of the current state that appear to be in the snapshot into the
// staging directory.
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
			continue // deleted in the meantime, or not in the snapshot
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
