package store

import (
	"encoding/binary"
	"fmt"
)

// defaultSentIDs is the number of message IDs remembered until a LimitIDs operation changes it. The
// limit is part of the replicated state.
const defaultSentIDs = 20_000

// sentIDs holds the IDs of the most recent messages, for duplicate detection. The IDs are numbered
// in log order and evicted oldest first, so every node remembers the same IDs.
type sentIDs struct {
	idCounters
	byID     map[string]struct{}
	families map[string]int // the number of IDs in each family; see Variant
	order    []string       // the IDs, starting with number first
}

// idCounters is the part of sentIDs that the meta record stores.
type idCounters struct {
	first, next uint64 // the IDs numbered first to next-1 are remembered
	limit       uint64
}

func newSentIDs() sentIDs {
	return sentIDs{limit: defaultSentIDs, byID: make(map[string]struct{}), families: make(map[string]int)}
}

func (s *sentIDs) has(id []byte) bool {
	_, ok := s.byID[string(id)]
	return ok
}

// add remembers a new ID.
func (s *sentIDs) add(id string) {
	s.insert(id)
	s.next++
	s.evict()
}

func (s *sentIDs) insert(id string) {
	s.byID[id] = struct{}{}
	s.order = append(s.order, id)
	if f, ok := familyOf(id); ok {
		s.families[f]++
	}
}

// evict forgets the oldest IDs above the limit.
func (s *sentIDs) evict() {
	for uint64(len(s.order)) > s.limit {
		delete(s.byID, s.order[0])
		if f, ok := familyOf(s.order[0]); ok {
			if s.families[f]--; s.families[f] == 0 {
				delete(s.families, f)
			}
		}
		s.order[0] = ""
		s.order = s.order[1:]
		s.first++
	}
}

// sentIDMemory is the memory overhead of one remembered ID.
const sentIDMemory = 64

// admitID remembers an ID and charges its memory to the active generation.
func (s *Store) admitID(id []byte) {
	s.mu.sentIDs.add(string(id))
	s.mu.active.memory += sentIDMemory + int64(len(id))
}

// sealedIDs holds the message IDs that a generation added, except those that were evicted before
// the generation closed.
type sealedIDs struct {
	idCounters
	from  uint64 // number of order[0]
	order []string
}

// seal returns a copy of the remembered message IDs whose number is at least from.
func (s *sentIDs) seal(from uint64) sealedIDs {
	from = max(from, s.first)
	return sealedIDs{s.idCounters, from, append([]string(nil), s.order[from-s.first:]...)}
}

func appendSentIDKey(b []byte, n uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, keySentID), n)
}

// sentIDs writes the IDs that the generation added and deletes the evicted IDs.
func (f *flush) sentIDs() {
	ids := &f.sl.ids
	if f.sl.gen.firstID < ids.first {
		f.delRange([]byte{keySentID}, appendSentIDKey(nil, ids.first))
	}
	for i, id := range ids.order {
		f.v = append(append(f.v[:0], recordVersion), id...)
		f.set(appendSentIDKey(nil, ids.from+uint64(i)), f.v)
	}
}

func decodeSentID(b []byte) (string, error) {
	r := newReader(b)
	r.version()
	if len(r.B) > MaxSentID {
		r.fail("message ID of %d bytes", len(r.B))
	}
	return string(r.B), r.err()
}

// readSentIDs reads the remembered IDs. Their counters must already have been read from the meta
// record.
func readSentIDs(r indexReader, st *state) error {
	ids := &st.sentIDs
	n := ids.first
	err := scan(r, []byte{keySentID}, []byte{keySentID + 1}, func(k, v []byte) error {
		id, err := decodeSentID(v)
		if err != nil {
			return fmt.Errorf("message ID: %w", err)
		}
		if len(k) != 9 || binary.BigEndian.Uint64(k[1:]) != n {
			return fmt.Errorf("%w: message ID has key %x, expected number %d", ErrCorrupt, k, n)
		}
		ids.insert(id)
		n++
		return nil
	})
	if err == nil && n != ids.next {
		err = fmt.Errorf("%w: message IDs end at number %d, expected %d", ErrCorrupt, n, ids.next)
	}
	return err
}
