package schedule

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/varint"
)

// specVersion is the first byte of an encoded plan.
const specVersion = 1

// ErrSpec is returned for an encoded plan that cannot be decoded.
var ErrSpec = errors.New("cannot decode the schedule of a scheduled message")

// Append appends the encoded plan to b:
//
//	version:1, then varints: delay, period, repeat, length of cron, cron, remaining repeats,
//	next cron time, number of series, and for each series its next time and remaining repeats
//
// Numbers are zigzag varints. The encoding is at most 2 KiB.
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

// Decode decodes a plan that was encoded by Append.
func Decode(b []byte) (*Plan, error) {
	d := &varint.Reader{B: b}
	if v := d.Byte(); v != specVersion {
		return nil, fmt.Errorf("%w: version %d, this release supports %d", ErrSpec, v, specVersion)
	}
	r := Request{Delay: d.Varint(), Period: d.Varint(), Repeat: readCount(d)}
	r.Cron = readCron(d)
	left, cronNext, n := readCount(d), d.Varint(), d.Varint()
	badBursts, badProgress := n < 0 || n > maxBursts, cronNext < 0 || left < -1
	if d.Bad || badBursts || badProgress {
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

// readCount reads a number that must fit in an int32.
func readCount(d *varint.Reader) int {
	v := d.Varint()
	if int64(int32(v)) != v {
		d.Bad = true
	}
	return int(int32(v))
}

func readCron(d *varint.Reader) string {
	n := d.Varint()
	if n > MaxCron { // a negative length needs no check: it converts to a huge uint64, which Take rejects
		d.Bad = true
	}
	return string(d.Take(uint64(n)))
}
