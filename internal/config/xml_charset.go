package config

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/quorate/quorate/internal/base/java"
)

// encodingDeclaration matches the character set in the XML declaration.
var encodingDeclaration = regexp.MustCompile(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']*)["']`)

// declaredCharset returns the character set that a file without a byte order mark declares, or "".
func declaredCharset(data []byte) string {
	m := encodingDeclaration.FindSubmatch(data[:min(len(data), 1024)])
	if m == nil {
		return ""
	}
	return string(m[1])
}

// charsetNamed returns a character set by its name on the Web. There, ASCII means windows-1252, which would
// turn the invalid characters of a file into other characters.
func charsetNamed(name string) (encoding.Encoding, error) {
	if namesASCII(name) {
		return ianaindex.IANA.Encoding("US-ASCII")
	}
	return htmlindex.Get(name)
}

func namesASCII(name string) bool {
	return strings.EqualFold(name, "US-ASCII") || strings.EqualFold(name, "ASCII")
}

// xmlText converts an XML file to UTF-8 with \n line endings. The file is in the encoding of its
// byte order mark or its declaration, and in UTF-8 if it has neither [XML 1.0 §4.3.3].
func xmlText(data []byte) ([]byte, error) {
	declared := declaredCharset(data)
	charset, err := charsetNamed(cmp.Or(declared, "UTF-8"))
	if err != nil {
		return nil, fmt.Errorf(`line 1: unknown character set %q: %w, and write encoding="UTF-8"`, declared, java.ErrEncoding)
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(charset.NewDecoder()), data)
	if err != nil {
		return nil, err
	}
	if declared != "" && declaredCharset(text) != declared {
		return nil, fmt.Errorf(`line 1: the file is not in its declared character set %q: %w, and write encoding="UTF-8"`, declared, java.ErrEncoding)
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	if err := java.CheckText(string(xmlComment.ReplaceAllFunc(text, lineBreaks)), 1); err != nil {
		return nil, fmt.Errorf(`%w, and begin it with <?xml version="1.0" encoding="UTF-8"?>`, err)
	}
	return text, nil
}

// lineBreaks returns text without anything but its line breaks.
func lineBreaks(text []byte) []byte {
	return bytes.Repeat([]byte("\n"), bytes.Count(text, []byte("\n")))
}

// misdeclaredCharset returns the declared character set of a file that is also valid UTF-8, with
// another meaning. Otherwise it returns "". Most character sets accept any bytes, so that decoding
// cannot reveal this mistake.
func misdeclaredCharset(data []byte) string {
	declared := declaredCharset(data)
	charset, err := htmlindex.Get(declared)
	if err != nil || charset == unicode.UTF8 || namesASCII(declared) {
		return ""
	}
	if ascii := utf8.RuneCount(data) == len(data); ascii || !utf8.Valid(data) {
		return ""
	}
	return declared
}
