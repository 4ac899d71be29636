package websocket

import "unicode/utf8"

// A textChecker validates the UTF-8 of a text message that arrives in pieces [RFC 6455 8.1].
type textChecker struct {
	partial [utf8.UTFMax]byte // the first bytes of a character that continues in the next piece
	n       int
}

// accepts reports whether the message is still valid with the next piece. last marks the end of the message.
func (t *textChecker) accepts(p []byte, last bool) bool {
	for ; t.n > 0 && len(p) > 0; p = p[1:] {
		t.partial[t.n] = p[0]
		if t.n++; utf8.FullRune(t.partial[:t.n]) {
			if !utf8.Valid(t.partial[:t.n]) {
				return false
			}
			t.n = 0
		}
	}
	for i := len(p) - 1; i >= 0 && i > len(p)-utf8.UTFMax; i-- {
		if utf8.RuneStart(p[i]) {
			if !utf8.FullRune(p[i:]) {
				t.n, p = copy(t.partial[:], p[i:]), p[:i]
			}
			break
		}
	}
	return utf8.Valid(p) && !(last && t.n > 0)
}
