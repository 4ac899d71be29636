package audit

import (
	"fmt"
	"unicode"
	"unicode/utf16"
)

// escapeControls rewrites a line of JSON so that it is safe to print. encoding/json does not escape
// DEL, the C1 control characters or Unicode format characters, although they affect the display.
// For example, U+009B starts a terminal escape sequence, and U+202E reverses the text that follows.
func escapeControls(line []byte) []byte {
	out := make([]byte, 0, len(line))
	for _, r := range string(line) {
		if r < 0x7f || !unicode.In(r, unicode.Cc, unicode.Cf) {
			out = append(out, string(r)...)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}
