package selector

import (
	"fmt"
	"strconv"
)

// An Error describes why a selector is invalid. It is a client error, and corresponds to
// InvalidSelectorException in JMS.
type Error struct {
	Text    string // the selector without its prefixes
	Offset  int    // byte offset of the problem in Text
	Problem string // description of the problem and of the expected input
}

// Error returns the selector (truncated if it is long), the offset and the problem. Prefixes are
// omitted, because the client may not have written them.
func (e *Error) Error() string {
	start, _ := cutPrefixes(e.Text)
	if e.Offset < start {
		start = 0
	}
	return fmt.Sprintf("selector %s: offset %d: %s", quote(e.Text[start:], 200), e.Offset-start, e.Problem)
}

// quote quotes at most limit bytes of s for an error message.
func quote(s string, limit int) string {
	if len(s) > limit {
		return strconv.Quote(s[:limit]) + "..."
	}
	return strconv.Quote(s)
}
