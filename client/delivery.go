package client

import (
	"fmt"
	"maps"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A Delivery is a received message. Its headers and body belong to the caller.
type Delivery struct {
	// Headers holds the standard headers, and the text of each property that is a string, a number or a boolean.
	Headers []Header
	Kind    BodyKind
	Body    []byte
	// End marks the end of a queue browse. Such a delivery has no message and needs no
	// acknowledgement.
	End bool

	conn     *connection
	sub      *Subscription
	contents contents
	handle   any    // protocol data for the acknowledgement
	number   uint64 // see unsettled.add
	acked    bool   // already acknowledged by ackAtOnce

	settled atomic.Bool        // the application has acknowledged or rejected it, or tried to
	tx      atomic.Pointer[Tx] // the transaction of the last such attempt, or nil
}

// A BodyKind is the JMS type of a received message. It says what Delivery.Body holds.
type BodyKind string

// The kinds of a body.
const (
	NoBody     BodyKind = frame.FormatNone   // the message has only headers and properties
	TextBody   BodyKind = frame.FormatText   // UTF-8 text
	BytesBody  BodyKind = frame.FormatBytes  // bytes
	MapBody    BodyKind = frame.FormatMap    // the entries as JSON; [Delivery.Map] returns them with their types
	StreamBody BodyKind = frame.FormatStream // the values as JSON, such as {"stream":{"item":[{"int":1}]}}
	ObjectBody BodyKind = frame.FormatObject // a serialized Java object
	// OmittedBody means that Body is empty although the message may have content: a blob message, a damaged body,
	// or any empty body that ActiveMQ delivers over STOMP, where it omits maps, streams and objects.
	OmittedBody BodyKind = frame.FormatOmitted
)

// contents decodes the typed parts of a delivery on demand, so that other applications do not pay for them.
type contents interface {
	properties() ([]wire.Property, error)
	// entries returns the entries of d, which is a map message.
	entries(d *Delivery) ([]wire.Property, error)
}

// Header returns the value of the named header, or "" if the header is missing.
func (d *Delivery) Header(name string) string {
	value, _ := lookUp(d.Headers, name)
	return value
}

// Redelivered reports whether the message may have been delivered before.
func (d *Delivery) Redelivered() bool { return d.Header("redelivered") == "true" }

// Properties returns a new map of the message's properties, with the types that the sender gave them. STOMP carries no
// types, so the error then matches [errors.ErrUnsupported]. [Delivery.Header] returns a property's text with both protocols.
func (d *Delivery) Properties() (map[string]any, error) {
	if d.contents == nil {
		return map[string]any{}, nil
	}
	decoded, err := d.contents.properties()
	if err != nil {
		return nil, fmt.Errorf("read the properties of %v: %w", d, err)
	}
	all := goMap(decoded)
	maps.DeleteFunc(all, func(name string, _ any) bool { return isJMSHeader(name) })
	if id, ok := all[frame.HeaderDuplicate]; ok {
		all[frame.HeaderOriginalDuplicate] = id
		delete(all, frame.HeaderDuplicate)
	}
	return all, nil
}

// Map returns a new map of the entries of a map message, and an error for any other message. Over STOMP, the error
// matches [errors.ErrUnsupported] if the map contains a list.
func (d *Delivery) Map() (map[string]any, error) {
	if d.Kind != MapBody || d.contents == nil {
		return nil, fmt.Errorf("%v is no map message: its kind of body is %q", d, d.Kind)
	}
	entries, err := d.contents.entries(d)
	if err != nil {
		return nil, fmt.Errorf("read the map of %v: %w", d, err)
	}
	return goMap(entries), nil
}

// String returns the message ID and the destination, for use in logs.
func (d *Delivery) String() string {
	return fmt.Sprintf("%s from %s", d.Header("message-id"), d.Header("destination"))
}
