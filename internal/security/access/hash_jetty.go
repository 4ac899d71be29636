package access

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"hash"
	"strings"
)

// jettyDigests maps the prefixes of unsalted password hashes in jetty-realm.properties to their
// hash functions.
var jettyDigests = map[string]func() hash.Hash{
	"MD5:": md5.New, "MD:MD5:": md5.New, "MD:SHA-1:": sha1.New, "MD:SHA-256:": sha256.New, "MD:SHA-512:": sha512.New,
}

const cryptPrefix = "CRYPT:"

// IsJettyHash reports whether a password in a jetty-realm.properties is one of Jetty's hashes.
func IsJettyHash(text string) bool {
	return strings.HasPrefix(text, "MD5:") || strings.HasPrefix(text, "MD:") || strings.HasPrefix(text, cryptPrefix)
}

// AddJettyHash adds a user whose password is given as one of Jetty's hashes. If the hash is
// malformed, it returns an error and adds no user.
func (u *Users) AddJettyHash(name, credential, groups string) error {
	cut := strings.LastIndexByte(credential, ':') + 1
	scheme, value := credential[:cut], credential[cut:]
	if newHash := jettyDigests[scheme]; newHash != nil {
		if raw, err := hex.DecodeString(value); err != nil || len(raw) != newHash().Size() {
			return errors.New("the hash after " + scheme + " has the wrong length or is not hexadecimal")
		}
		value = strings.ToLower(value)
	} else if scheme == cryptPrefix && len(value) == 13 {
		scheme += value[:2]
	} else {
		return errors.New("expected MD5: with 32 hexadecimal digits, CRYPT: with 13 characters, or MD: with SHA-1, SHA-256 or SHA-512")
	}
	u.Add(name, value, groups)
	a := u.all[name]
	a.secret.scheme = scheme
	u.all[name] = a
	return nil
}

// hashAs hashes a password with a Jetty hash scheme, or returns it unchanged if there is no scheme.
// For crypt, scheme is "CRYPT:" followed by the salt.
func hashAs(scheme, password string) string {
	if salt, ok := strings.CutPrefix(scheme, cryptPrefix); ok {
		return unixCrypt(password, salt)
	}
	if newHash := jettyDigests[scheme]; newHash != nil {
		h := newHash()
		h.Write([]byte(password))
		return hex.EncodeToString(h.Sum(nil))
	}
	return password
}
