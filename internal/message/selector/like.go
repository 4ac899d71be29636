package selector

import (
	"strings"
	"unicode/utf8"
)

// maxUnderscores limits the underscores between two percent signs of a LIKE pattern, because each
// may have to be tried at every position of a value.
const maxUnderscores = 256

// A pattern is a compiled LIKE pattern, split into segments at its percent signs. The first segment
// must match at the start of a value, and the last at the end. Each segment between them is matched
// at its leftmost occurrence. This needs no backtracking, because a segment matches a fixed number
// of characters.
type pattern struct {
	segments []segment
	work     int // cost per byte of the value
}

// A segment is a sequence of parts. A part is literal text, or "" to match any single character.
type segment []string

// compileLike compiles a LIKE pattern. The escape character (0 for none) makes a following %, _ or
// escape character literal. Before any other character, it has no special meaning.
func compileLike(s string, escape rune) *pattern {
	p := &pattern{}
	var seg segment
	var literal strings.Builder
	flush := func() {
		if literal.Len() > 0 {
			seg = append(seg, literal.String())
			literal.Reset()
		}
	}
	runes := []rune(s)
	for i := 0; i < len(runes); i++ {
		r := runes[i]
		switch {
		case r == escape && escape != 0 && i+1 < len(runes) && isEscapable(runes[i+1], escape):
			i++
			literal.WriteRune(runes[i])
		case r == '_':
			flush()
			seg = append(seg, "")
		case r == '%':
			flush()
			if len(seg) > 0 || len(p.segments) == 0 {
				p.segments = append(p.segments, seg)
			}
			seg = nil
		default:
			literal.WriteRune(r)
		}
	}
	flush()
	p.segments = append(p.segments, seg)
	if most := p.underscores(); most > 0 {
		p.work = 4 * (1 + most)
	}
	return p
}

func isEscapable(r, escape rune) bool { return r == '%' || r == '_' || r == escape }

// underscores returns the highest number of underscores between two percent signs.
func (p *pattern) underscores() (most int) {
	for _, seg := range p.segments[min(1, len(p.segments)-1) : len(p.segments)-1] {
		n := 0
		for _, part := range seg {
			if part == "" {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// truth evaluates LIKE for v. A value that is set but is not a string never matches.
func (p *pattern) truth(v value, e *evaluation) truth {
	if v.kind == unset || !e.spend(len(v.s)*p.work) {
		return unknown
	}
	return truthOf(v.kind == text && p.match(v.s))
}

func (p *pattern) match(s string) bool {
	last := len(p.segments) - 1
	s, ok := p.segments[0].cutPrefix(s)
	if !ok || last == 0 {
		return ok && s == ""
	}
	if s, ok = p.segments[last].cutSuffix(s); !ok {
		return false
	}
	for _, seg := range p.segments[1:last] {
		if s, ok = seg.cut(s); !ok {
			return false
		}
	}
	return true
}

// cutPrefix matches the segment at the start of s and returns the rest of s.
func (seg segment) cutPrefix(s string) (rest string, ok bool) {
	for _, part := range seg {
		if part == "" {
			n := firstLength(s)
			if n == 0 {
				return s, false
			}
			s = s[n:]
		} else if s, ok = strings.CutPrefix(s, part); !ok {
			return s, false
		}
	}
	return s, true
}

// cutSuffix matches the segment at the end of s and returns the part of s before it.
func (seg segment) cutSuffix(s string) (rest string, ok bool) {
	for i := len(seg) - 1; i >= 0; i-- {
		if seg[i] == "" {
			_, n := utf8.DecodeLastRuneInString(s)
			if n == 0 {
				return s, false
			}
			s = s[:len(s)-n]
		} else if s, ok = strings.CutSuffix(s, seg[i]); !ok {
			return s, false
		}
	}
	return s, true
}

// cut finds the leftmost match of the segment in s and returns the part of s after it.
func (seg segment) cut(s string) (rest string, ok bool) {
	for {
		if seg[0] != "" {
			i := strings.Index(s, seg[0])
			if i < 0 {
				return s, false
			}
			s = s[i:]
		}
		if rest, ok = seg.cutPrefix(s); ok {
			return rest, true
		}
		n := firstLength(s)
		if n == 0 {
			return s, false
		}
		s = s[n:]
	}
}

// firstLength returns the length in bytes of the first character of s, or 0 if s is empty.
func firstLength(s string) int {
	if s != "" && s[0] < utf8.RuneSelf {
		return 1
	}
	_, n := utf8.DecodeRuneInString(s)
	return n
}
