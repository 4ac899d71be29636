package access

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/java"
)

// A Realm is an entry of login.config:
//
//	activemq {
//	    org.apache.activemq.jaas.PropertiesLoginModule required
//	        org.apache.activemq.jaas.properties.user="users.properties"
//	        reload=true;
//	};
type Realm struct {
	Name    string
	Line    int
	Modules []Configured
}

// Configured is a login module as written in login.config.
type Configured struct {
	Class   string
	Flag    Flag
	Options []Option
	Line    int
}

// An Option is a name=value setting of a login module.
type Option struct {
	Name, Value string
	Line        int
}

// Option returns the value of the named option and whether it is set. The last occurrence takes
// effect.
func (c *Configured) Option(name string) (value string, ok bool) {
	for _, o := range c.Options {
		if o.Name == name {
			value, ok = o.Value, true
		}
	}
	return value, ok
}

// ParseRealms parses a login.config file with Java's syntax. Comments use // or /* */, values may
// be quoted, and each module and each entry ends with a semicolon.
func ParseRealms(data []byte) ([]Realm, error) {
	text, err := java.FileText(data)
	if err != nil {
		return nil, err
	}
	s := &scanner{text: text, line: 1}
	var all []Realm
	for {
		t, err := s.next()
		if err != nil {
			return nil, err
		}
		if t.kind == end {
			return all, nil
		}
		r, err := s.realm(t)
		if err != nil {
			return nil, err
		}
		for _, o := range all {
			if o.Name == r.Name {
				return nil, fmt.Errorf("line %d: entry %q is already defined on line %d", r.Line, r.Name, o.Line)
			}
		}
		all = append(all, r)
	}
}

// realm reads an entry whose name is t.
func (s *scanner) realm(t token) (Realm, error) {
	r := Realm{Name: t.text, Line: t.line}
	if t.kind != word {
		return r, t.unexpected("the name of an entry")
	}
	if err := s.expect("{"); err != nil {
		return r, err
	}
	for {
		t, err := s.next()
		if err != nil {
			return r, err
		}
		if t.is("}") {
			return r, s.expect(";")
		}
		m, err := s.module(t)
		if err != nil {
			return r, err
		}
		r.Modules = append(r.Modules, m)
	}
}

// module reads a module whose class is t.
func (s *scanner) module(t token) (Configured, error) {
	m := Configured{Class: t.text, Line: t.line}
	if t.kind != word {
		return m, t.unexpected("the class of a login module, or }")
	}
	t, err := s.next()
	if err != nil {
		return m, err
	}
	m.Flag = Flag(strings.ToLower(t.text))
	switch m.Flag {
	case Required, Requisite, Sufficient, Optional:
	default:
		return m, t.unexpected("required, requisite, sufficient or optional")
	}
	for {
		name, err := s.next()
		if err != nil || name.is(";") {
			return m, err
		}
		if name.kind != word {
			return m, name.unexpected("an option, or ;")
		}
		if err := s.expect("="); err != nil {
			return m, err
		}
		value, err := s.next()
		if err != nil {
			return m, err
		}
		if value.kind != word {
			return m, value.unexpected("the value of " + name.text)
		}
		m.Options = append(m.Options, Option{name.text, value.text, name.line})
	}
}

// A token is a word or a punctuation character. A quoted string counts as a word.
type token struct {
	kind tokenKind
	text string
	line int
}

type tokenKind int

const (
	end tokenKind = iota
	word
	punct
)

func (t token) is(m string) bool { return t.kind == punct && t.text == m }

func (t token) unexpected(want string) error {
	if t.kind == end {
		return fmt.Errorf("line %d: unexpected end of file: expected %s", t.line, want)
	}
	return fmt.Errorf("line %d: unexpected %.60q: expected %s", t.line, t.text, want)
}

// A scanner splits login.config into tokens.
type scanner struct {
	text string
	line int
}

func (s *scanner) expect(m string) error {
	t, err := s.next()
	if err == nil && !t.is(m) {
		return t.unexpected(m)
	}
	return err
}

func (s *scanner) next() (token, error) {
	if err := s.skip(); err != nil {
		return token{}, err
	}
	if s.text == "" {
		return token{end, "", s.line}, nil
	}
	if c := s.text[0]; c == '"' || c == '\'' {
		return s.quoted(c)
	}
	n := strings.IndexFunc(s.text, func(r rune) bool { return !inWord(r) })
	if n < 0 {
		n = len(s.text)
	}
	kind := word
	if n == 0 {
		kind = punct
		_, n = utf8.DecodeRuneInString(s.text)
	}
	t := token{kind, s.text[:n], s.line}
	s.text = s.text[n:]
	return t, java.CheckText(t.text, t.line)
}

func inWord(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r >= 0xa0 || strings.ContainsRune(".-_$*", r)
}

// skip skips white space and comments.
func (s *scanner) skip() error {
	for s.text != "" {
		switch {
		case s.text[0] == '\n':
			s.line++
			s.text = s.text[1:]
		case s.text[0] <= ' ' && s.text[0] != 0: // a NUL reveals a wrong encoding
			s.text = s.text[1:]
		case strings.HasPrefix(s.text, "/*"):
			n := strings.Index(s.text[2:], "*/")
			if n < 0 {
				return fmt.Errorf("line %d: unterminated comment: expected */", s.line)
			}
			s.line += strings.Count(s.text[:n+4], "\n")
			s.text = s.text[n+4:]
		case s.text[0] == '/': // in Java, a single slash also starts a comment
			n := strings.IndexAny(s.text, "\r\n")
			if n < 0 {
				n = len(s.text)
			}
			s.text = s.text[n:]
		default:
			return nil
		}
	}
	return nil
}

// quoted reads a quoted string, which must end on the same line. A backslash escapes the next
// character or forms a control character or an octal code.
func (s *scanner) quoted(quote byte) (token, error) {
	var b strings.Builder
	for i := 1; i < len(s.text); i++ {
		switch c := s.text[i]; c {
		case quote:
			written := s.text[:i]
			s.text = s.text[i+1:]
			return token{word, b.String(), s.line}, java.CheckText(written, s.line)
		case '\n', '\r':
			return token{}, fmt.Errorf("line %d: the quoted string is not closed before the end of the line", s.line)
		case '\\':
			if digits := octal.FindString(s.text[i+1:]); digits != "" {
				code, _ := strconv.ParseUint(digits, 8, 8) // the pattern allows at most 377
				b.WriteRune(rune(code))
				i += len(digits)
			} else if i++; i < len(s.text) {
				b.WriteByte(control(s.text[i]))
			}
		default:
			b.WriteByte(c)
		}
	}
	return token{}, fmt.Errorf("line %d: the quoted string is not closed", s.line)
}

var octal = regexp.MustCompile(`^[0-3]?[0-7]{1,2}`)

// control returns the character that the escape sequence of a backslash and c denotes.
func control(c byte) byte {
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		return "\a\b\f\n\r\t\v"[i]
	}
	return c
}
