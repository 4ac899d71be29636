// Package scrub reads stored files at a limited rate, so that damage is found before a client needs
// the data. The packages that own the files list them and check their formats.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
)

// chunkSize is the number of bytes that are read at once, and between two pauses.
const chunkSize = 256 << 10

// A pass is busySlowdown times slower while the log grows by more than busyEntries per second.
const busyEntries, busySlowdown = 50, 4

// A Pass is one reading of a node's data. It is not safe for concurrent use.
type Pass struct {
	ctx    context.Context
	rate   int64
	report func(path string, err error)

	unpaid  int64     // bytes since the last pause
	resumed time.Time // end of the last pause
	buf     []byte

	position func() uint64 // may be nil
}

// YieldTo makes the pass slower while the node is busy. position returns the end of the node's log.
func (p *Pass) YieldTo(position func() uint64) { p.position = position }

// pause waits for d, or longer if the node is busy during that time.
func (p *Pass) pause(d time.Duration) {
	if p.position != nil {
		before := p.position()
		if timing.Sleep(p.ctx, d) != nil || p.position() <= before+uint64(busyEntries*d/time.Second) {
			return
		}
		d *= busySlowdown - 1
	}
	_ = timing.Sleep(p.ctx, d)
}

// NewPass returns a Pass that reads at most rate bytes per second until ctx is done. It calls report
// for each damaged or missing file.
func NewPass(ctx context.Context, rate int64, report func(path string, err error)) *Pass {
	return &Pass{ctx: ctx, rate: rate, report: report, resumed: time.Now()}
}

// Pace accounts for n bytes and pauses to keep the rate. It fails when the pass is canceled.
func (p *Pass) Pace(n int) error {
	if p.unpaid += int64(n); p.unpaid < chunkSize {
		return p.ctx.Err()
	}
	if early := time.Duration(p.unpaid*int64(time.Second)/p.rate) - time.Since(p.resumed); early > 0 {
		p.pause(early)
	}
	p.unpaid, p.resumed = 0, time.Now()
	return p.ctx.Err()
}

// Check calls check with the file at path. The file is reported as damaged if it is missing or check
// fails, and needed then returns true. The owner may thus remove a file at any time.
// Check returns an error only if the state of the file remains unknown.
func (p *Pass) Check(fs vfs.FS, path string, needed func() bool, check func(*File) error) error {
	var err error
	for range 2 {
		f := &File{pass: p, fs: fs, path: path}
		if f.info, err = fs.Stat(path); f.accessible(err) {
			err = check(f)
		}
		switch {
		case p.ctx.Err() != nil:
			return p.ctx.Err()
		case err == nil || !needed():
			return nil
		case f.inaccessible != nil:
			return fmt.Errorf("scrub: %w", f.inaccessible)
		}
		if !platform.Is(err, syscall.EIO) && !errors.Is(err, os.ErrNotExist) {
			break // only these errors may be transient, and Pebble spends a second on each wrong checksum
		}
	}
	p.report(path, err)
	return nil
}

// A File reads from the disk rather than from the page cache, at the rate of its Pass. It is open
// only during a read, so it does not keep the space of a removed file.
type File struct {
	pass *Pass
	fs   vfs.FS
	path string
	info vfs.FileInfo

	inaccessible error  // an error that says nothing about the contents, such as a lack of descriptors
	chunk        []byte // nil before the first read
	offset       int64  // of chunk
}

func (f *File) accessible(err error) bool {
	if err != nil && !errors.Is(err, os.ErrNotExist) && !platform.Is(err, syscall.EIO) {
		f.inaccessible = err
	}
	return err == nil
}

// Size returns the size of the file at the start of the check.
func (f *File) Size() int64 { return f.info.Size() }

// Stat describes the file at the start of the check.
func (f *File) Stat() (vfs.FileInfo, error) { return f.info, nil }

// Close does nothing.
func (f *File) Close() error { return nil }

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(b []byte, offset int64) (n int, err error) {
	for n < len(b) {
		at := offset + int64(n)
		if at < f.offset || at >= f.offset+int64(len(f.chunk)) {
			if err := f.readChunk(at); err != nil {
				return n, err
			}
		}
		n += copy(b[n:], f.chunk[at-f.offset:])
	}
	return n, nil
}

func (f *File) readChunk(offset int64) error {
	file, err := f.FS().Open(f.path)
	if err != nil {
		return err
	}
	if f.pass.buf == nil {
		f.pass.buf = make([]byte, chunkSize)
	}
	n, err := file.ReadAt(f.pass.buf, offset)
	_ = file.Close() // the file was only read
	f.chunk, f.offset = f.pass.buf[:n], offset
	if err != nil && (n == 0 || !errors.Is(err, io.EOF)) {
		return err
	}
	return f.pass.Pace(n)
}

// FS returns a file system for a check that opens a small file by itself. Its reads come from the
// disk too, but are not paced.
func (f *File) FS() vfs.FS { return uncachedFS{f.fs, f} }

type uncachedFS struct {
	vfs.FS
	checked *File
}

func (fs uncachedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if fs.checked.accessible(err) && fs.checked.chunk == nil && file.Fd() != vfs.InvalidFd {
		platform.DropCache(file.Fd())
	}
	return file, err
}
