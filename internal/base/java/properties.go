package java

import (
	"iter"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// This file parses Java property files. Each line has the form name=value, name: value, or
// name value.
//
//	# a comment; a line that starts with ! is a comment too
//	name = a value that continues \
//	       on the next line, without the leading spaces
//	gr\u00fc\u00dfe\:x = the name is grüße:x
//
// Trailing whitespace is part of the value.

// A Property is one entry of a file. If a name occurs several times, the last entry takes effect.
type Property struct {
	Name, Value string
	Line        int // line on which the entry starts, counted from 1
}

const whitespace = " \t\f"

// ReadProperties parses a property file in the encoding of [FileText]. Java assumes ISO 8859-1, in
// which any bytes are valid, so that a password that was saved as UTF-8 would silently change.
func ReadProperties(data []byte) ([]Property, error) {
	text, err := FileText(data)
	if err != nil {
		return nil, err
	}
	for line, entry := range entries(text) {
		if err := CheckText(entry, line); err != nil {
			return nil, err
		}
	}
	return ParseProperties(text), nil
}

// ParseProperties parses a text by the rules of java.util.Properties. Unlike Java, which rejects a
// \u without four hexadecimal digits, it reads that as the letter u.
func ParseProperties(text string) []Property {
	var all []Property
	for line, entry := range entries(text) {
		p := split(entry)
		p.Line = line
		all = append(all, p)
	}
	return all
}

// entries yields the number of the first line of each entry, and its joined lines.
func entries(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
		for i := 0; i < len(lines); i++ {
			line, at := strings.TrimLeft(lines[i], whitespace), i+1
			if line == "" || line == `\` || line[0] == '#' || line[0] == '!' { // a lone backslash continues nothing
				continue
			}
			var whole strings.Builder
			for continues(line) {
				whole.WriteString(line[:len(line)-1])
				line = ""
				if i++; i < len(lines) {
					line = strings.TrimLeft(lines[i], whitespace)
				}
			}
			whole.WriteString(line)
			if !yield(at, whole.String()) {
				return
			}
		}
	}
}

// continues reports whether a line ends in an odd number of backslashes.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// split splits a line at the first unescaped separator.
func split(line string) Property {
	end := 0
	for end < len(line) && !strings.ContainsRune("=: \t\f", rune(line[end])) {
		if line[end] == '\\' {
			end++
		}
		end++
	}
	end = min(end, len(line))
	value := strings.TrimLeft(line[end:], whitespace)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], whitespace)
	}
	return Property{Name: unescape(line[:end]), Value: unescape(value)}
}

// unescape replaces \t, \n, \r, \f and \uXXXX. Any other character after a backslash represents
// itself.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		switch c := s[i]; c {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			r, n := parseUnicodeEscape(s[i-1:])
			b.WriteRune(r)
			i += n - 2
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// parseUnicodeEscape decodes the \uXXXX escape or surrogate pair at the start of s. It returns the
// character and the number of bytes consumed.
func parseUnicodeEscape(s string) (rune, int) {
	first, ok := parseCodeUnit(s)
	if !ok {
		return 'u', 2
	}
	if second, ok := parseCodeUnit(s[6:]); ok && utf16.IsSurrogate(first) {
		if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
			return r, 12
		}
	}
	return first, 6
}

func parseCodeUnit(s string) (rune, bool) {
	if len(s) < 6 || s[:2] != `\u` {
		return 0, false
	}
	n, err := strconv.ParseUint(s[2:6], 16, 16)
	return rune(n), err == nil
}
