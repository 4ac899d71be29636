package config

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
)

// marked returns the text of a file that begins with a byte order mark, and
// whether it does.
func decodeBOM(data []byte) ([]byte, bool) {
	var enc encoding.Encoding
	switch {
	case bytes.HasPrefix(data, []byte("\xef\xbb\xbf")):
		return data[3:], true
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		enc = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		enc = unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	case bytes.HasPrefix(data, []byte("<\x00")):
		enc = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case bytes.HasPrefix(data, []byte("\x00<")):
		enc = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	default:
		return data, false
	}
	out, err := enc.NewDecoder().Bytes(data)
	if err != nil { // it replaces what it cannot read
		return data, false
	}
	return out, true
}

// declared finds the character set in the first line of an XML file.
var encodingDeclaration = regexp.MustCompile(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']*)["']`)

// javaNames are names that Java has for character sets, and the Web has not.
var javaNames = strings.NewReplacer("iso8859_", "iso-8859-", "iso8859-", "iso-8859-", "latin-", "latin", "ms936", "gbk", "cp936", "gbk", "cp125", "windows-125")

// plain are the names of UTF-8 and of parts of it. Programs that write UTF-16 into
// the first line do not always save the file that way: one whose first line could be
// read is none.
var utf8Names = []string{"", "utf-8", "utf8", "utf_8", "us-ascii", "ascii", "utf-16", "utf16", "utf_16", "utf-16le", "utf-16be", "unicode"}

// declaredSet returns the character set that a file names, or "".
func declaredCharset(text []byte) string {
	m := encodingDeclaration.FindSubmatch(text[:min(len(text), 1024)])
	if m == nil {
		return ""
	}
	return string(m[1])
}

// misdeclared returns the character set that a file names where its bytes are
// UTF-8: what it holds beyond ASCII is read as other characters, as in ActiveMQ.
func misdeclaredCharset(data []byte) string {
	text, known := decodeBOM(data)
	name := declaredCharset(text)
	if known || slices.Contains(utf8Names, strings.ToLower(name)) || !utf8.Valid(text) || !bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return ""
	}
	return name
}

// xmlText returns an XML file in UTF-8, whose lines end in \n.
func xmlText(data []byte) ([]byte, error) {
	text, known := decodeBOM(data)
	if name := declaredCharset(text); !known && !slices.Contains(utf8Names, strings.ToLower(name)) {
		enc, err := htmlindex.Get(javaNames.Replace(strings.ToLower(name)))
		if err != nil {
			enc, err = ianaindex.IANA.Encoding(name)
		}
		if err != nil || enc == nil {
			return nil, fmt.Errorf("line 1: character set %q is not known: want UTF-8", name)
		}
		if text, err = enc.NewDecoder().Bytes(text); err != nil {
			return nil, fmt.Errorf("character set %q: %w", name, err)
		}
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}
