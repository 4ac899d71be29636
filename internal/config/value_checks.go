package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/security/access"
)

// invisible lists zero-width and formatting characters that are copied by accident from web pages
// and word processors. Joiners are not listed, because some scripts need them.
var invisible = []rune{
	0x00ad, 0x180e, 0x200b, 0x200e, 0x200f, 0x202a, 0x202b, 0x202c, 0x202d, 0x202e, 0x2060, 0x2061, 0x2062, 0x2063, 0x2064, 0x2066, 0x2067, 0x2068, 0x2069, 0xfeff,
}

// firstInvisible returns the first invisible character of s, or 0 if there is none.
func firstInvisible(s string) rune {
	if i := strings.IndexFunc(s, func(r rune) bool { return slices.Contains(invisible, r) || r == unicode.ReplacementChar }); i >= 0 {
		return []rune(s[i:])[0]
	}
	return 0
}

// Placeholder syntax that other programs replace and Quorate does not.
var (
	wholeExpression    = regexp.MustCompile(`^\s*#\{.*\}\s*$`)
	innerExpression    = regexp.MustCompile(`#\{[^}]*\}`)
	foreignPlaceholder = regexp.MustCompile(`(?:^|[^A-Za-z0-9_])(\$\([^)]*\)|\$[A-Za-z_][A-Za-z0-9_]*|\$ ?\[[^\]]*\]|\$ +\{[^}]*\}|%[A-Za-z_][A-Za-z0-9_.]*%|#\{[^}]*\}|\{\{[^}]*\}\}|` +
		"`[^`]+`" + `|@[A-Za-z_][A-Za-z0-9_.-]*@|__[A-Z][A-Z0-9_]*__|<%[^%]*%>)`)
)

// systemTopic matches the name of an MQTT system topic, which resembles a shell's placeholder.
var systemTopic = regexp.MustCompile(`(^|,)\s*\$SYS\b`)

// checkValue runs before a key is set. It rejects a value that probably differs from what its
// author intended.
func checkValue(k *Key, value string) error {
	if err := checkLoginAsOption(value); err != nil && k.holdsAddresses() {
		return err
	}
	switch {
	case wholeExpression.MatchString(value):
		return errExpression
	case k.Secret && isBlank(value):
		return errBlank
	case k.Secret && strings.HasPrefix(k.Name, "store."): // the other nodes would accept the same mistake
		return access.CheckHash(value)
	case k.Secret:
		return nil
	case innerExpression.MatchString(value):
		return errExpression
	case k.Type == "path", k.Name == "forward.selector", k.Name == "messaging.dropOnly":
		return nil // cleanPath checks paths
	case k.Type == "pattern" && systemTopic.MatchString(value):
		return cmp.Or(checkLiteral(value, false), checkPlaceholders(value, systemTopic.ReplaceAllString(value, "$1")))
	}
	return checkLiteral(value, k.Type != "text" || strings.HasPrefix(k.Name, "broker.") || strings.HasPrefix(k.Name, "store."))
}

// checkLiteral rejects invisible characters and typographic quotes. With rejectPlaceholders, it
// also rejects the placeholders of other programs. That check is optional because destination names
// may begin with a dollar sign.
func checkLiteral(value string, rejectPlaceholders bool) error {
	if r := firstInvisible(value); r != 0 {
		return fmt.Errorf("%q contains the invisible character %U: remove it", clip(value), r)
	}
	if first, last := ends(value); strings.ContainsRune(typographicQuotes, first) || strings.ContainsRune(typographicQuotes, last) {
		return fmt.Errorf("%q has typographic quotation marks, which would become part of the value: remove them", clip(value))
	}
	if rejectPlaceholders {
		return checkPlaceholders(value, value)
	}
	return nil
}

// checkPlaceholders rejects the placeholders of other programs in a part of a value.
func checkPlaceholders(value, part string) error {
	if form := foreignPlaceholder.FindStringSubmatch(part); form != nil {
		if strings.HasPrefix(form[1], "#{") {
			return errExpression
		}
		return fmt.Errorf("%q contains %s, which is not replaced: write ${%s} in the file", clip(value), form[1], strings.Trim(form[1], "$%#(){}[]<=>`@_ "))
	}
	return nil
}

// typographicQuotes are the quotation marks that word processors and web pages substitute for ASCII
// quotes.
const typographicQuotes = "\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u00ab\u00bb\u2033\uff02"

// ends returns the first and the last character of a text.
func ends(s string) (first, last rune) {
	s = strings.TrimSpace(s)
	first, _ = utf8.DecodeRuneInString(s)
	last, _ = utf8.DecodeLastRuneInString(s)
	return first, last
}

// unquoted removes surrounding quotes and reports whether there were any. Values from an
// environment file keep the quotes that a shell would remove.
func unquoted(s string) (string, bool) {
	t := strings.TrimSpace(s)
	if len(t) >= 2 && (t[0] == '"' || t[0] == '\'') && t[len(t)-1] == t[0] {
		return t[1 : len(t)-1], true
	}
	return s, false
}

var errBlank = errors.New("the value consists of white space: give the setting a value, or remove it")

func isBlank(value string) bool { return value != "" && strings.TrimSpace(value) == "" }
