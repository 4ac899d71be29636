package backup

import (
	"context"
	"io"
	"time"
)

// A pace lets bytes through at a rate. Time that was lost is not made up for: the node and the disk were busy then, and a
// burst would be in their way.
type rateLimiter struct {
	rate int64     // bytes a second; 0: no limit
	next time.Time // when the next bytes may come

	read func(n int) // if set, it is called with the bytes of each read
}

// progress returns a pace for copying files that reports to o.Tell. skip counts a file that needs no copying.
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

// slack is how late a timer may be without a loss of speed.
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
