package java

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

var (
	escaped = regexp.MustCompile(`\\Q.*?\\E|\\\W|\[:\^?\w+:\]`)
	differs = regexp.MustCompile(`\[\^?\]?[^\]]*(&&|\[)|\\([1-9v]|0\d{3})|\(\?\w*U.*(\\[BDSWb]|\[\^)`)
)

// CompileRegexp compiles an expression that has to match a whole text, as in Java's Matcher.matches.
func CompileRegexp(expression string) (*regexp.Regexp, error) {
	if _, err := syntax.Parse(expression, syntax.Perl); err != nil { // an unpaired parenthesis would escape the anchors
		return nil, err
	}
	if differs.MatchString(escaped.ReplaceAllString(expression, "x")) { // Go would match other texts than Java
		return nil, errors.New(`&& or [ in a character class, \v, a numeric escape or (?U): list the allowed characters instead`)
	}
	return regexp.Compile("^(?:" + expression + ")$")
}
