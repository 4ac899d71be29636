// Package properties reads the property files of Java, as people save them:
// name=value, name: value and name value, a line each.
//
//	# a comment, as is a line that begins with !
//	name = value that goes on \
//	       in the next line, without its blanks
//	gr\u00fc\u00dfe\:x = the name is grüße:x
//
// A blank behind a value belongs to the value.
package properties

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// A Property is one entry of a file. A name may come several times: the last
// one holds.
type Property struct {
	Name, Value string
	Line        int // on which the entry begins, from 1
}

const whitespace = " \t\f"

// Parse reads a file by the rules of java.util.Properties. Java refuses a \u
// without four digits; here it is a u.
func Parse(data []byte) []Property {
	var all []Property
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(decodeText(data)), "\n")
	for i := 0; i < len(lines); i++ {
		line, at := strings.TrimLeft(lines[i], whitespace), i+1
		if line == "" || line[0] == '#' || line[0] == '!' {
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
		p := split(whole.String())
		p.Line = at
		all = append(all, p)
	}
	return all
}

// text returns a file in UTF-8. Java takes it for ISO 8859-1, but many editors
// write UTF-8, and some a byte order mark.
func decodeText(data []byte) string {
	switch {
	case bytes.HasPrefix(data, []byte("\xef\xbb\xbf")):
		return string(data[3:])
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return decodeUTF16(data[2:], binary.LittleEndian)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return decodeUTF16(data[2:], binary.BigEndian)
	case utf8.Valid(data):
		return string(data)
	}
	runes := make([]rune, len(data))
	for i, b := range data {
		runes[i] = rune(b)
	}
	return string(runes)
}

// wide returns a text of UTF-16.
func decodeUTF16(data []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}

// continues reports whether a line ends in an odd number of backslashes.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// split parts a line at the first separator that no backslash stands before.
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

// unescape replaces \t, \n, \r, \f and \uXXXX; any other character behind a
// backslash is itself.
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

// character returns the character of the \uXXXX that s begins with, or of the two
// that Java writes for one beyond U+FFFF, and how many bytes they take.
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
