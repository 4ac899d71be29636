package selector

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unsafe"
)

// maxText limits the length of a selector, in bytes. Camel's selector for a shared reply queue has about 60 bytes
// for each open request.
const maxText = 1 << 20

// These selector prefixes turn the conversion of strings to numbers and booleans on and off.
const (
	convertPrefix   = "convert_string_expressions:"
	noConvertPrefix = "no_convert_string_expressions:"
)

// A Selector is a compiled selector. It is immutable and may be used by
// several goroutines at once. The nil Selector matches every message.
type Selector struct {
	text    string
	root    *node
	names   []string
	size    int
	convert bool
}

// Parse compiles a selector. For blank text it returns a nil Selector, which matches every message.
// Any error is of type *Error.
func Parse(text string) (*Selector, error) {
	if len(text) > maxText {
		return nil, &Error{Text: text, Offset: maxText, Problem: fmt.Sprintf("the selector is longer than %d bytes", maxText)}
	}
	start, convert := cutPrefixes(text)
	p := &parser{text: text, offset: start, convert: convert}
	root, err := p.parse()
	if err != nil {
		return nil, unprefixed(err, start)
	}
	if root == nil {
		return nil, nil
	}
	slices.Sort(p.names)
	s := &Selector{text: text, root: root, names: slices.Clone(slices.Compact(p.names)), convert: convert}
	s.size = int(unsafe.Sizeof(*s)) + len(text) + cap(s.names)*stringSize + root.size()
	return s, nil
}

// unprefixed makes the text and offset of err relative to the expression at start. A protocol
// handler may have added a prefix that the client did not write.
func unprefixed(err error, start int) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.Text, e.Offset = e.Text[start:], e.Offset-start
	}
	return err
}

// cutPrefixes returns the offset of the expression after its prefixes, and whether strings are
// converted. The last prefix takes effect, so a client can override the prefix that a protocol
// handler adds.
func cutPrefixes(text string) (start int, convert bool) {
	for {
		rest := strings.TrimLeft(text[start:], whitespace)
		at := len(text) - len(rest)
		switch {
		case strings.HasPrefix(rest, convertPrefix):
			start, convert = at+len(convertPrefix), true
		case strings.HasPrefix(rest, noConvertPrefix):
			start, convert = at+len(noConvertPrefix), false
		default:
			return start, convert
		}
	}
}

// Match reports whether the selector is true for a message. get returns the message's header or
// property with the given name. It returns nil for an unset name, and otherwise a bool, int8,
// int16, int32, int64, float32, float64 or string. It may also return a *string or *int64, which
// avoids allocating an interface value for a field. A value of any other type counts as set, but is
// not equal to any value.
//
// Names that start with JMS are headers, and get must return them as ActiveMQ does:
//
//   - JMSDestination and JMSReplyTo ("queue://NAME"), JMSType, JMSMessageID, JMSCorrelationID,
//     JMSXGroupID, JMSXUserID and JMSXProducerTXID are strings, or nil if absent.
//   - JMSDeliveryMode is "PERSISTENT" or "NON_PERSISTENT".
//   - JMSPriority, JMSXGroupSeq and JMSXDeliveryCount (from 1) are int32.
//   - JMSTimestamp, JMSExpiration, JMSActiveMQBrokerInTime and JMSActiveMQBrokerOutTime are int64
//     milliseconds.
//   - JMSRedelivered and JMSXGroupFirstForConsumer are bool.
//   - JMSActiveMQBrokerPath is a string. If it is nil, all operators except IS NULL see the text "null".
//
// Names are passed to get exactly as they appear in the selector. If the evaluation exceeds its
// work budget, the message does not match.
//
// Match does not retain get or its results. It calls get each time a name is evaluated, and
// allocates only for functions and concatenation.
func (s *Selector) Match(get func(name string) any) bool { return s.match(get, false) }

// MayMatch reports whether ActiveMQ may have selected a message. Unlike Match, it returns true if the evaluation has
// reached a limit, and it compares an unset value on the right of = or <> like any other value.
func (s *Selector) MayMatch(get func(name string) any) bool { return s.match(get, true) }

func (s *Selector) match(get func(name string) any, asActiveMQ bool) bool {
	if s == nil {
		return true
	}
	e := evaluation{get: get, left: maxWork, asActiveMQ: asActiveMQ}
	return s.root.truth(&e) == yes && e.left >= 0 || asActiveMQ && (e.left < 0 || e.overlong)
}

// String returns the source text of the selector, or "" if s is nil.
func (s *Selector) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Identifiers returns the names that the selector reads, sorted and without duplicates. The caller
// must not modify the slice.
func (s *Selector) Identifiers() []string {
	if s == nil {
		return nil
	}
	return s.names
}
