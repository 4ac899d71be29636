package client

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/codec/xstream"
)

// This file maps messages to STOMP frames and back. It refuses what a frame would change or lose.

// needsOpenWire returns the error for something that STOMP cannot carry.
func needsOpenWire(what string) error {
	return fmt.Errorf("%w: STOMP cannot carry %s: use OpenWire, with a tcp:// or ssl:// URL", errors.ErrUnsupported, what)
}

var errListOverSTOMP = needsOpenWire("a list in a map") // its JSON does not keep the order of the items

// setStompBody sets the body of a SEND frame, and the headers that describe it.
func setStompBody(f *frame.Frame, m *outgoing) error {
	f.Body, f.Counted = m.body, m.kind == BytesBody
	switch {
	case m.kind == MapBody && hasList(m.entries):
		return errListOverSTOMP
	case m.kind == MapBody:
		f.Body = xstream.Of(m.entries).JSON()
		f.Headers = append(f.Headers, Header{Name: "transformation", Value: "jms-map-json"}, Header{Name: frame.HeaderFormat, Value: frame.FormatMap})
	case m.kind == TextBody && bytes.IndexByte(m.body, 0) >= 0: // the frame gets a content-length, which means bytes
		f.Headers = append(f.Headers, Header{Name: "amq-msg-type", Value: "text"})
	}
	return nil
}

// addStompHeaders adds the headers and properties of a message to its SEND frame.
func addStompHeaders(f *frame.Frame, m *outgoing) error {
	for _, h := range m.headers {
		if h.Name != "transaction" && h.Name != "receipt" { // a forwarded message may have properties with these names
			f.Headers = append(f.Headers, h)
		}
	}
	for _, p := range m.properties {
		text, isString := p.Value.(string)
		if !isString {
			return needsOpenWire(fmt.Sprintf("the property %q, which is no string", p.Name))
		} else if frame.IsStandardHeader(p.Name) {
			return needsOpenWire(fmt.Sprintf("the property %q, which has the name of a header", p.Name))
		}
		f.Headers = append(f.Headers, Header{Name: p.Name, Value: text})
	}
	for _, h := range f.Headers {
		if strings.IndexByte(h.Name, 0) >= 0 || strings.IndexByte(h.Value, 0) >= 0 {
			return needsOpenWire(fmt.Sprintf("the NUL character in %q", h.Name))
		}
	}
	return nil
}

// stompDelivery converts a MESSAGE frame.
func stompDelivery(f *frame.Frame, l *connection) *Delivery {
	d := &Delivery{Kind: stompKind(f), Body: f.Body, End: f.Value("browser") == "end", conn: l, contents: stompContents{}, handle: f.Value("ack")}
	d.Headers = slices.DeleteFunc(slices.Clone(f.Headers), func(h Header) bool { return h.Name == frame.HeaderFormat })
	return d
}

// stompKind returns the kind that the broker names. ActiveMQ names none, so the kind then follows from its conventions.
func stompKind(f *frame.Frame) BodyKind {
	switch named := f.Value(frame.HeaderFormat); {
	case named != "":
		return BodyKind(named)
	case f.Value("browser") == "end":
		return NoBody
	case f.Counted:
		return BytesBody
	case len(f.Body) == 0:
		return OmittedBody
	case strings.HasPrefix(f.Value("transformation"), "jms-map-") && f.Value("transformation-error") == "":
		return MapBody
	}
	return TextBody
}

// stompContents implements contents for STOMP.
type stompContents struct{}

func (stompContents) properties() ([]wire.Property, error) {
	return nil, needsOpenWire("the types of properties (Header returns their text)")
}

func (stompContents) entries(d *Delivery) ([]wire.Property, error) {
	encoded, err := xstream.ParseMap(d.Body, !bytes.HasPrefix(d.Body, []byte("<")))
	if err != nil {
		return nil, err
	}
	entries, err := wire.DecodeMap(encoded)
	if hasList(entries) {
		return nil, errListOverSTOMP
	}
	return entries, err
}
