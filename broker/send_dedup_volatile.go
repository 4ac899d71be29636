package broker

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
)

// forwardedKeys detects the resend of a non-persistent message by a bridge. The store cannot,
// because such a message has no log entry. A planned transfer passes the keys to the next master.
type forwardedKeys struct {
	mu    sync.Mutex
	known map[forwardedKey]struct{}
	order []forwardedKey // oldest first
}

// A forwardedKey is a digest of a Producer.
type forwardedKey [16]byte

const maxForwardedKeys = 1 << 16

// resent records a message that needs no log entry, and reports whether a bridge has sent it before.
// It ignores a message without a queue or durable subscription, because a bridge repeats topic
// messages on purpose for each retroactive subscriber.
func (f *forwardedKeys) resent(s *outgoing) bool {
	k, ok := s.forwardedKey()
	return ok && !f.add(k)
}

// has is like resent, but records nothing.
func (f *forwardedKeys) has(s *outgoing) bool {
	k, ok := s.forwardedKey()
	if ok {
		f.mu.Lock()
		defer f.mu.Unlock()
		_, ok = f.known[k]
	}
	return ok
}

func (s *outgoing) forwardedKey() (k forwardedKey, ok bool) {
	p := &s.producer
	name := p.Name
	if p.Sequence == 0 {
		name = p.ID
	}
	if !p.Forwarded || name == "" || len(s.boxes) == 0 {
		return k, false
	}
	sum := sha256.Sum256(append(binary.AppendUvarint(make([]byte, 0, 256), p.Sequence), name...))
	return forwardedKey(sum[:]), true
}

// add records a key, and reports whether the key is new.
func (f *forwardedKeys) add(k forwardedKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.known[k]; ok {
		return false
	}
	if f.known == nil {
		f.known = map[forwardedKey]struct{}{}
	}
	if f.known[k], f.order = struct{}{}, append(f.order, k); len(f.order) > maxForwardedKeys {
		delete(f.known, f.order[0])
		f.order = f.order[1:]
	}
	return true
}

// export returns all keys, in parts that fit into a message header.
func (f *forwardedKeys) export() (parts []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for keys := range slices.Chunk(f.order, 2048) {
		var part []byte
		for _, k := range keys {
			part = append(part, k[:]...)
		}
		parts = append(parts, string(part))
	}
	return parts
}

// restore adds the keys of one exported part.
func (f *forwardedKeys) restore(part string) {
	for b, size := []byte(part), len(forwardedKey{}); len(b) >= size; b = b[size:] {
		f.add(forwardedKey(b))
	}
}
