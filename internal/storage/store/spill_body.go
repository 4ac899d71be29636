package store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A large body is spilled to a file of its own, because Pebble's memory grows with its largest value. The copies for the
// subscribers of a topic are hard links to that file. The body is thus written once.

const (
	// maxInlineBody is the size in bytes of the largest body that the index holds itself.
	maxInlineBody = 64 << 10
	// maxWrittenBodies is the number of bodies whose files the spill remembers. It covers all that fit into memory.
	maxWrittenBodies = 2048
)

// A bodyFile is the file of a spilled body. The zero value means that the body is in the index.
type bodyFile struct {
	number   uint64
	size     int
	checksum uint32
}

// A bodyAddress identifies a body without keeping it in memory.
type bodyAddress struct {
	start weak.Pointer[byte]
	size  int
}

// A writtenBody is a file with the content of a body. It may have been removed since.
type writtenBody struct {
	path string
	bodyFile
}

// spilledBodies is the state of the files of one index. All links to a file have its number as their name.
type spilledBodies struct {
	mu     sync.Mutex
	last   uint64                      // the highest number of a file
	latest map[bodyAddress]writtenBody // of the bodies that were spilled recently
	shared map[uint64]sharedFile       // by number
	saved  atomic.Int64                // the sum of sharedFile.saving for all further links
}

// A sharedFile has more than one link.
type sharedFile struct {
	further int
	saving  int64 // a further link counts as maxInlineBody, which keeps the number of links within bounds
}

// next returns the number for a new file, and the body's earlier file, if any.
func (b *spilledBodies) next(body bodyAddress) (number uint64, earlier writtenBody) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last++
	return b.last, b.latest[body]
}

// add records a new file, or a further link to one.
func (b *spilledBodies) add(body bodyAddress, file writtenBody, linked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shared == nil {
		b.shared = map[uint64]sharedFile{}
	}
	if b.latest == nil || len(b.latest) >= maxWrittenBodies {
		b.latest = map[bodyAddress]writtenBody{}
	}
	if b.latest[body] = file; linked {
		saving := int64(file.size - maxInlineBody)
		b.shared[file.number] = sharedFile{b.shared[file.number].further + 1, saving}
		b.saved.Add(saving)
	}
}

// release records that a link to a file is gone.
func (b *spilledBodies) release(number uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.shared[number]
	b.saved.Add(-f.saving)
	if f.further--; f.further > 0 {
		b.shared[number] = f
	} else {
		delete(b.shared, number)
	}
}

// bodyDir returns the directory for the files of a list.
func (s *Spill) bodyDir(ix *index, key uint64) string {
	return s.o.FS.PathJoin(ix.name, "bodies", strconv.FormatUint(key, 16))
}

func (s *Spill) bodyPath(ix *index, key uint64, f bodyFile) string {
	return s.o.FS.PathJoin(s.bodyDir(ix, key), strconv.FormatUint(f.number, 16))
}

// writeBody gives a body a file in the directory of a list. After an error, there is no such file.
func (s *Spill) writeBody(ix *index, key uint64, body []byte) (bodyFile, error) {
	address := bodyAddress{weak.Make(&body[0]), len(body)}
	number, earlier := ix.spilled.next(address)
	f, err := earlier.bodyFile, s.o.FS.MkdirAll(s.bodyDir(ix, key), 0o750)
	linked := err == nil && earlier.path != "" && s.o.FS.Link(earlier.path, s.bodyPath(ix, key, f)) == nil // a file can have only so many links
	if err == nil && !linked {
		f = bodyFile{number, len(body), crc32.Checksum(body, castagnoli)}
		err = s.createBody(s.bodyPath(ix, key, f), body)
	}
	switch {
	case isNoSpace(err):
		return bodyFile{}, errSpillDiskFull
	case err != nil:
		return bodyFile{}, err
	}
	ix.spilled.add(address, writtenBody{s.bodyPath(ix, key, f), f}, linked)
	return f, nil
}

func (s *Spill) createBody(path string, body []byte) error {
	if u, known := disk.DiskUsage(s.o.FS, s.dir); known && s.o.Spare != nil && u.AvailBytes < uint64(s.o.Spare())+uint64(len(body)) {
		return errSpillDiskFull
	}
	file, err := s.o.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.CopyN(file, bytes.NewReader(body), int64(len(body))) // a vfs.File may modify the buffer passed to Write
	if fd := file.Fd(); fd != vfs.InvalidFd {
		platform.StartWriteback(fd, 0, int64(len(body))) // unwritten pages count against a container's memory
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, s.o.FS.Remove(path))
	}
	return nil
}

func (s *Spill) readBody(ix *index, key uint64, f bodyFile) ([]byte, error) {
	path := s.bodyPath(ix, key, f)
	file, err := s.o.FS.Open(path)
	if err != nil {
		return nil, err
	}
	body := make([]byte, f.size)
	_, err = io.ReadFull(file, body)
	if err == nil && crc32.Checksum(body, castagnoli) != f.checksum {
		err = fmt.Errorf("%w: %s has a wrong checksum", ErrCorrupt, path)
	}
	return body, errors.Join(err, file.Close())
}

// removeBodies removes files of a list. A file that stays goes with the list's directory, or with the index.
func (s *Spill) removeBodies(ix *index, key uint64, files ...bodyFile) {
	for _, f := range files {
		err := s.o.FS.Remove(s.bodyPath(ix, key, f))
		if s.warnUnremoved(err); err == nil {
			ix.spilled.release(f.number)
		}
	}
}

// endList removes the directory of a list that has become empty.
func (s *Spill) endList(ix *index, key uint64, l *spillList) {
	if !l.hasFiles {
		return
	}
	names, err := s.o.FS.List(s.bodyDir(ix, key))
	for _, name := range names {
		if number, err := strconv.ParseUint(name, 16, 64); err == nil {
			ix.spilled.release(number)
		}
	}
	if !isNotExist(err) {
		s.warnUnremoved(errors.Join(err, s.o.FS.RemoveAll(s.bodyDir(ix, key))))
	}
}

func (s *Spill) warnUnremoved(err error) {
	if err != nil {
		s.o.Logger.Warn("cannot remove the body of a spilled message", "err", err)
	}
}
