package stomp

import (
	"bytes"
	"strings"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// Begins reports whether first, the first bytes of a connection, start a STOMP session. certain is
// false if more bytes are needed to decide. The first frame is CONNECT or STOMP [STOMP 1.2
// Connecting], and line ends may precede it.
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
