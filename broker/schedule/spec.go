package schedule

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/quorate/quorate/varint"
)

// specVersion is the first byte of an encoded plan.
const specVersion = 1

// ErrSpec is returned for an encoded plan that cannot be read.
var ErrSpec = errors.New("unreadable plan of a scheduled message")

// Append encodes the plan:
//
//	version:1, varints: delay, period, repeat, length of cron, cron, left, next
//	time of cron, number of series, and of each its next time and what is left
//
// Numbers are zigzag varints. It has at most 2 KiB.
func (p *Plan) Append(b []byte) []byte {
	b = append(b, specVersion)
	for _, v := range []int64{p.Delay, p.Period, int64(p.Repeat), int64(len(p.Cron))} {
		b = binary.AppendVarint(b, v)
	}
	b = append(b, p.Cron...)
	for _, v := range []int64{int64(p.left), p.cronNext, int64(len(p.bursts))} {
		b = binary.AppendVarint(b, v)
	}
	for _, s := range p.bursts {
		b = binary.AppendVarint(binary.AppendVarint(b, s.next), int64(s.left))
	}
	return b
}

// Decode reads what Append gives.
func Decode(b []byte) (*Plan, error) {
	d := &varint.Reader{B: b}
	if v := d.Byte(); v != specVersion {
		return nil, fmt.Errorf("%w: version %d, this one knows %d", ErrSpec, v, specVersion)
	}
	r := Request{Delay: d.Varint(), Period: d.Varint(), Repeat: readCount(d)}
	r.Cron = readCron(d)
	left, cronNext, n := readCount(d), d.Varint(), d.Varint()
	if d.Bad || n < 0 || n > maxBursts || cronNext < 0 || left < -1 {
		return nil, fmt.Errorf("%w: %d bytes", ErrSpec, len(b))
	}
	p, err := New(r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSpec, err)
	}
	p.left, p.cronNext = left, cronNext
	for range n {
		p.bursts = append(p.bursts, burst{d.Varint(), readCount(d)})
	}
	if d.Bad || len(d.B) > 0 {
		return nil, fmt.Errorf("%w: %d bytes", ErrSpec, len(b))
	}
	return p, nil
}

// count reads a number that is small.
func readCount(d *varint.Reader) int {
	v := d.Varint()
	if int64(int32(v)) != v {
		d.Bad = true
	}
	return int(int32(v))
}

func readCron(d *varint.Reader) string {
	n := d.Varint()
	if n > MaxCron { // a length below 0 is more than there is
		d.Bad = true
	}
	return string(d.Take(uint64(n)))
}
