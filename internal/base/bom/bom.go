// Package bom decodes text files that start with a byte order mark, as editors on Windows write them.
package bom

import (
	"bytes"

	"golang.org/x/text/encoding/unicode"
)

// Decode converts data to UTF-8 without the mark. If data has no mark of UTF-8 or UTF-16, Decode
// returns it unchanged, and false.
func Decode(data []byte) (text []byte, marked bool) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		if text, err := unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM).NewDecoder().Bytes(data); err == nil {
			return text, true
		}
	}
	return bytes.CutPrefix(data, []byte("\xef\xbb\xbf"))
}
