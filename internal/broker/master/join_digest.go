package master

import (
	"crypto/sha256"

	"github.com/quorate/quorate/internal/message"
)

// A keySet holds the keyDigest of messages.
type keySet map[[16]byte]struct{}

func (s keySet) has(m *message.Message) bool {
	_, found := s[keyDigest(m)]
	return found
}

// add adds a message, and reports whether it is new.
func (s keySet) add(m *message.Message) bool {
	n := len(s)
	s[keyDigest(m)] = struct{}{}
	return len(s) > n
}

// addIfRoom is add for a message of a backlog, whose length has no bound.
func (s keySet) addIfRoom(m *message.Message) {
	if len(s) < backfillDigests {
		s.add(m)
	}
}

// keyDigest identifies a message and its copies for other topics.
func keyDigest(m *message.Message) [16]byte {
	if m.Key() == "" {
		return backfillDigest(append(withoutReached(m).AppendHeader(nil), m.Body...))
	}
	return backfillDigest([]byte(m.Key()))
}

// contentDigest omits the fields in which a copy from a retroactiveBuffer differs from the stored message.
func contentDigest(m *message.Message) [16]byte {
	c := asResent(withoutReached(m)).WithIdentity(m.Key())
	c.Destination, c.Original, c.Blank = message.Destination{}, message.Destination{}, c.Blank&^message.NoHistory
	body := backfillDigest(m.Body) // the sender may have reused its id
	return backfillDigest(c.AppendHeader(body[:]))
}

func backfillDigest(b []byte) [16]byte {
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}
