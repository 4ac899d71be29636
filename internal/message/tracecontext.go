package message

import "strings"

// This file reads the W3C Trace Context of a message.
//
// A message carries its context in the string properties traceparent and tracestate. The broker
// creates no spans, so it never changes these properties.

// The names of the message properties.
const (
	TraceParent = "traceparent"
	TraceState  = "tracestate"
)

const (
	idLength     = 32
	parentLength = len("00-") + idLength + len("-0123456789abcdef-01")

	// maxLength limits a traceparent of a later version. It is also the length of a tracestate
	// that every system should propagate [Trace Context 3.3.1.5].
	maxLength = 512
)

// A TraceContext is a valid traceparent with its tracestate.
type TraceContext struct {
	Parent string
	State  string // may be empty
}

// TraceID returns the id that all spans of the distributed trace share.
func (c TraceContext) TraceID() string { return c.Parent[len("00-"):][:idLength] }

// TraceContextOf returns the context of a message, and false if the message has no valid traceparent. A
// tracestate is shortened to whole entries of at most 512 bytes in total. The strings share memory
// with the message.
func TraceContextOf(m *Message) (TraceContext, bool) {
	parent := stringProperty(m, TraceParent)
	if !ValidTraceParent(parent) {
		return TraceContext{}, false
	}
	state := stringProperty(m, TraceState)
	if len(state) > maxLength {
		state = state[:max(strings.LastIndexByte(state[:maxLength+1], ','), 0)]
	}
	return TraceContext{parent, state}, true
}

func stringProperty(m *Message, property string) string {
	v, _ := m.Property(property)
	s, _ := v.(string)
	return s
}

// ValidTraceParent reports whether s has the form version-traceid-parentid-flags [Trace Context 3.2.2].
// A version after 00 may append further fields [Trace Context 3.2.4].
func ValidTraceParent(s string) bool {
	if len(s) < parentLength || len(s) > maxLength || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return false
	}
	version, trace, span, flags, rest := s[:2], s[3:35], s[36:52], s[53:parentLength], s[parentLength:]
	if rest != "" && (version == "00" || rest[0] != '-') {
		return false
	}
	return isHex(version) && version != "ff" && isTraceID(trace) && isTraceID(span) && isHex(flags)
}

// ParseTraceID returns the trace id in s, which is a trace id or a whole traceparent in any case. It
// returns "" if s is neither.
func ParseTraceID(s string) string {
	switch s = strings.ToLower(s); {
	case len(s) == idLength && isTraceID(s):
		return s
	case ValidTraceParent(s):
		return TraceContext{Parent: s}.TraceID()
	}
	return ""
}

// isTraceID reports whether s is hexadecimal and not all zeros.
func isTraceID(s string) bool { return isHex(s) && strings.TrimLeft(s, "0") != "" }

func isHex(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}
