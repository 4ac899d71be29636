package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
)

// use returns the index and a copy of a list's metadata. The index is nil if the list does not
// exist. Otherwise the caller must call users.Done on it.
func (s *Spill) use(key uint64) (*index, spillList, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resetIfFailedLocked()
	l := s.mu.lists[key]
	if l == nil {
		return nil, spillList{}, nil
	}
	ix, err := s.useLocked()
	return ix, *l, err
}

// Load returns, in order, up to n messages of a list that follow the given position. Their headers
// and bodies total at most maxBytes, except that the first message is always returned. The messages
// stay in the list, and the caller owns the slices. For a list that was lost, Load returns a
// SpillLostError once.
func (s *Spill) Load(key uint64, after SpillPlace, n, maxBytes int) ([]Spilled, error) {
	if n <= 0 {
		return nil, nil
	}
	ix, l, err := s.use(key)
	if lost := s.takeLost(key); lost != nil {
		if ix != nil {
			ix.users.Done()
		}
		return nil, lost
	}
	if err != nil {
		return nil, fmt.Errorf("spill: %w", err)
	}
	if ix == nil {
		return nil, nil
	}
	defer ix.users.Done()
	lo := afterSpillKey(key, after)
	if after.Less(l.head) {
		lo = spillKey(key, l.head)
	}
	out, err := s.read(ix, key, lo, n, maxBytes)
	if err != nil {
		s.discard(ix, err)
		if lost := s.takeLost(key); lost != nil {
			return nil, lost
		}
		return nil, fmt.Errorf("spill: %w", err)
	}
	return out, nil
}

// afterSpillList returns the end of a list's key range.
func afterSpillList(key uint64) []byte { return after(binary.BigEndian.AppendUint64(nil, key)) }

// read reads the messages of a list from the key lo on, within the limits of Load.
func (s *Spill) read(ix *index, key uint64, lo []byte, n, maxBytes int) (out []Spilled, err error) {
	var size int64
	err = scan(ix.db, lo, afterSpillList(key), func(k, v []byte) error {
		value, err := decodeSpilled(v)
		if err != nil {
			return err
		}
		if size += value.size(); len(out) == n || len(out) > 0 && size > int64(maxBytes) {
			return errStopScan
		}
		m := Spilled{Header: slices.Clone(value.header), Body: slices.Clone(value.body)} // the body outlives the encoded header
		if m.Place, err = spillPlaceOf(k); err == nil && value.file.size > 0 {
			m.Body, err = s.readBody(ix, key, value.file)
		}
		if errors.Is(err, fs.ErrNotExist) && wasRemoved(ix, k) {
			return nil
		}
		out = append(out, m)
		return err
	})
	if err != nil && !errors.Is(err, errStopScan) {
		return nil, err
	}
	return out, nil
}

// wasRemoved reports whether a concurrent call has removed the message with the key k.
func wasRemoved(ix *index, k []byte) bool {
	return scan(ix.db, k, append(slices.Clone(k), 0), func(_, _ []byte) error { return errStopScan }) == nil
}

// A spilledValue is the record of a message in the index; see spillKeyLen.
type spilledValue struct {
	file         bodyFile
	header, body []byte
}

// spilledSize returns the bytes with which a message counts against the limit.
func spilledSize(header, body int) int64 { return int64(1 + stringLen(header) + body) }

func (v *spilledValue) size() int64 { return spilledSize(len(v.header), len(v.body)+v.file.size) }

func encodeSpilled(f bodyFile, header, body []byte) []byte {
	v := binary.AppendUvarint(make([]byte, 0, 4*binary.MaxVarintLen64+len(header)+len(body)), uint64(f.size))
	if f.size > 0 {
		v = binary.AppendUvarint(binary.AppendUvarint(v, f.number), uint64(f.checksum))
	}
	return append(append(binary.AppendUvarint(v, uint64(len(header))), header...), body...)
}

func decodeSpilled(b []byte) (v spilledValue, err error) {
	r := newReader(b)
	if size := r.Uvarint(); size > math.MaxInt32 {
		return v, fmt.Errorf("%w: spilled body of %d bytes", ErrCorrupt, size)
	} else if size > 0 {
		v.file = bodyFile{size: int(size), number: r.Uvarint(), checksum: uint32(r.Uvarint())}
	}
	v.header = r.bytes(len(b))
	v.body = r.B
	return v, r.err()
}

// Remove removes messages from a list and ignores positions without a message. It sorts places in
// place. Adjacent messages are deleted as one range, so removing messages from the front is cheap
// even for a long list. After an error, the list is unchanged.
func (s *Spill) Remove(key uint64, places ...SpillPlace) error {
	if len(places) == 0 {
		return nil
	}
	ix, l, err := s.use(key)
	if err != nil {
		return fmt.Errorf("spill: %w", err)
	}
	c := spillRemoval{key: key, head: l.head}
	if ix != nil {
		defer ix.users.Done()
		slices.SortFunc(places, comparePlaces)
		switch err := c.remove(ix, places); {
		case isShortage(err):
			return fmt.Errorf("spill: %w", err)
		case err != nil:
			s.discard(ix, err)
		case c.n == l.n:
			s.endList(ix, key, &l)
		default:
			s.removeBodies(ix, key, c.files...)
		}
	}
	s.removed(key, &c, uint64(len(places)))
	return nil
}

func comparePlaces(a, b SpillPlace) int {
	switch {
	case a.Less(b):
		return -1
	case b.Less(a):
		return 1
	}
	return 0
}

func (s *Spill) removed(key uint64, c *spillRemoval, requested uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.mu.lists[key]
	if l == nil {
		if lost := s.mu.lost[key]; lost != nil { // the caller had read these messages before the failure
			lost.Messages -= min(lost.Messages, requested)
		}
		return
	}
	l.head = c.head
	l.n -= c.n
	l.bytes -= c.bytes
	for _, f := range c.files {
		l.fileBytes -= int64(f.size)
	}
	if l.n == 0 {
		c.bytes += l.bytes
		delete(s.mu.lists, key)
	}
	s.freeLocked(c.bytes)
}

// Drop removes a list.
func (s *Spill) Drop(key uint64) error {
	ix, l, err := s.use(key)
	if err == nil && ix != nil {
		if err = ix.db.DeleteRange(spillKey(key, l.head), afterSpillList(key), noSync); err == nil {
			s.endList(ix, key, &l)
		}
		ix.users.Done()
	}
	if err != nil {
		return fmt.Errorf("spill: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.lost, key)
	if l := s.mu.lists[key]; l != nil {
		delete(s.mu.lists, key)
		s.freeLocked(l.bytes)
	}
	return nil
}
