package mqtt

import (
	"math"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A receiver may treat a control character or a noncharacter in a string as a malformed packet
// [MQTT5 1.5.4]. Such a receiver would disconnect and then get the same message on every new
// connection, so the server never sends these characters. An MQTT message that contains them is
// refused, because the server must not change its strings. In messages from other protocols and
// in stored messages, the characters are replaced.

// maxString is the length of the longest string or binary value of MQTT, in bytes.
const maxString = math.MaxUint16

func disallowed(r rune) bool {
	return r < 0x20 || r >= 0x7f && r <= 0x9f || r >= 0xfdd0 && r <= 0xfdef || r&0xfffe == 0xfffe
}

// acceptable reports whether every receiver has to accept the characters of a string.
func acceptable(s string) bool {
	for i := range len(s) {
		if s[i]-0x20 >= 0x7f-0x20 { // not printable ASCII
			return utf8.ValidString(s[i:]) && !strings.ContainsFunc(s[i:], disallowed)
		}
	}
	return true
}

// toText converts a string to one that every receiver accepts. Tabs and line breaks become spaces.
// Other disallowed characters and invalid bytes become U+FFFD. ok is false if the result is too long.
func toText(s string) (text string, ok bool) {
	if len(s) <= maxString && !acceptable(s) {
		s = strings.Map(func(r rune) rune {
			switch {
			case !disallowed(r):
				return r
			case unicode.IsSpace(r):
				return ' '
			}
			return utf8.RuneError
		}, s)
	}
	return s, len(s) <= maxString
}
