package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/jasypt"
)

// EncryptionVariable has the password that values like ENC(…) are encrypted with, as in ActiveMQ.
const EncryptionVariable = "ACTIVEMQ_ENCRYPTION_PASSWORD"

// errEncrypted says that the password for encrypted values is not there.
var errEncrypted = errors.New("encrypted values cannot be read without their password")

// encryption is what a file says of its encrypted values, and what was found in them.
type encryption struct {
	algorithm  string
	variable   string // that has the password
	password   string // that the file has itself
	plaintexts []string
}

// isEncryptor reports whether a bean says how values are encrypted.
func isEncryptor(e *element) bool {
	class := e.attr("class")
	return e.name == "bean" && strings.HasPrefix(class, "org.jasypt.") && (strings.HasSuffix(class, "PBEConfig") || strings.HasSuffix(class, "PBEStringEncryptor"))
}

// encryptors takes up the beans that say how values are encrypted, wherever they stand.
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

// decrypt returns what is in ENC(…), and any other value as it is. The empty algorithm is the
// file's own.
func (l *loader) decrypt(algorithm, value string) (string, error) {
	text, ok := jasypt.Unwrap(value)
	if !ok {
		return value, nil
	}
	x := &l.encrypted
	password, _ := l.env(cmp.Or(x.variable, EncryptionVariable))
	password = cmp.Or(password, x.password)
	if password == "" {
		return "", fmt.Errorf("%w: give %s", errEncrypted, cmp.Or(x.variable, EncryptionVariable))
	}
	c, err := jasypt.New(cmp.Or(algorithm, x.algorithm), password)
	if err == nil {
		text, err = c.Decrypt(text)
	}
	if err != nil {
		return "", fmt.Errorf("ENC(…): %w", err)
	}
	if text != "" {
		x.plaintexts = append(x.plaintexts, text, clip(text)) // as errors may quote it
	}
	return text, nil
}

// open expands a value and decrypts it.
func (l *loader) expandAndDecrypt(value string) (string, error) {
	expanded, err := l.expand(value)
	if err != nil {
		return "", err
	}
	return l.decrypt("", expanded)
}

// veil hides what was encrypted in a text that people see.
func (l *loader) redactDecrypted(text string) string {
	for _, secret := range l.encrypted.plaintexts {
		text = strings.ReplaceAll(text, secret, "…")
	}
	return text
}
