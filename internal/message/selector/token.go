package selector

import "strings"

// A tokenKind is the type of a token. The kind of an operator or keyword is its spelling, so that
// error messages can print it.
type tokenKind string

const (
	endToken    tokenKind = "the end of the text"
	nameToken   tokenKind = "a name"
	stringToken tokenKind = "a string"
	numberToken tokenKind = "a number"
)

// keywords are the reserved words, which cannot be used as property names.
var keywords = map[string]bool{
	"NOT": true, "AND": true, "OR": true, "BETWEEN": true, "LIKE": true, "ESCAPE": true, "IN": true, "IS": true,
	"TRUE": true, "FALSE": true, "NULL": true, "XPATH": true, "XQUERY": true,
}

// operators lists the operators and punctuation. Two-character operators come first, so that the
// longest match is found.
var operators = [...]string{"<>", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "%", "(", ")", ","}

// A token is one lexical element of a selector.
type token struct {
	kind    tokenKind
	offset  int
	text    string // source text; for a string, its unquoted value
	literal value  // value of a number
}

// describe returns a description of the token for an error message.
func (t token) describe() string {
	switch t.kind {
	case endToken:
		return string(endToken)
	case stringToken:
		return "the string " + quote(t.text, 40)
	case nameToken, numberToken:
		return quote(t.text, 40)
	}
	return quote(string(t.kind), 40)
}

// wordKind returns the upper-case keyword that word spells, or nameToken if word is not a keyword.
func wordKind(word string) tokenKind {
	if len(word) > len("BETWEEN") {
		return nameToken
	}
	// Two non-ASCII letters have ASCII upper-case forms, so a non-ASCII word could turn into a
	// keyword. The length check prevents that, because the upper-case form of such a word has fewer
	// bytes.
	if upper := strings.ToUpper(word); keywords[upper] && len(upper) == len(word) {
		return tokenKind(upper)
	}
	return nameToken
}
