package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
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
	settings   jasypt.Settings
	source     string // the variable or system property that the file names for the password
	unreadable error  // why a property of the beans cannot be applied; it matters only if a value is encrypted
	plaintexts []string
}

// isEncryptor reports whether a bean configures Jasypt encryption.
func isEncryptor(e *element) bool {
	class := e.attr("class")
	return e.name == "bean" && strings.HasPrefix(class, "org.jasypt.") && (strings.HasSuffix(class, "Config") || strings.HasSuffix(class, "Encryptor"))
}

// encryptors reads the Jasypt beans at any depth below root. As in Jasypt, the properties of an encryptor
// override those of its configuration bean.
func (l *loader) encryptors(root *element) {
	for _, kind := range []string{"Config", "Encryptor"} {
		walk(root, func(bean *element) {
			if !isEncryptor(bean) || !strings.HasSuffix(bean.attr("class"), kind) {
				return
			}
			for _, p := range l.springProperties(bean) {
				if err := l.encryptorProperty(p); err != nil {
					l.encrypted.unreadable = fmt.Errorf("the Jasypt property %s: %w", clip(p.name), err)
				}
			}
		})
	}
}

// A springProperty is a property or a constructor argument of a bean, with its text or the bean that is its value.
type springProperty struct {
	name, text string
	bean       *element
}

// springProperties returns the properties of a bean, whether they are written as p: attributes or as elements.
func (l *loader) springProperties(bean *element) (all []springProperty) {
	for _, a := range bean.attrs {
		if name, isRef := strings.CutSuffix(a.name, "-ref"); isRef {
			all = append(all, springProperty{name: name, bean: l.beansByID[a.value]})
		} else if slices.Contains(bean.prefixed, a.name) {
			all = append(all, springProperty{name: a.name, text: a.value})
		}
	}
	for _, e := range content(bean) {
		p := springProperty{e.attr("name"), cmp.Or(e.attr("value"), strings.Join(values(e), "")), l.beansByID[e.attr("ref")]}
		for _, c := range content(e) {
			if p.bean = l.beansByID[c.attr("bean")+c.attr("local")]; c.name == "bean" {
				p.bean = c
			}
		}
		all = append(all, p)
	}
	return all
}

// encryptorProperty applies one property of a Jasypt bean. The suffix EnvName or SysPropertyName makes the text
// the name of the variable or system property that has the value.
func (l *loader) encryptorProperty(p springProperty) (err error) {
	x, written := &l.encrypted, p.text
	if name, ok := strings.CutSuffix(p.name, "EnvName"); ok {
		p.name = name
		p.text, _ = l.env(written)
	} else if name, ok := strings.CutSuffix(p.name, "SysPropertyName"); ok {
		p.name, p.text, l.props.used[written] = name, l.properties[written], true
		written = "-D" + written
	} else if written = ""; strings.Contains(p.text, "#{") {
		if value, err := l.expand(p.text); err == nil { // otherwise the characters are part of a password
			p.text = value
		}
	}
	switch s := &x.settings; strings.TrimSuffix(p.name, "ClassName") {
	case "algorithm":
		s.Algorithm = cmp.Or(p.text, s.Algorithm)
	case "password", "passwordCharArray":
		s.Password, x.source = cmp.Or(p.text, s.Password), cmp.Or(written, x.source)
	case "keyObtentionIterations":
		if s.Rounds, err = strconv.Atoi(cmp.Or(strings.TrimSpace(p.text), "0")); err != nil {
			return errors.New("expected a number")
		}
	case "stringOutputType":
		s.Hex = slices.Contains([]string{"hexadecimal", "hexadec", "hexa", "hex", "0x"}, strings.ToLower(p.text))
	case "saltGenerator":
		s.Salt, _, err = l.generator(p)
	case "ivGenerator":
		s.IV, s.RandomIV, err = l.generator(p)
	}
	return err // the other properties, such as provider and poolSize, do not change a value
}

// generator reads one of Jasypt's generators of salts or initialization vectors.
func (l *loader) generator(p springProperty) (fixed []byte, random bool, err error) {
	class := p.text
	if p.bean != nil {
		class = p.bean.attr("class")
	}
	switch class {
	case "", "org.jasypt.iv.NoIvGenerator":
		return nil, false, nil
	case "org.jasypt.salt.RandomSaltGenerator", "org.jasypt.iv.RandomIvGenerator":
		return nil, true, nil
	case "org.jasypt.salt.ZeroSaltGenerator":
		return make([]byte, 16), false, nil
	case "org.jasypt.salt.StringFixedSaltGenerator", "org.jasypt.salt.FixedStringSaltGenerator", "org.jasypt.iv.StringFixedIvGenerator":
		for _, arg := range l.springProperties(cmp.Or(p.bean, &element{})) {
			if arg.name != "charset" {
				return []byte(arg.text), false, nil
			}
		}
	}
	return nil, false, fmt.Errorf("the class %s is not supported: remove the property, and encrypt the values again with `quorate encrypt`", clip(class))
}

// decrypt returns the plaintext of an ENC(…) value, and any other value unchanged. ActiveMQ has two kinds of
// encryptors: placeholders use the file's beans, and login modules use an algorithm and EncryptionVariable.
// Both are tried, and a caller that names an algorithm gets the second kind first.
func (l *loader) decrypt(algorithm, value string) (string, error) {
	text, ok := jasypt.Unwrap(value)
	if !ok {
		return value, nil
	}
	x := &l.encrypted
	if x.unreadable != nil && algorithm == "" {
		return "", fmt.Errorf("ENC(…): %w", x.unreadable)
	}
	standard, _ := l.env(EncryptionVariable)
	ofBeans := x.settings
	if x.source == "" {
		ofBeans.Password = cmp.Or(ofBeans.Password, standard)
	}
	candidates := []jasypt.Settings{ofBeans, {Password: standard}}
	if algorithm != "" {
		candidates = []jasypt.Settings{{Algorithm: algorithm, Password: standard}, {Algorithm: algorithm, Password: ofBeans.Password}}
	}
	var first error
	for _, s := range candidates {
		plain, err := x.open(s, text)
		if err == nil {
			return plain, nil
		}
		first = cmp.Or(first, err)
	}
	return "", first
}

// open decrypts a text, and remembers the result for redactDecrypted.
func (x *encryption) open(s jasypt.Settings, text string) (string, error) {
	if s.Password == "" {
		return "", fmt.Errorf("%w: set %s", errEncrypted, cmp.Or(x.source, EncryptionVariable))
	}
	c, err := s.Cipher()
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
