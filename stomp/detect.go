package stomp

import (
	"bytes"
	"strings"

	"github.com/quorate/quorate/stomp/frame"
)

// Begins reports whether a client that sends these bytes first speaks STOMP. sure is
// false while they are too few to tell. The first frame is CONNECT or STOMP [STOMP 1.2
// Connecting], and line ends may stand before it.
func Begins(first []byte) (match, certain bool) {
	b := string(bytes.TrimLeft(first, "\r\n"))
	certain = true
	for _, command := range []string{frame.Connect, frame.Stomp} {
		if strings.HasPrefix(b, command) {
			return true, true
		}
		certain = certain && !strings.HasPrefix(command, b)
	}
	return false, certain
}
