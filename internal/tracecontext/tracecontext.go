// Package tracecontext reads the W3C Trace Context of a message.
//
// A message carries its context in the string properties traceparent and tracestate. The broker
// creates no spans, so it never changes these properties.
package tracecontext

import (
	"strings"

	"github.com/quorate/quorate/message"
)

// The names of the message properties.
const (
	Parent = "traceparent"
	State  = "tracestate"
)

const (
	idLength     = 32
	parentLength = len("00-") + idLength + len("-0123456789abcdef-01")

	// maxLength limits a traceparent of a later version. It is also the length of a tracestate
	// that every system should propagate [Trace Context 3.3.1.5].
	maxLength = 512
)

// A Context is a valid traceparent with its tracestate.
type Context struct {
	Parent string
	State  string // may be empty
}

// TraceID returns the id that all spans of the distributed trace share.
func (c Context) TraceID() string { return c.Parent[len("00-"):][:idLength] }

// Of returns the context of a message, and false if the message has no valid traceparent. A
// tracestate is shortened to whole entries of at most 512 bytes in total. The strings share memory
// with the message.
func Of(m *message.Message) (Context, bool) {
	parent := text(m, Parent)
	if !ValidParent(parent) {
		return Context{}, false
	}
	state := text(m, State)
	if len(state) > maxLength {
		state = state[:max(strings.LastIndexByte(state[:maxLength+1], ','), 0)]
	}
	return Context{parent, state}, true
}

func text(m *message.Message, property string) string {
	v, _ := m.Property(property)
	s, _ := v.(string)
	return s
}

// ValidParent reports whether s has the form version-traceid-parentid-flags [Trace Context 3.2.2].
// A version after 00 may append further fields [Trace Context 3.2.4].
func ValidParent(s string) bool {
	if len(s) < parentLength || len(s) > maxLength || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return false
	}
	version, trace, span, flags, rest := s[:2], s[3:35], s[36:52], s[53:parentLength], s[parentLength:]
	if rest != "" && (version == "00" || rest[0] != '-') {
		return false
	}
	return isHex(version) && version != "ff" && isID(trace) && isID(span) && isHex(flags)
}

// ParseID returns the trace id in s, which is a trace id or a whole traceparent in any case. It
// returns "" if s is neither.
func ParseID(s string) string {
	switch s = strings.ToLower(s); {
	case len(s) == idLength && isID(s):
		return s
	case ValidParent(s):
		return Context{Parent: s}.TraceID()
	}
	return ""
}

// isID reports whether s is hexadecimal and not all zeros.
func isID(s string) bool { return isHex(s) && strings.TrimLeft(s, "0") != "" }

func isHex(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}
