package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message/spelling"
)

// A Message is a message to send. It is persistent unless its destination is temporary, or it has
// the header persistent:false.
type Message struct {
	Destination string // for example "queue://orders" or "/topic/prices"
	Persistent  bool   // makes the message persistent for a temporary destination too
	// Headers holds the standard headers. Any other header becomes a string property, unless Properties
	// has its name. If a header is repeated, the first one counts.
	Headers []Header
	// Properties holds the values that selectors can test. The package comment lists their types.
	// STOMP carries only strings.
	Properties map[string]any

	Body []byte
	Text bool // Body is UTF-8 text instead of bytes
	// Map, if not nil, replaces Body and makes the message a JMS MapMessage. Its values have the types
	// of properties. STOMP carries no lists.
	Map map[string]any
}

// An outgoing is a valid message in the form that both protocols expect.
type outgoing struct {
	destination string // in STOMP's notation
	persistent  bool   // before the headers are applied
	headers     []Header
	properties  []wire.Property
	kind        BodyKind
	body        []byte
	entries     []wire.Property // of a map
}

func (m *Message) outgoing() (o outgoing, err error) {
	if o.destination, err = destinationPath(m.Destination); err != nil {
		return o, err
	}
	o.persistent = m.Persistent || !isTemporary(o.destination) && !slices.ContainsFunc(m.Headers, Header.IsDeliveryMode)
	if o.headers, err = m.headers(); err != nil {
		return o, err
	}
	if o.properties, err = m.properties(); err != nil {
		return o, err
	}
	return o, o.setBody(m)
}

func (o *outgoing) setBody(m *Message) (err error) {
	o.kind, o.body = BytesBody, m.Body
	switch {
	case m.Map != nil && (m.Text || len(m.Body) > 0):
		return errors.New("a message with a Map cannot have a Body or be Text")
	case m.Map != nil:
		o.kind = MapBody
		if o.entries, err = wireMap(m.Map, 1); err != nil {
			return fmt.Errorf("map entry %w", err)
		}
	case m.Text && !utf8.Valid(m.Body):
		return errors.New("the text is not valid UTF-8: send it as bytes")
	case m.Text:
		o.kind = TextBody
	}
	return nil
}

// jmsNames maps the JMS names of standard headers to STOMP's.
var jmsNames = map[string]string{"JMSCorrelationID": "correlation-id", "JMSReplyTo": "reply-to", "JMSType": "type",
	"JMSPriority": "priority", "JMSExpiration": "expires"}

// stompName returns STOMP's name for a header.
func stompName(name string) string { return cmp.Or(jmsNames[name], name) }

// headers returns each header once, with STOMP's name.
func (m *Message) headers() (all []Header, err error) {
	all = make([]Header, 0, len(m.Headers))
	for _, h := range m.Headers {
		h.Name = stompName(h.Name)
		_, repeated := lookUp(all, h.Name)
		if _, isProperty := m.Properties[h.Name]; repeated || isProperty && !frame.IsStandardHeader(h.Name) {
			continue
		}
		if h.Name == "reply-to" {
			h.Value, err = destinationPath(h.Value)
		}
		if err = cmp.Or(err, checkText(h.Name), checkText(h.Value)); err != nil {
			return nil, fmt.Errorf("header %q: %w", h.Name, err)
		}
		all = append(all, h)
	}
	return all, nil
}

func lookUp(headers []Header, name string) (value string, found bool) {
	f := frame.Frame{Headers: headers}
	return f.Get(name)
}

func (m *Message) properties() ([]wire.Property, error) {
	if len(m.Properties) == 0 {
		return nil, nil
	}
	all, err := wireMap(m.Properties, 1)
	if err != nil {
		return nil, fmt.Errorf("property %w", err)
	}
	for _, p := range all {
		if p.Name == "" {
			return nil, errors.New("a property has no name")
		} else if isJMSHeader(p.Name) {
			return nil, fmt.Errorf("property %q: this is a standard header, so it belongs in Headers", p.Name)
		}
	}
	return all, nil
}

// isJMSHeader reports whether JMS has a message field with this name, so that it cannot be a property.
func isJMSHeader(name string) bool {
	return strings.HasPrefix(name, "JMS") && frame.IsStandardHeader(name)
}

// destinationPath converts any spelling of a destination to STOMP's notation.
func destinationPath(text string) (string, error) {
	path, err := spelling.Path(text)
	if err != nil {
		return "", fmt.Errorf("destination %q: %w", text, err)
	}
	if path == text {
		return path, nil
	}
	// JMS applications have queues with names such as queue/orders. The commands warn of that, but a library cannot.
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		if kind, name := spelling.Split(one); kind != "" && strings.EqualFold(one, kind+"/"+name) {
			return "", fmt.Errorf("destination %q is ambiguous: write %[2]s://%[3]s, or %[2]s://%[1]s for the literal name", one, kind, name)
		}
	}
	return path, nil
}

// isTemporary reports whether a path is that of a single temporary destination.
func isTemporary(path string) bool {
	hasPrefix := strings.HasPrefix(path, "/temp-") || strings.HasPrefix(path, "/remote-temp-")
	return hasPrefix && !strings.Contains(path, ",")
}
