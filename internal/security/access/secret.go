package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
)

// key is a random HMAC key for this process. Plain-text passwords from the configuration are kept
// only as HMACs, so a memory dump does not contain passwords that have not been used since they
// were loaded.
var key = func() []byte {
	b := make([]byte, sha256.Size)
	rand.Read(b) // crashes the process if the system has no random source
	return b
}()

// A secret is a stored password that can be verified but not recovered.
type secret struct {
	digest digest // HMAC of a plain-text password
	hash   string // bcrypt hash, if the file has one instead of the password
	scheme string // Jetty hash scheme, in which case digest is the HMAC of that hash
	chosen bool   // see Users.AddChosen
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

// unknownUserSecret is a random secret that is checked in place of the password of an unknown user.
var unknownUserSecret = func() (s secret) {
	rand.Read(s.digest[:])
	return s
}()

// matches reports whether the password of an attempt is correct. A match and a mismatch take the
// same time, unless the match is cached.
func (s secret) matches(a *Attempt) bool {
	if s.hash != "" {
		return matchesHash(s.hash, a)
	}
	given := digestOf(hashAs(s.scheme, a.Password))
	return hmac.Equal(s.digest[:], given[:])
}
