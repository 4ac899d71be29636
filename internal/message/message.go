// Package message defines the broker's protocol-independent representation of a message, and the
// encoding in which messages are stored and replicated.
//
// A message consists of a header and a body. The header (everything except the body) has a
// canonical encoding, so a selector can be evaluated over a backlog without reading any bodies. The
// body is opaque: Format gives its JMS type, and Encoding gives the layout of its bytes. The
// package deals only with bytes and structs. From this project, it imports only constants and package varint.
package message

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
)

// Kind is the type of a destination: queue or topic, permanent or temporary.
type Kind uint8

// The kinds of a destination. Their numbers are part of the stored format.
const (
	Queue Kind = iota + 1
	Topic
	TempQueue
	TempTopic
)

// IsTopic reports whether every subscriber receives a copy.
func (k Kind) IsTopic() bool { return k == Topic || k == TempTopic }

// IsTemp reports whether the destination is temporary, which means that it is deleted with the
// connection that created it.
func (k Kind) IsTemp() bool { return k == TempQueue || k == TempTopic }

// String returns ActiveMQ's destination prefix for k, without "://".
func (k Kind) String() string {
	switch k {
	case Queue:
		return "queue"
	case Topic:
		return "topic"
	case TempQueue:
		return "temp-queue"
	case TempTopic:
		return "temp-topic"
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// A Destination identifies a queue or topic. The zero value means no destination.
type Destination struct {
	Kind Kind
	Name string
}

// IsZero reports whether d names no destination.
func (d Destination) IsZero() bool { return d == Destination{} }

// String formats d as ActiveMQ does, for example "queue://NAME".
func (d Destination) String() string {
	if d.IsZero() {
		return ""
	}
	return d.Kind.String() + "://" + d.Name
}

// ParseDestination parses the format that String returns. A name without a prefix is a queue.
func ParseDestination(s string) (Destination, error) {
	d := Destination{Kind: Queue, Name: s}
	if prefix, name, ok := strings.Cut(s, "://"); ok {
		d.Name = name
		switch prefix {
		case "queue":
		case "topic":
			d.Kind = Topic
		case "temp-queue":
			d.Kind = TempQueue
		case "temp-topic":
			d.Kind = TempTopic
		default:
			return Destination{}, fmt.Errorf("destination %q: prefix %q is not queue, topic, temp-queue or temp-topic", s, prefix)
		}
	}
	if d.Name == "" {
		return Destination{}, fmt.Errorf("destination %q has no name", s)
	}
	return d, nil
}

// Composite reports whether d is a comma-separated list of destinations.
func (d Destination) Composite() bool { return strings.Contains(d.Name, ",") }

// HasKind reports whether d, or a name in its list, has one of the kinds.
func (d Destination) HasKind(kinds ...Kind) bool {
	if !d.Composite() {
		return slices.Contains(kinds, d.Kind)
	}
	all, _ := d.Split() // a malformed list has no parts
	return slices.ContainsFunc(all, func(one Destination) bool { return slices.Contains(kinds, one.Kind) })
}

// Split returns the elements of a composite destination. An element without its own prefix, such as
// A in "A,topic://B", has the kind of d. Empty elements are skipped. If all elements are empty, the
// result is one destination with an empty name.
func (d Destination) Split() ([]Destination, error) {
	if !d.Composite() {
		return []Destination{d}, nil
	}
	var all []Destination
	for name := range strings.SplitSeq(d.Name, ",") {
		one := Destination{Kind: d.Kind, Name: strings.TrimSpace(name)}
		if strings.Contains(name, "://") {
			var err error
			if one, err = ParseDestination(one.Name); err != nil {
				return nil, err
			}
		}
		if one.Name != "" {
			all = append(all, one)
		}
		if len(all) > limits.CompositeParts {
			return nil, fmt.Errorf("a composite destination can have at most %d destinations", limits.CompositeParts)
		}
	}
	if all == nil {
		return []Destination{{Kind: d.Kind}}, nil
	}
	return all, nil
}

// Join returns the composite destination that lists all the given destinations. It is the inverse
// of Split, except that a name of the first kind may bring its own prefix, such as "topic://B", which
// then determines its kind. For an empty list it returns the zero value.
func Join(all []Destination) Destination {
	if len(all) == 0 {
		return Destination{}
	}
	names := make([]string, len(all))
	for i, d := range all {
		_, err := ParseDestination(d.Name)
		unreadable := err != nil && d.Name != "" && len(all) > 1 && !d.Composite() // Split would refuse a name such as "http://x"
		if names[i] = d.Name; d.Kind != all[0].Kind || unreadable {
			names[i] = d.String()
		}
	}
	return Destination{Kind: all[0].Kind, Name: strings.Join(names, ",")}
}

// Topics returns the destination for comma-separated topic names without prefixes, such as those of a stored
// subscription. In a list, it adds a prefix where Split would read another name, as for "queue://a" or " a".
func Topics(names string) Destination {
	if !strings.Contains(names, ",") {
		return Destination{Kind: Topic, Name: names}
	}
	all := strings.Split(names, ",")
	for i, name := range all {
		all[i] = Destination{Kind: Topic, Name: name}.InList()
	}
	return Destination{Kind: Topic, Name: strings.Join(all, ",")}
}

// TopicNames is the inverse of Topics. Like Split, it drops the white space around the elements of a list.
func (d Destination) TopicNames() string {
	if !d.Composite() {
		return d.Name
	}
	all := strings.Split(d.Name, ",")
	for i, name := range all {
		all[i] = strings.TrimPrefix(strings.TrimSpace(name), "topic://")
	}
	return strings.Join(all, ",")
}

// InList returns the spelling of d in a list of its own kind.
func (d Destination) InList() string {
	if strings.Contains(d.Name, "://") || strings.TrimSpace(d.Name) != d.Name {
		return d.String()
	}
	return d.Name
}

// Format is the JMS type of a message body [JMS 1.1 §3.11].
type Format uint8

// The formats. Their numbers are part of the stored format.
const (
	Plain  Format = iota // a message without a body
	Text                 // UTF-8 text
	Bytes                // uninterpreted bytes
	Map                  // name and value pairs
	Stream               // a sequence of values
	Object               // a serialized object, which the broker never parses
)

// Encoding identifies the byte layout of a body.
type Encoding uint8

// The encodings. Their numbers are part of the stored format.
const (
	Canonical Encoding = iota // text as UTF-8, bytes unchanged
	OpenWire                  // as marshalled by an OpenWire client, kept for byte-identical delivery
	AMQP                      // the bare sections as an AMQP client sent them
)

// A Message is a header and a body. The broker treats a Message as immutable once it has been sent.
// To change a header field, copy the struct first.
type Message struct {
	ID            string      // assigned by the protocol that received the message; copies keep it. See JMSMessageID
	Identity      string      // set if duplicate detection must not use ID, as for a copy; see Key and WithIdentity
	Destination   Destination // the destination that the message was sent to
	Original      Destination // the first destination, if the message was forwarded or dead-lettered
	ReplyTo       Destination
	CorrelationID string
	Type          string // JMSType
	GroupID       string // JMSXGroupID
	GroupSeq      int32  // JMSXGroupSeq
	UserID        string // JMSXUserID, as authenticated by the broker
	Timestamp     int64  // send time in milliseconds since 1970
	Expiration    int64  // milliseconds since 1970; 0 means no expiry
	Priority      uint8  // 0 to 9
	Persistent    bool
	Blank         Blank // the optional strings that are present but empty
	Format        Format
	Encoding      Encoding
	Properties    []Property // application properties, in the sender's order
	Body          []byte
	Native        *Native // set for a message from an AMQP client
	Wire          *Wire   // set for some messages from OpenWire clients
	InTime        int64   // arrival time in milliseconds since 1970; 0 means Timestamp. See ReceivedAt

	// Attached carries extra data from the broker to the protocol handlers. It is neither encoded
	// nor sent, so a message that is read from disk does not have it.
	Attached any
}

// Native preserves the sections of an AMQP message in the sender's encoding, except for the
// sections that are rebuilt on delivery. A Native stays with its message and must not be modified.
type Native struct {
	ID            string // the sender's message id in JMS notation, or ""
	Form          Form
	Before, After []byte
	Expiration    int64 // the expiration on arrival, to detect a change by the broker
	Properties    int   // the number of properties on arrival, to detect a change by the broker
}

// Form specifies how the AMQP sections are rebuilt from Native.Before, Native.After and the body.
type Form uint8

// The forms. Their numbers are part of the stored format.
const (
	Around Form = iota // Before, the body, After
	Whole              // Before alone; the body is a second copy in JMS encoding
	Parted             // Before, a section encoded from the body, After
	Lost               // the sections were not kept, and are rebuilt from the message
)

// Blank is a set of optional string fields that are present but empty. JMS distinguishes an empty
// string from an absent (null) one. The three highest bits are reserved for the broker.
type Blank uint8

// The optional string fields that an application can set.
const (
	BlankCorrelationID Blank = 1 << iota
	BlankType
	BlankGroupID
)

// NoHistory is the bit of Blank that marks a message which has been in a destination with the policy disableMessageHistory.
// No protocol carries it. Release 0.5 refuses a header with this bit.
const NoHistory Blank = 1 << 5

// A Property is one typed application property. Value is one of nil, bool,
// int8, int16, Char, int32, int64, float32, float64, string, []byte, []any
// (a list of such values) or []Property (a map).
type Property struct {
	Name  string
	Value any
}

// BrokerPath is the name of the property that lists the brokers of a network that a message has
// passed through, in order: "[east, west]". Selectors can read it, as in ActiveMQ. Clients receive
// the path in their protocol's own form, if the protocol has one.
const BrokerPath = "JMSActiveMQBrokerPath"

// Char is a Java char, one UTF-16 code unit.
type Char uint16

// Property returns the value of the named property and reports whether the property exists.
func (m *Message) Property(name string) (any, bool) {
	for i := range m.Properties {
		if m.Properties[i].Name == name {
			return m.Properties[i].Value, true
		}
	}
	return nil, false
}

// With returns a copy of m whose named property has the given value. The
// property list is copied, the body is shared.
func (m *Message) With(name string, value any) *Message {
	c := *m
	c.Properties = make([]Property, 0, len(m.Properties)+1)
	for _, p := range m.Properties {
		if p.Name != name {
			c.Properties = append(c.Properties, p)
		}
	}
	c.Properties = append(c.Properties, Property{name, value})
	return &c
}

// JMSMessageID returns the message id that clients see. It is not necessarily unique, because some
// protocols let the sender choose it.
func (m *Message) JMSMessageID() string {
	if m.Native != nil && m.Native.ID != "" {
		return m.Native.ID
	}
	return m.ID
}

// Without returns a copy of m without the named property.
func (m *Message) Without(name string) *Message {
	c := *m
	c.Properties = slices.DeleteFunc(slices.Clone(m.Properties), func(p Property) bool { return p.Name == name })
	return &c
}

// Size returns an estimate of the memory that m uses, in bytes.
func (m *Message) Size() int {
	n := 256 + len(m.ID) + len(m.Identity) + len(m.Destination.Name) + len(m.CorrelationID) + len(m.Body)
	n += len(m.GroupID) + len(m.Type) + len(m.UserID) + len(m.ReplyTo.Name) + len(m.Original.Name)
	if a, ok := m.Attached.(interface{ Size() int }); ok {
		n += a.Size()
	}
	if m.Native != nil {
		n += len(m.Native.ID) + len(m.Native.Before) + len(m.Native.After)
	}
	if w := m.Wire; w != nil {
		n += len(w.Verbatim) + len(w.BlobURL) + len(w.MimeType) + len(w.Transaction.Owner) + len(w.Transaction.Branch) + len(w.Sender)
	}
	for _, p := range m.Properties {
		n += 48 + len(p.Name) + valueSize(p.Value)
	}
	return n
}

// valueSize returns the bytes that a property value refers to.
func valueSize(value any) (n int) {
	switch v := value.(type) {
	case string:
		return len(v)
	case []byte:
		return len(v)
	case []any:
		for _, element := range v {
			n += 32 + valueSize(element)
		}
	case []Property:
		for _, p := range v {
			n += 64 + len(p.Name) + valueSize(p.Value)
		}
	}
	return n
}

// Expired reports whether m's time to live has passed at now, in milliseconds
// since 1970.
func (m *Message) Expired(now int64) bool { return m.Expiration != 0 && now >= m.Expiration }
