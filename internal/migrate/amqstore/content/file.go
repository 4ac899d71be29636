package content

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
)

// A File is a read-only file with a read-ahead buffer, which speeds up sequential reads.
type File struct {
	Path string
	Size int64

	f      *os.File
	start  int64
	buffer []byte
	err    error
}

// readAhead is the maximum number of bytes that a File reads ahead during a sequential scan.
const readAhead = 256 << 10

// Open opens a file for reading. All files of a store are opened here or with os.ReadFile.
func Open(path string) (*File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "open", Path: path, Err: errors.New("not a regular file")}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &File{Path: path, Size: info.Size(), f: f}, nil
}

// Close closes the file. Nothing was written, so there is no error to report.
func (f *File) Close() { _ = f.f.Close() }

// Err returns the first I/O error that a read of the file has encountered.
func (f *File) Err() error { return f.err }

// At returns the n bytes at offset. The slice is valid until the next read of f. At returns nil if
// the range is not within the file, or if the read fails.
func (f *File) At(offset, n int64) []byte {
	if offset < 0 || n < 0 || offset > f.Size || n > f.Size-offset {
		return nil
	}
	end := f.start + int64(len(f.buffer))
	if offset < f.start || offset+n > end || f.buffer == nil {
		ahead := int64(4096)
		if offset >= f.start && offset <= end+4096 {
			ahead = min(max(2*int64(len(f.buffer)), ahead), readAhead)
		}
		size := min(max(n, ahead), f.Size-offset)
		if f.buffer == nil || int64(cap(f.buffer)) < size || cap(f.buffer) > 4*readAhead {
			f.buffer = make([]byte, size)
		}
		f.start, f.buffer = offset, f.buffer[:size]
		if _, err := f.f.ReadAt(f.buffer, offset); err != nil {
			f.fail(err)
			return nil
		}
	}
	return f.buffer[offset-f.start:][:n]
}

func (f *File) fail(err error) {
	if f.buffer = nil; f.err == nil {
		f.err = err
	}
}

// Copy writes the n bytes at offset to a hash, without holding all of them in memory at once. It
// reports whether the range was readable.
func (f *File) Copy(to io.Writer, offset, n int64) bool {
	if n < 0 || n > f.Size-offset {
		return false
	}
	for n > 0 {
		b := f.At(offset, min(n, readAhead))
		if b == nil {
			return false
		}
		_, _ = to.Write(b) // writing to a hash cannot fail
		offset, n = offset+int64(len(b)), n-int64(len(b))
	}
	return true
}

// Index returns the offset of the first occurrence of pattern at or after offset, or -1.
func (f *File) Index(offset int64, pattern []byte) int64 {
	for n := int64(len(pattern)); f.Size-offset >= n; {
		b := f.At(offset, min(f.Size-offset, 4096))
		if b == nil {
			break
		}
		if i := bytes.Index(b, pattern); i >= 0 {
			return offset + int64(i)
		}
		offset += int64(len(b)) - n + 1
	}
	return -1
}

// DataEnd returns the offset after the last nonzero byte of the file. It returns from if all bytes
// at and after from are zero. The data can end before the file does, because ActiveMQ preallocates
// its files with zeros.
func (f *File) DataEnd(from int64) int64 {
	end := from
	for at := from; at < f.Size; at += readAhead {
		b := f.At(at, min(f.Size-at, readAhead))
		if bytes.Count(b, []byte{0}) < len(b) {
			end = at + int64(len(bytes.TrimRight(b, "\x00")))
		}
	}
	return end
}

// Files is a cache of open files with a bounded size.
type Files struct{ open map[string]*File }

const maxOpenFiles = 32

// Get returns an open file, which is valid until the next call. For a missing file it returns a
// *Damage.
func (c *Files) Get(path string) (*File, error) {
	if f := c.open[path]; f != nil {
		return f, nil
	}
	if c.open == nil || len(c.open) >= maxOpenFiles {
		c.Close()
		c.open = map[string]*File{}
	}
	f, err := Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &Damage{File: path, Reason: "the file is missing"}
	}
	if err == nil {
		c.open[path] = f
	}
	return f, err
}

// Close closes all files.
func (c *Files) Close() {
	for _, f := range c.open {
		f.Close()
	}
	c.open = nil
}
