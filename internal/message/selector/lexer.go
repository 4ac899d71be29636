package selector

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// whitespace lists the characters that may separate tokens.
const whitespace = " \t\n\r\f"

// A lexer splits a selector into tokens.
type lexer struct {
	text   string
	offset int
}

// next returns the token at the current offset and advances past it.
func (l *lexer) next() (token, error) {
	if err := l.skip(); err != nil {
		return token{}, err
	}
	rest := l.text[l.offset:]
	if rest == "" {
		return token{kind: endToken, offset: l.offset}, nil
	}
	if rest[0] == '\'' {
		return l.quoted()
	}
	if isDigit(rest[0]) || rest[0] == '.' && len(rest) > 1 && isDigit(rest[1]) {
		return l.number()
	}
	if n := nameLength(rest); n > 0 {
		word := rest[:n]
		return l.take(token{kind: wordKind(word), text: word}, n), nil
	}
	for _, o := range operators {
		if strings.HasPrefix(rest, o) {
			return l.take(token{kind: tokenKind(o), text: o}, len(o)), nil
		}
	}
	return token{}, l.invalidCharacter(rest)
}

// take sets the offset of t and advances by n bytes.
func (l *lexer) take(t token, n int) token {
	t.offset = l.offset
	l.offset += n
	return t
}

// skip skips whitespace and comments.
func (l *lexer) skip() error {
	for {
		rest := strings.TrimLeft(l.text[l.offset:], whitespace)
		l.offset = len(l.text) - len(rest)
		switch {
		case strings.HasPrefix(rest, "--"):
			if n := strings.IndexAny(rest, "\r\n"); n >= 0 {
				l.offset += n
			} else {
				l.offset = len(l.text)
			}
		case strings.HasPrefix(rest, "/*"):
			n := strings.Index(rest[2:], "*/")
			if n < 0 {
				return l.fail(l.offset, `unterminated comment: expected "*/"`)
			}
			l.offset += n + 4
		default:
			return nil
		}
	}
}

// quoted reads a string literal. Two consecutive quotes inside it represent one quote.
func (l *lexer) quoted() (token, error) {
	for i := l.offset + 1; i < len(l.text); i++ {
		if l.text[i] != '\'' {
			continue
		}
		if i+1 < len(l.text) && l.text[i+1] == '\'' {
			i++
			continue
		}
		s := strings.ReplaceAll(l.text[l.offset+1:i], "''", "'")
		if !utf8.ValidString(s) {
			return token{}, l.fail(l.offset, "the string is not valid UTF-8")
		}
		return l.take(token{kind: stringToken, text: s}, i+1-l.offset), nil
	}
	return token{}, l.fail(l.offset, "unterminated string: close it with a single quote, and double any quote inside it")
}

// invalidCharacter returns the error for a character that cannot start a token. It adds a hint for
// operators and quotes from other languages.
func (l *lexer) invalidCharacter(rest string) error {
	advice := "expected a name, a literal or an operator"
	switch {
	case rest[0] == '"':
		advice = "use single quotes for strings and no quotes for names"
	case rest[0] == '!':
		advice = `use "<>" for inequality and NOT for negation`
	case rest[0] == '&' || rest[0] == '|':
		advice = "use AND and OR to combine conditions"
	}
	r, n := utf8.DecodeRuneInString(rest)
	if r == utf8.RuneError && n == 1 {
		return l.fail(l.offset, "the selector is not valid UTF-8")
	}
	return l.fail(l.offset, "found "+quote(rest[:n], 40)+": "+advice)
}

func (l *lexer) fail(offset int, problem string) error {
	return &Error{Text: l.text, Offset: offset, Problem: problem}
}

// nameLength returns the length of the identifier at the start of s, or 0. An identifier is one or
// more Java identifiers [JMS 1.1 §3.8.1.1] separated by dots.
func nameLength(s string) int {
	n := 0
	for {
		part := wordLength(s[n:])
		if part == 0 {
			return max(0, n-1) // exclude the trailing dot
		}
		if n += part; n == len(s) || s[n] != '.' {
			return n
		}
		n++
	}
}

func wordLength(s string) int {
	for i, r := range s {
		if !isNameStart(r) && (i == 0 || !isNamePart(r)) {
			return i
		}
	}
	return len(s)
}

func isNameStart(r rune) bool {
	if r < utf8.RuneSelf {
		return 'a' <= r|0x20 && r|0x20 <= 'z' || r == '_' || r == '$'
	}
	return unicode.In(r, unicode.L, unicode.Nl, unicode.Sc, unicode.Pc)
}

func isNamePart(r rune) bool {
	return unicode.In(r, unicode.Nd, unicode.Mn, unicode.Mc)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
