package config

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"

	"github.com/quorate/quorate/internal/base/bom"
)

// decodeUnicode converts a file that starts with a byte order mark, or with a UTF-16 "<", to UTF-8.
// The boolean reports whether the encoding was recognised.
func decodeUnicode(data []byte) ([]byte, bool) {
	switch {
	case bytes.HasPrefix(data, []byte("<\x00")):
		data = append([]byte("\xff\xfe"), data...)
	case bytes.HasPrefix(data, []byte("\x00<")):
		data = append([]byte("\xfe\xff"), data...)
	}
	return bom.Decode(data)
}

// encodingDeclaration matches the character set in the XML declaration.
var encodingDeclaration = regexp.MustCompile(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']*)["']`)

// javaNames translates Java's names of character sets to the names used on the Web.
var javaNames = strings.NewReplacer("iso8859_", "iso-8859-", "iso8859-", "iso-8859-", "latin-", "latin", "ms936", "gbk", "cp936", "gbk", "cp125", "windows-125")

// utf8Names lists the declared encodings that are read as UTF-8. The list includes UTF-16, because
// some programs declare UTF-16 but save UTF-8. A file whose declaration is readable as ASCII cannot
// be UTF-16.
var utf8Names = []string{"", "utf-8", "utf8", "utf_8", "us-ascii", "ascii", "utf-16", "utf16", "utf_16", "utf-16le", "utf-16be", "unicode"}

// declaredCharset returns the character set in the XML declaration, or "".
func declaredCharset(text []byte) string {
	m := encodingDeclaration.FindSubmatch(text[:min(len(text), 1024)])
	if m == nil {
		return ""
	}
	return string(m[1])
}

// misdeclaredCharset returns the declared character set of a file whose content looks like UTF-8,
// or "" if there is no conflict. As in ActiveMQ, the non-ASCII characters of such a file are
// decoded incorrectly.
func misdeclaredCharset(data []byte) string {
	text, known := decodeUnicode(data)
	name := declaredCharset(text)
	if known || slices.Contains(utf8Names, strings.ToLower(name)) || !utf8.Valid(text) || !bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return ""
	}
	return name
}

// xmlText converts an XML file to UTF-8 with \n line endings.
func xmlText(data []byte) ([]byte, error) {
	text, known := decodeUnicode(data)
	if name := declaredCharset(text); !known && !slices.Contains(utf8Names, strings.ToLower(name)) {
		enc, err := htmlindex.Get(javaNames.Replace(strings.ToLower(name)))
		if err != nil {
			enc, err = ianaindex.IANA.Encoding(name)
		}
		if err != nil || enc == nil {
			return nil, fmt.Errorf("line 1: unknown character set %q: use UTF-8", name)
		}
		if text, err = enc.NewDecoder().Bytes(text); err != nil {
			return nil, fmt.Errorf("character set %q: %w", name, err)
		}
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}
