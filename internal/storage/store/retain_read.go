package store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// retainedBody reads the unshared body or the chunk with the given key from a retained segment. It
// returns nil if no segment has the key. The caller then reads the key from Pebble, in this order,
// because a release adds a body to Pebble before it removes the generation.
func (ix *index) retainedBody(key []byte) ([]byte, error) {
	r := &ix.retained
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, s := range r.groups[string(keyGroup(key))] {
		if !s.contains(key) {
			continue
		}
		b, err := ix.locationBlock(s, key)
		if err != nil {
			return nil, err
		}
		if l, ok := b.find(key); ok { // the spans of chunks may overlap
			return r.read(s.gen, l, make([]byte, l.size))
		}
	}
	return nil, nil
}

// locationBlock returns the block that would contain a key of the span s.
func (ix *index) locationBlock(s retainedSpan, key []byte) (*locationBlock, error) {
	if b := ix.retained.blocks.find(s.gen, key); b != nil {
		return b, nil
	}
	from := bytes.Clone(key)
	b, err := await(ix, func() (first *locationBlock, err error) {
		err = ix.eachBlock(s, from, func(b *locationBlock) error {
			b.elements, first = bytes.Clone(b.elements), b
			return errStopScan
		})
		switch {
		case first != nil:
			err = nil
		case err == nil:
			err = fmt.Errorf("%w: retained generation %d has no location for %x", ErrCorrupt, s.gen.index, from)
		}
		return first, err
	})
	if err == nil {
		ix.retained.blocks.add(b)
	}
	return b, err
}

// read reads a body into buf, which has the size of the body, and verifies its checksum.
func (r *retainedLog) read(g *retainedGeneration, l location, buf []byte) ([]byte, error) {
	name := g.files[l.file].name
	n, err := r.open.readAt(r.fs, r.dir, name, buf, int64(l.offset))
	switch {
	case n == len(buf) && crc32.Checksum(buf, castagnoli) == l.checksum:
		return buf, nil
	case n == len(buf):
		err = errors.New("checksum does not match")
	case !errors.Is(err, io.EOF) && !isNotExist(err):
		return nil, fmt.Errorf("read the retained segment %s: %w", name, err)
	}
	return nil, r.damage.report(&fileError{path: r.fs.PathJoin(r.dir, name), cause: fmt.Errorf("retained segment at offset %d: %w", l.offset, err)})
}

// cachedBlocks is the number of positions in retained generations that can be read in turns without
// a lookup in Pebble.
const cachedBlocks = 32

// A blockCache holds the most recently loaded location blocks.
type blockCache struct {
	mu     sync.Mutex
	blocks []*locationBlock // newest first
}

func (c *blockCache) find(g *retainedGeneration, key []byte) *locationBlock {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.blocks {
		if b.gen == g && b.covers(key) {
			return b
		}
	}
	return nil
}

func (c *blockCache) add(b *locationBlock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blocks = slices.Insert(c.blocks[:min(len(c.blocks), cachedBlocks-1)], 0, b)
}

func (c *blockCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blocks = nil
}

// idleSegments is the number of retained segments that stay open between reads.
const idleSegments = 8

// A fileCache keeps recently read files open. A reader takes its file out of the cache, so that no
// other goroutine can close it during the read.
type fileCache struct {
	mu   sync.Mutex
	idle []namedFile // least recently used first
}

type namedFile struct {
	name string
	vfs.File
}

func (c *fileCache) readAt(fs vfs.FS, dir, name string, buf []byte, offset int64) (int, error) {
	f := c.take(name)
	if f == nil {
		var err error
		if f, err = fs.Open(fs.PathJoin(dir, name)); err != nil {
			return 0, err
		}
	}
	n, err := f.ReadAt(buf, offset)
	if n < len(buf) { // the next read opens the file again, because an operator may put the complete one back
		_ = f.Close() // the file was only read
	} else {
		c.put(namedFile{name, f})
	}
	return n, err
}

func (c *fileCache) take(name string) vfs.File {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, f := range slices.Backward(c.idle) {
		if f.name == name {
			c.idle = slices.Delete(c.idle, i, i+1)
			return f.File
		}
	}
	return nil
}

func (c *fileCache) put(f namedFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, f)
	c.trimLocked(idleSegments)
}

func (c *fileCache) closeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trimLocked(0)
}

// trimLocked closes the least recently used files until at most n are open.
func (c *fileCache) trimLocked(n int) {
	excess := max(len(c.idle)-n, 0)
	for _, f := range c.idle[:excess] {
		_ = f.Close() // the file was only read
	}
	c.idle = slices.Delete(c.idle, 0, excess)
}
