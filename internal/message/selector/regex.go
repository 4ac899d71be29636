package selector

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits on the regular expressions of a selector.
const (
	maxExpressions = 16 << 10 // bytes in all expressions
	maxProgram     = 4000     // compiled instructions in all expressions
	maxGroups      = 50       // capturing groups per expression
)

// The cost of regular expression operations, in units of the work budget (see maxWork).
const (
	stepWork  = 4   // per instruction and input byte
	matchWork = 200 // per recorded match
)

// An expression is a compiled regular expression with the parameters of the function that uses it.
// The regular expression must be a literal, so that a producer cannot supply one in a message.
type expression struct {
	re    *regexp.Regexp
	next  *regexp.Regexp    // one character, and then the text up to the end of the next match; see chargeAll
	size  int               // in instructions
	bytes int               // memory used by re and next
	parts []replacementPart // the replacement, for REPLACE
	limit int               // the limit for SPLIT; as in Java, 0 drops trailing empty strings
}

// expression compiles n, which must be a string literal, as a regular expression.
func (p *parser) expression(n *node, f function) *expression {
	if n.op != opLiteral || n.literal.kind != text {
		p.reject(n.offset, "a regular expression must be a string literal: expected "+f.usage)
		return nil
	}
	s := n.literal.s
	if p.expressions += len(s); p.expressions > maxExpressions {
		p.reject(n.offset, fmt.Sprintf("the regular expressions have %d bytes, the limit is %d", p.expressions, maxExpressions))
		return nil
	}
	x, err := p.compile(s, f.op != opRegex)
	if err != nil {
		p.reject(n.offset, err.Error())
		return nil
	}
	return x
}

// compile compiles s and counts its instructions toward the selector's limit. repeated prepares it for chargeAll.
func (p *parser) compile(s string, repeated bool) (*expression, error) {
	tree, err := syntax.Parse(s, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if g := tree.MaxCap(); g > maxGroups {
		return nil, fmt.Errorf("the regular expression has %d groups, the limit is %d", g, maxGroups)
	}
	prog, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	if p.instructions += len(prog.Inst); p.instructions > maxProgram {
		return nil, fmt.Errorf("the regular expressions are too complex: they compile to %d instructions, the limit is %d", p.instructions, maxProgram)
	}
	re, err := regexp.Compile(s)
	if err != nil {
		return nil, err
	}
	x := &expression{re: re, size: len(prog.Inst), bytes: programSize(prog)}
	if repeated {
		next := `\A(?s:..*?)(?:` + s // tree.String would take milliseconds for each class such as \S
		if x.next, err = regexp.Compile(next + `)`); err != nil {
			x.next, err = regexp.Compile(next + `\E)`) // s ends within \Q
		}
		x.bytes *= 2
	}
	return x, err
}

// freeLookahead is the number of bytes beyond a match that matchWork pays for.
const freeLookahead = 32

// chargeAll spends the work of finding all matches in s. A search can read far beyond its match, as for ".*z|a",
// and the next search reads those bytes again. Only a search through a reader shows how far it has read.
func (x *expression) chargeAll(s string, e *evaluation) bool {
	if !e.fits(len(s)) || !e.spend(stepWork*len(s)*x.size) {
		return false
	}
	for at := 0; len(s)-at > freeLookahead; {
		_, before := utf8.DecodeLastRuneInString(s[:at]) // the context of ^ and \b
		re, r := x.next, strings.NewReader(s[at-before:])
		if at == 0 {
			re = x.re
		}
		m := re.FindReaderIndex(r)
		if m == nil {
			break
		}
		end := at - before + m[1]
		if !e.spend(stepWork * max(0, len(s)-r.Len()-end-freeLookahead) * x.size) {
			return false
		}
		_, width := utf8.DecodeRuneInString(s[at:])
		at = max(end, at+width)
	}
	return true
}

// find implements REGEX. The expression may match anywhere in v. An unset value never matches.
func (x *expression) find(v value, e *evaluation) truth {
	s, ok := v.string()
	if !e.fits(len(s)) || !e.spend(stepWork*len(s)*x.size) {
		return unknown
	}
	return truthOf(ok && x.re.MatchString(s))
}

// splitContains implements INLIST(SPLIT(src, ...), v). It reports whether v is one of the pieces of
// src.
func (x *expression) splitContains(src, v value, e *evaluation) truth {
	if src.kind != text || !x.chargeAll(src.s, e) {
		return unknown
	}
	return truthOf(v.kind == text && slices.Contains(x.split(src.s, e), v.s))
}

// split splits s like Java's String.split. An empty match at the start produces no empty piece.
// With limit 0, trailing empty pieces are removed.
func (x *expression) split(s string, e *evaluation) []string {
	matches := x.re.FindAllStringIndex(s, -1)
	if !e.spend(len(matches) * matchWork) {
		return nil
	}
	var pieces []string
	start := 0
	for _, m := range matches {
		if x.limit > 0 && len(pieces) == x.limit-1 {
			break
		}
		if m[1] == 0 || m[0] == m[1] && m[0] == len(s) {
			continue
		}
		pieces = append(pieces, s[start:m[0]])
		start = m[1]
	}
	if pieces = append(pieces, s[start:]); x.limit == 0 {
		for len(pieces) > 1 && pieces[len(pieces)-1] == "" {
			pieces = pieces[:len(pieces)-1]
		}
	}
	return pieces
}
