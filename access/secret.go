package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
)

// key is of this process alone, so that a dump of its memory does not have the
// passwords that nobody has typed since.
var key = func() []byte {
	b := make([]byte, sha256.Size)
	rand.Read(b) // which ends the process if the system has no random numbers
	return b
}()

// A secret is a password that can be compared and not read.
type secret struct {
	digest digest // of a password that the file has as it is
	hash   string // that the file has instead of one
	scheme string // one of Jetty's hashes, whose text digest holds; empty: none
}

type digest [sha256.Size]byte

func digestOf(text string) (d digest) {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	mac.Sum(d[:0])
	return d
}

func secretOf(password string) secret {
	if IsHash(password) {
		return secret{hash: password}
	}
	return secret{digest: digestOf(password)}
}

// unknown stands for the password of a user that there is not.
var unknownUserSecret = func() (s secret) {
	rand.Read(s.digest[:])
	return s
}()

// is reports whether the password of a login is the one. It takes the same time whether it is,
// but for one that is remembered.
func (s secret) matches(a *Attempt) bool {
	if s.hash != "" {
		return matchesHash(s.hash, a)
	}
	given := digestOf(hashAs(s.scheme, a.Password))
	return hmac.Equal(s.digest[:], given[:])
}
