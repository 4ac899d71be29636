package java

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding is wrapped by the errors for a file that is not in its encoding. Its text is the remedy.
var ErrEncoding = errors.New("save the file as UTF-8")

// FileText returns the text of a file in UTF-8, or in the encoding that its byte order mark names.
// The caller passes all text outside comments to [CheckText], so that comments may be in any encoding.
func FileText(data []byte) (string, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(unicode.UTF8.NewDecoder()), data)
	return string(text), err
}

// CheckText returns an error if a part of a file, which starts on the given line, was not in the
// file's encoding. A decoder turns invalid bytes into U+FFFD, and UTF-16 without a byte order mark
// into text with NULs. The error omits the text, which may be a password.
func CheckText(text string, line int) error {
	i := strings.IndexAny(text, "\ufffd\x00")
	if i < 0 {
		return nil
	}
	return fmt.Errorf("line %d: a character is not valid in the file's encoding: %w", line+strings.Count(text[:i], "\n"), ErrEncoding)
}
