package backup

import (
	"context"
	"io"
	"time"
)

// A rateLimiter limits the rate of reads. After a slow period it does not read faster to catch up,
// because the node or the disk was busy and a burst would add to the load.
type rateLimiter struct {
	rate int64     // bytes per second; 0 means no limit
	next time.Time // earliest time of the next read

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
func (r *limitedReader) Read(b []byte) (n int, err error) {
	p := r.p
	if p.read != nil {
		defer func() { p.read(n) }()
	}
	if p.rate <= 0 {
		return r.r.Read(b)
	}
	now := time.Now()
	if early := p.next.Sub(now); early > 0 {
		select {
		case <-time.After(early):
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		}
	} else if early < -slack {
		p.next = now.Add(-slack)
	}
	n, err = r.r.Read(b)
	p.next = p.next.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	return n, err
}
