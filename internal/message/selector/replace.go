package selector

import "strings"

// A replacementPart is literal text or a reference to a capturing group.
type replacementPart struct {
	literal string
	group   int // -1 for literal text
}

// replacement parses the replacement argument of REPLACE. The syntax is Java's: $1 refers to a
// group, and a backslash makes the next character literal.
func (p *parser) replacement(e *expression, n *node) {
	if e == nil {
		return
	}
	var literal strings.Builder
	s := n.literal.s
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\' && i+1 < len(s):
			i++
			literal.WriteByte(s[i])
		case s[i] == '$' && i+1 < len(s) && isDigit(s[i+1]):
			i++
			group := int(s[i] - '0')
			for i+1 < len(s) && isDigit(s[i+1]) && group*10+int(s[i+1]-'0') <= e.re.NumSubexp() {
				i++
				group = group*10 + int(s[i]-'0')
			}
			if group > e.re.NumSubexp() {
				p.reject(n.offset, "the replacement refers to a group that the regular expression does not have")
				return
			}
			e.parts = append(e.parts, replacementPart{literal.String(), -1}, replacementPart{group: group})
			literal.Reset()
		case s[i] == '\\' || s[i] == '$':
			p.reject(n.offset, `the replacement ends with "\" or has a "$" without a group number: write "\$" for a literal dollar sign`)
			return
		default:
			literal.WriteByte(s[i])
		}
	}
	e.parts = append(e.parts, replacementPart{literal.String(), -1})
}

// replace implements REPLACE. The result is unset if it would exceed maxString.
func (x *expression) replace(v value, e *evaluation) value {
	if v.kind != text || !x.chargeAll(v.s, e) {
		return value{}
	}
	var out strings.Builder
	start := 0
	matches := x.re.FindAllStringSubmatchIndex(v.s, -1)
	if !e.spend(len(matches) * matchWork) {
		return value{}
	}
	for _, m := range matches {
		out.WriteString(v.s[start:m[0]])
		for _, part := range x.parts {
			if part.group < 0 {
				out.WriteString(part.literal)
			} else if from := m[2*part.group]; from >= 0 {
				out.WriteString(v.s[from:m[2*part.group+1]])
			}
			if !e.fits(out.Len()) {
				return value{}
			}
		}
		start = m[1]
	}
	if out.WriteString(v.s[start:]); !e.fits(out.Len()) {
		return value{}
	}
	return str(out.String())
}
