package stomp

import "bytes"

// appendUnescaped appends a header name or value with its escapes resolved. A backslash that starts
// no valid escape is kept. The specification makes it an error [STOMP 1.2 Value Encoding], but many
// clients do not escape their headers, and ActiveMQ accepts them.
func appendUnescaped(b, s []byte, escaped bool, v Version) []byte {
	if !escaped {
		return append(b, s...)
	}
	for {
		i := bytes.IndexByte(s, '\\')
		if i < 0 || i+1 == len(s) {
			return append(b, s...)
		}
		b = append(b, s[:i]...)
		switch c := s[i+1]; {
		case c == '\\':
			b = append(b, '\\')
		case c == 'n':
			b = append(b, '\n')
		case c == 'c':
			b = append(b, ':')
		case c == 'r' && v == V12:
			b = append(b, '\r')
		default:
			b = append(b, '\\')
			s = s[i+1:]
			continue
		}
		s = s[i+2:]
	}
}

// special marks the characters that some version escapes or replaces.
var special = [256]bool{0: true, '\n': true, '\r': true, ':': true, '\\': true}

// appendEscaped appends a header name or value, escaped for version v. A character that the version
// cannot encode becomes a space, so that a value cannot inject another header. These characters are
// NUL in all versions, CR before 1.2, and in 1.0 also LF and a colon in a name.
func appendEscaped(b []byte, s string, v Version, name bool) []byte {
	start := 0
	for i := range len(s) {
		c := s[i]
		if !special[c] {
			continue
		}
		b, start = append(b, s[start:i]...), i+1
		switch {
		case v >= V11 && c == ':':
			b = append(b, '\\', 'c')
		case v >= V11 && c == '\\':
			b = append(b, '\\', '\\')
		case v >= V11 && c == '\n':
			b = append(b, '\\', 'n')
		case v == V12 && c == '\r':
			b = append(b, '\\', 'r')
		case c == '\\', c == ':' && !name:
			b = append(b, c)
		default:
			b = append(b, ' ')
		}
	}
	return append(b, s[start:]...)
}
