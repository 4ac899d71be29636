package store

import (
	"slices"
	"strings"
)

const variantSeparator = "\x01"

// Variant returns a producer name or message ID that belongs to a family. Duplicate detection treats
// variants as unrelated keys, but HasVariant finds them. family must not contain the byte 1.
func Variant(family, key string) string { return family + variantSeparator + key }

func familyOf(key string) (family string, ok bool) {
	family, _, ok = strings.Cut(key, variantSeparator)
	return family, ok && family != ""
}

// HasVariant reports whether duplicate detection remembers the sequence number for a producer of the
// family producer, or a message ID of the family id.
func (s *Store) HasVariant(producer string, sequence uint64, id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.sentIDs.families[id] > 0 || slices.ContainsFunc(s.mu.producers.families[producer], func(w *window) bool { return w.seen(sequence) })
}

// HasSequence reports whether duplicate detection tracks the producer, and whether it has seen the
// sequence number.
func (s *Store) HasSequence(producer string, sequence uint64) (known, seen bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	w := s.mu.producers.byName[producer]
	return w != nil, w != nil && w.seen(sequence)
}

// HasSentID reports whether duplicate detection remembers the message ID.
func (s *Store) HasSentID(id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ok := s.mu.sentIDs.byID[id]
	return ok
}
