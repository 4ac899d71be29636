package backup

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
)

// A rateLimiter limits the rate of reads. After a slow period it does not read faster to catch up,
// because the node or the disk was busy and a burst would add to the load.
type rateLimiter struct {
	rate int64      // bytes per second; 0 means no limit
	mu   sync.Mutex // held during a read
	next time.Time  // earliest time of the next read

	read func(n int) // if set, it is called with the bytes of each read
}

// progress returns a rateLimiter for copying files that reports progress to o.Tell. skip counts a
// file that needs no copying.
func (o Options) progress(files []File) (p *rateLimiter, skip func(File)) {
	p = &rateLimiter{rate: o.Rate}
	if o.Tell == nil {
		return p, func(File) {}
	}
	var all, done int64
	for _, f := range files {
		all += f.Size
	}
	add := func(n int64) {
		done += n
		o.Tell(min(done, all), all)
	}
	p.read = func(n int) { add(int64(n)) }
	return p, func(f File) { add(f.Size) }
}

// slack is the timer delay that the limiter makes up for, so that late timers do not lower the rate.
const slack = 20 * time.Millisecond

func (p *rateLimiter) reader(ctx context.Context, r io.Reader) io.Reader {
	return &limitedReader{ctx, p, r}
}

type limitedReader struct {
	ctx context.Context
	p   *rateLimiter
	r   io.Reader
}

// Read implements io.Reader.
func (r *limitedReader) Read(b []byte) (int, error) {
	return r.p.pace(r.ctx, func() (int, error) { return r.r.Read(b) })
}

// A limitedFS limits the rate at which the blocks of tables are read.
type limitedFS struct {
	vfs.FS
	p *rateLimiter
}

// Open implements vfs.FS.
func (l limitedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := l.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return limitedFile{f, l.p}, nil
}

type limitedFile struct {
	vfs.File
	p *rateLimiter
}

// ReadAt implements io.ReaderAt.
func (f limitedFile) ReadAt(b []byte, offset int64) (int, error) {
	return f.p.pace(context.Background(), func() (int, error) { return f.File.ReadAt(b, offset) })
}

// pace calls read when the rate allows it.
func (p *rateLimiter) pace(ctx context.Context, read func() (int, error)) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.read != nil {
		defer func() { p.read(n) }()
	}
	if p.rate <= 0 {
		return read()
	}
	now := time.Now()
	if early := p.next.Sub(now); early > 0 {
		if err := timing.Sleep(ctx, early); err != nil {
			return 0, err
		}
	} else if early < -slack {
		p.next = now.Add(-slack)
	}
	n, err = read()
	p.next = p.next.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	return n, err
}
