package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// invisible are characters that nobody sees and nobody types: web pages and word
// processors leave them in what is copied. Joiners are none of them, for some
// scripts need those.
var invisible = []rune{
	0x00ad, 0x180e, 0x200b, 0x200e, 0x200f, 0x202a, 0x202b, 0x202c, 0x202d, 0x202e, 0x2060, 0x2061, 0x2062, 0x2063, 0x2064, 0x2066, 0x2067, 0x2068, 0x2069, 0xfeff,
}

// unseen returns the first invisible character of a value, 0 if there is none.
func firstInvisible(s string) rune {
	if i := strings.IndexFunc(s, func(r rune) bool { return slices.Contains(invisible, r) || r == unicode.ReplacementChar }); i >= 0 {
		return []rune(s[i:])[0]
	}
	return 0
}

// Values that other programs would replace, and this one does not.
var (
	wholeExpression    = regexp.MustCompile(`^\s*#\{.*\}\s*$`)
	foreignPlaceholder = regexp.MustCompile(`(?:^|[^A-Za-z0-9_])(\$\([^)]*\)|\$[A-Za-z_][A-Za-z0-9_]*|\$ ?\[[^\]]*\]|\$ +\{[^}]*\}|%[A-Za-z_][A-Za-z0-9_.]*%|#\{[^}]*\}|\{\{[^}]*\}\}|` +
		"`[^`]+`" + `|@[A-Za-z_][A-Za-z0-9_.-]*@|__[A-Z][A-Z0-9_]*__|<%[^%]*%>)`)
)

// inspect looks at a value before its key is set: whether it is what its author
// sees, and means.
func checkValue(k *Key, value string) error {
	switch {
	case wholeExpression.MatchString(value):
		return errExpression
	case k.Secret || k.Type == "path" || k.Name == "forward.selector" || k.Name == "messaging.dropOnly":
		return nil // cleanPath looks at paths
	}
	return checkLiteral(value, k.Type != "text" || strings.HasPrefix(k.Name, "broker.") || strings.HasPrefix(k.Name, "store."))
}

// asSeen refuses what is not what it looks like. Names of destinations may begin
// with a dollar sign.
func checkLiteral(value string, rejectPlaceholders bool) error {
	if r := firstInvisible(value); r != 0 {
		return fmt.Errorf("%q holds a character that cannot be seen, %U: remove it", clip(value), r)
	}
	if first, last := ends(value); strings.ContainsRune(typographicQuotes, first) || strings.ContainsRune(typographicQuotes, last) {
		return fmt.Errorf("%q has quotation marks of a word processor, which would belong to the value: remove them", clip(value))
	}
	if form := foreignPlaceholder.FindStringSubmatch(value); form != nil && rejectPlaceholders {
		if strings.HasPrefix(form[1], "#{") {
			return errExpression
		}
		return fmt.Errorf("%q has %s, which is not replaced: write ${%s} in the file", clip(value), form[1], strings.Trim(form[1], "$%#(){}[]<=>`@_ "))
	}
	return nil
}

// printed are the quotation marks that word processors and web pages put in place
// of those of the keyboard.
const typographicQuotes = "\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u00ab\u00bb\u2033\uff02"

// ends returns the first and the last character of a text.
func ends(s string) (first, last rune) {
	s = strings.TrimSpace(s)
	first, _ = utf8.DecodeRuneInString(s)
	last, _ = utf8.DecodeLastRuneInString(s)
	return first, last
}

// unquoted removes the quotes that stay around the values of an environment
// file, where a shell would have removed them.
func unquoted(s string) (string, bool) {
	t := strings.TrimSpace(s)
	if len(t) >= 2 && (t[0] == '"' || t[0] == '\'') && t[len(t)-1] == t[0] {
		return t[1 : len(t)-1], true
	}
	return s, false
}
