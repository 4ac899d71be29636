package store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"sync"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// A large body is spilled to a file of its own, because Pebble's memory grows with its largest value. The copies for the
// subscribers of a topic are hard links to that file. The body is thus written once, and the file system counts its users.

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
	path     string
	checksum uint32
}

// writtenBodies has the latest file of each body that was spilled recently.
type writtenBodies struct {
	mu     sync.Mutex
	last   uint64 // the number of the latest file
	latest map[bodyAddress]writtenBody
}

// next returns the number for a new file, and the body's earlier file, if any.
func (w *writtenBodies) next(body bodyAddress) (number uint64, earlier writtenBody) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last++
	return w.last, w.latest[body]
}

func (w *writtenBodies) remember(body bodyAddress, file writtenBody) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.latest == nil || len(w.latest) >= maxWrittenBodies {
		w.latest = map[bodyAddress]writtenBody{}
	}
	w.latest[body] = file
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
	number, earlier := s.written.next(address)
	f := bodyFile{number, len(body), earlier.checksum}
	path := s.bodyPath(ix, key, f)
	err := s.o.FS.MkdirAll(s.bodyDir(ix, key), 0o750)
	if err == nil && (earlier.path == "" || s.o.FS.Link(earlier.path, path) != nil) { // a file can have only so many links
		f.checksum, err = crc32.Checksum(body, castagnoli), s.createBody(path, body)
	}
	switch {
	case isNoSpace(err):
		return bodyFile{}, errSpillDiskFull
	case err != nil:
		return bodyFile{}, err
	}
	s.written.remember(address, writtenBody{path, f.checksum})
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
	if _, err = io.CopyN(file, bytes.NewReader(body), int64(len(body))); err == nil { // a vfs.File may change what it writes
		_, err = file.SyncTo(int64(len(body))) // starts the write, because unwritten pages count against a container's memory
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
		s.warnUnremoved(s.o.FS.Remove(s.bodyPath(ix, key, f)))
	}
}

// endList removes the directory of a list that has become empty.
func (s *Spill) endList(ix *index, key uint64, l *spillList) {
	if l.hasFiles {
		s.warnUnremoved(s.o.FS.RemoveAll(s.bodyDir(ix, key)))
	}
}

func (s *Spill) warnUnremoved(err error) {
	if err != nil {
		s.o.Logger.Warn("cannot remove the body of a spilled message", "err", err)
	}
}
