package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/security/jasypt"
)

// EncryptionVariable is the environment variable that holds the password for ENC(…) values, as in
// ActiveMQ.
const EncryptionVariable = "ACTIVEMQ_ENCRYPTION_PASSWORD"

// errEncrypted means that the password for encrypted values is not set.
var errEncrypted = errors.New("encrypted values cannot be read without the encryption password")

// encryption holds the file's Jasypt settings and the values decrypted so far.
type encryption struct {
	algorithm  string
	variable   string // environment variable that holds the password
	password   string // password written in the file
	plaintexts []string
}

// isEncryptor reports whether a bean configures Jasypt encryption.
func isEncryptor(e *element) bool {
	class := e.attr("class")
	return e.name == "bean" && strings.HasPrefix(class, "org.jasypt.") && (strings.HasSuffix(class, "PBEConfig") || strings.HasSuffix(class, "PBEStringEncryptor"))
}

// encryptors reads the Jasypt beans at any depth below e.
func (l *loader) encryptors(e *element) {
	for _, c := range e.children {
		if !isEncryptor(c) {
			l.encryptors(c)
			continue
		}
		for _, p := range c.children {
			value := cmp.Or(p.attr("value"), strings.TrimSpace(string(p.text)))
			for _, v := range p.children {
				value = cmp.Or(value, strings.TrimSpace(string(v.text)))
			}
			if to := map[string]*string{"algorithm": &l.encrypted.algorithm, "passwordEnvName": &l.encrypted.variable, "password": &l.encrypted.password}[p.attr("name")]; to != nil && value != "" {
				*to = value
			}
		}
	}
}

// decrypt returns the plaintext of an ENC(…) value, and any other value unchanged. An empty
// algorithm selects the algorithm that the file configures.
func (l *loader) decrypt(algorithm, value string) (string, error) {
	text, ok := jasypt.Unwrap(value)
	if !ok {
		return value, nil
	}
	x := &l.encrypted
	password, _ := l.env(cmp.Or(x.variable, EncryptionVariable))
	password = cmp.Or(password, x.password)
	if password == "" {
		return "", fmt.Errorf("%w: set %s", errEncrypted, cmp.Or(x.variable, EncryptionVariable))
	}
	c, err := jasypt.New(cmp.Or(algorithm, x.algorithm), password)
	if err == nil {
		text, err = c.Decrypt(text)
	}
	if err != nil {
		return "", fmt.Errorf("ENC(…): %w", err)
	}
	if text != "" {
		x.plaintexts = append(x.plaintexts, text, clip(text)) // errors may quote the clipped form
	}
	return text, nil
}

// expandAndDecrypt replaces the placeholders in a value and decrypts the result.
func (l *loader) expandAndDecrypt(value string) (string, error) {
	expanded, err := l.expand(value)
	if err != nil {
		return "", err
	}
	return l.decrypt("", expanded)
}

// redactDecrypted removes all decrypted values from text that will be printed.
func (l *loader) redactDecrypted(text string) string {
	for _, secret := range l.encrypted.plaintexts {
		text = strings.ReplaceAll(text, secret, "…")
	}
	return text
}
