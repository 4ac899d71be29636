package payload

import (
	"bytes"

	"github.com/quorate/quorate/internal/message"
)

// minSearchBytes is the minimum number of bytes that Contains inflates from a compressed body.
const minSearchBytes = 8 << 20

// Contains reports whether the body of a message contains text.
func Contains(m *message.Message, text string) bool {
	return bytes.Contains(Preview(m, minSearchBytes).Body, []byte(text))
}
