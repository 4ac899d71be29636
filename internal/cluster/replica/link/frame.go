package link

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// Frame format, with big-endian integers:
//
//	u16 size      of the fragment, 0 to 65,535
//	u8  class     0 to 2; or 0xff: keep-alive, without a fragment;
//	              or 0xfe: the sender's hello has changed, and the fragment is
//	              an empty string and the hello, as in the handshake
//	u8  flags     bit 0: first fragment of a payload; bit 1: last fragment;
//	              bit 2: the fragment starts with the payload's length as a u32
//	              (only with bit 0 and without bit 1)
//	u32 CRC-32C   of the four bytes above and the fragment
//	…   fragment
//
// A long payload is split into fragments. The fragments of one class are sent in order, but
// fragments of other classes may come between them.
const (
	frameHeader    = 8
	maxFragment    = 1<<16 - 1 - frameHeader
	flagFirst      = 1
	flagLast       = 2
	flagLength     = 4
	lengthBytes    = 4
	maxPrealloc    = 1<<20 + 1<<16 // bytes; fits one log entry with its framing
	keepAliveFrame = 0xff
	helloFrame     = 0xfe
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrFrame is returned for a malformed frame.
var ErrFrame = errors.New("malformed frame")

// appendFrame appends a complete frame.
func appendFrame(b []byte, class byte, flags byte, fragment []byte) []byte {
	return seal(append(beginFrame(b, class, flags, len(fragment)), fragment...), len(b))
}

// beginFrame appends a frame header. The caller appends size bytes and then calls seal.
func beginFrame(b []byte, class byte, flags byte, size int) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(size)), class, flags, 0, 0, 0, 0)
}

// seal writes the checksum of the frame that starts at b[at].
func seal(b []byte, at int) []byte {
	sum := crc32.Update(crc32.Checksum(b[at:at+4], castagnoli), castagnoli, b[at+frameHeader:])
	binary.BigEndian.PutUint32(b[at+4:], sum)
	return b
}

// A frameReader reassembles payloads from frames.
type frameReader struct {
	r    *bufio.Reader
	max  int // maximum payload size in bytes
	part [classes][]byte
	open [classes]bool
	want [classes]int // announced payload size; 0 if not announced
}

// next reads one frame. It returns the payload that the frame completes, or nil.
func (f *frameReader) next() (Class, []byte, error) {
	h, err := f.r.Peek(frameHeader)
	if err != nil {
		if len(h) > 0 && errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	size, class, flags := int(binary.BigEndian.Uint16(h)), h[2], h[3]
	sum, want := crc32.Checksum(h[:4], castagnoli), binary.BigEndian.Uint32(h[4:])
	if !valid(class, flags, size) {
		return 0, nil, fmt.Errorf("%w: class %d, flags %#x", ErrFrame, class, flags)
	}
	_, _ = f.r.Discard(frameHeader) // never fails after Peek
	if class == keepAliveFrame {
		if sum != want {
			return 0, nil, errSum
		}
		return 0, nil, nil
	}
	if class == helloFrame {
		fragment, err := f.fragment(nil, size, sum, want)
		return helloFrame, fragment, err
	}
	return f.join(Class(class), flags, size, sum, want)
}

func valid(class, flags byte, size int) bool {
	switch class {
	case keepAliveFrame:
		return flags == 0 && size == 0
	case helloFrame:
		return flags == 0 && size <= maxBlock
	}
	if flags == flagFirst|flagLength {
		return class < byte(classes) && size > lengthBytes
	}
	return class < byte(classes) && flags <= flagFirst|flagLast
}

var errSum = fmt.Errorf("%w: wrong checksum", ErrFrame)

// join reads a fragment and appends it to the partial payload of its class.
func (f *frameReader) join(c Class, flags byte, size int, sum, want uint32) (Class, []byte, error) {
	if first := flags&flagFirst != 0; first == f.open[c] {
		return 0, nil, fmt.Errorf("%w: fragments of class %d out of order", ErrFrame, c)
	}
	if len(f.part[c])+size > f.max {
		return 0, nil, f.tooLong()
	}
	if announced := f.want[c]; announced != 0 && len(f.part[c])+size > announced {
		return 0, nil, f.lengthMismatch(c, len(f.part[c])+size)
	}
	if flags&flagLength != 0 {
		var err error
		if sum, err = f.length(c, sum); err != nil {
			return 0, nil, err
		}
		size -= lengthBytes
	}
	payload, err := f.fragment(f.part[c], size, sum, want)
	if err != nil {
		return 0, nil, err
	}
	if f.open[c] = flags&flagLast == 0; f.open[c] {
		f.part[c] = payload
		return 0, nil, nil
	}
	if announced := f.want[c]; announced != 0 && announced != len(payload) {
		return 0, nil, f.lengthMismatch(c, len(payload))
	}
	f.part[c], f.want[c] = nil, 0
	return c, payload, nil
}

// length reads the announced payload size and adds it to the checksum. It preallocates the payload
// to avoid copies, but no more than maxPrealloc, because the data may never arrive.
func (f *frameReader) length(c Class, sum uint32) (uint32, error) {
	b, err := f.r.Peek(lengthBytes)
	if err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint32(b)
	sum = crc32.Update(sum, castagnoli, b)
	_, _ = f.r.Discard(lengthBytes) // never fails after Peek
	switch {
	case int64(n) > int64(f.max):
		return 0, f.tooLong()
	case n <= maxFragment:
		return 0, fmt.Errorf("%w: several fragments for a payload of %d bytes", ErrFrame, n)
	}
	f.part[c], f.want[c] = make([]byte, 0, min(int(n), maxPrealloc)), int(n)
	return sum, nil
}

func (f *frameReader) lengthMismatch(c Class, n int) error {
	return fmt.Errorf("%w: payload has %d bytes, but %d were announced", ErrFrame, n, f.want[c])
}

func (f *frameReader) tooLong() error {
	return fmt.Errorf("%w: payload exceeds %d bytes", ErrFrame, f.max)
}

// fragment reads size bytes, appends them to part, and verifies the checksum.
func (f *frameReader) fragment(part []byte, size int, sum, want uint32) ([]byte, error) {
	have := len(part)
	if part == nil {
		part = make([]byte, 0, size)
	}
	part = slices.Grow(part, size)[:have+size]
	if _, err := io.ReadFull(f.r, part[have:]); err != nil {
		return nil, err
	}
	if crc32.Update(sum, castagnoli, part[have:]) != want {
		return nil, errSum
	}
	return part, nil
}
