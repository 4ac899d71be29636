package store

import (
	"encoding/binary"
	"errors"
	"fmt"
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
	out, err := readSpilled(ix, lo, afterSpillList(key), n, maxBytes)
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

// readSpilled reads the messages in a key range, within the limits of Load.
func readSpilled(ix *index, lo, hi []byte, n, maxBytes int) (out []Spilled, err error) {
	size, missing := 0, 0 // missing counts the unread bytes of the last body
	err = scan(ix.db, lo, hi, func(k, v []byte) error {
		if len(k) > spillKeyLen {
			if missing > 0 { // otherwise the part belongs to a concurrent Append
				m := &out[len(out)-1]
				m.Body, missing = append(m.Body, v...), missing-len(v)
			}
			return nil
		}
		rest, first := splitSpilled(v)
		if size += len(v) + rest; missing != 0 || len(out) == n || len(out) > 0 && size > maxBytes {
			return errStopScan
		}
		m, err := decodeSpilled(k, first, rest)
		out, missing = append(out, m), rest
		return err
	})
	if err != nil && !errors.Is(err, errStopScan) {
		return nil, err
	}
	if missing != 0 {
		return nil, fmt.Errorf("%w: a spilled body lacks %d bytes", ErrCorrupt, missing)
	}
	return out, nil
}

// splitSpilled splits the value of a message into the size of its remaining parts, and the bytes after that size.
func splitSpilled(v []byte) (rest int, first []byte) {
	size, n := binary.Uvarint(v)
	if n <= 0 || size > math.MaxInt32 {
		return 0, nil // decodeSpilled reports the damage
	}
	return int(size), v[n:]
}

// decodeSpilled returns a message whose body has capacity for rest more bytes.
func decodeSpilled(k, v []byte, rest int) (m Spilled, err error) {
	if m.Place, err = spillPlaceOf(k); err != nil {
		return m, err
	}
	r := newReader(v)
	m.Header = slices.Clone(r.bytes(len(v)))
	m.Body = append(make([]byte, 0, len(r.B)+rest), r.B...) // a separate copy, because the body outlives the encoded header
	return m, r.err()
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
		slices.SortFunc(places, comparePlaces)
		if err = c.remove(ix, places); err != nil {
			s.discard(ix, err)
		}
		ix.users.Done()
	}
	if isShortage(err) {
		return fmt.Errorf("spill: %w", err)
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
		err = ix.db.DeleteRange(spillKey(key, l.head), afterSpillList(key), noSync)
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
