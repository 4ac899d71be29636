package amqp

// A Message holds the sections of an AMQP message [AMQP 3.2]. A nil map is an absent section.
type Message struct {
	Header                *Header
	DeliveryAnnotations   Map
	MessageAnnotations    Map
	Properties            *Properties
	ApplicationProperties Map
	Body                  any // Data, Sequence, Value, or nil if there is no body section
	Footer                Map

	// Sections holds the position of each section that DecodeMessage found. AppendMessage ignores
	// it.
	Sections []Section
}

// A Section is the position of one section in an encoded message.
type Section struct {
	Type       Type
	Begin, End int
}

// The types of a message body.
type (
	Data     [][]byte            // the bytes of each data section
	Sequence [][]any             // the list of each sequence section
	Value    struct{ Value any } // the content of the single value section
)

// Header is the header section, which intermediaries may read and change [AMQP 3.2.1].
type Header struct {
	Durable       Opt[bool]   // absent: false
	Priority      Opt[uint8]  // absent: 4
	TTL           Opt[uint32] // milliseconds; absent: no expiry
	FirstAcquirer bool
	DeliveryCount uint32 // earlier deliveries that failed
}

// Type returns TypeHeader.
func (*Header) Type() Type { return TypeHeader }

func (h *Header) fields(c *coder) {
	c.optional("durable", &h.Durable)
	c.optional("priority", &h.Priority)
	c.optional("ttl", &h.TTL)
	c.optional("first-acquirer", &h.FirstAcquirer)
	c.optional("delivery-count", &h.DeliveryCount)
}

// Properties is the section of standard message properties, which are immutable in transit [AMQP
// 3.2.4].
type Properties struct {
	MessageID          any    // nil, uint64, UUID, []byte or string
	UserID             []byte // nil is absent
	To                 Opt[string]
	Subject            Opt[string]
	ReplyTo            Opt[string]
	CorrelationID      any // same types as MessageID
	ContentType        Opt[Symbol]
	ContentEncoding    Opt[Symbol]
	AbsoluteExpiryTime Opt[Timestamp]
	CreationTime       Opt[Timestamp]
	GroupID            Opt[string]
	GroupSequence      Opt[uint32]
	ReplyToGroupID     Opt[string]
}

// Type returns TypeProperties.
func (*Properties) Type() Type { return TypeProperties }

func (p *Properties) fields(c *coder) {
	c.optional("message-id", &p.MessageID)
	c.optional("user-id", &p.UserID)
	c.optional("to", &p.To)
	c.optional("subject", &p.Subject)
	c.optional("reply-to", &p.ReplyTo)
	c.optional("correlation-id", &p.CorrelationID)
	c.optional("content-type", &p.ContentType)
	c.optional("content-encoding", &p.ContentEncoding)
	c.optional("absolute-expiry-time", &p.AbsoluteExpiryTime)
	c.optional("creation-time", &p.CreationTime)
	c.optional("group-id", &p.GroupID)
	c.optional("group-sequence", &p.GroupSequence)
	c.optional("reply-to-group-id", &p.ReplyToGroupID)
}

// DecodeMessage decodes the sections of a message. Byte slices in the result share memory with b.
// An unknown or out-of-order section is an error [AMQP 3.2].
func DecodeMessage(b []byte) (*Message, error) {
	d := newDecoder(b, true)
	return d.message()
}

// message reads all sections.
func (d *decoder) message() (*Message, error) {
	b := d.in
	m := &Message{Sections: make([]Section, 0, 4)} // enough for most messages
	last := Type(0)
	for d.problem == "" && len(d.in) > 0 {
		begin := len(b) - len(d.in)
		t := d.section()
		if t < last || t == last && t != TypeData && t != TypeSequence {
			d.fail("section %v must not follow section %v", t, last)
		}
		last = t
		m.decode(d, t)
		m.Sections = append(m.Sections, Section{t, begin, len(b) - len(d.in)})
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	return m, nil
}

// section reads the descriptor of the next section.
func (d *decoder) section() Type {
	if code := d.u8(); code != codeDescribed {
		d.fail("got type code %#02x, expected a message section", code)
	}
	t, _ := typeOf(d.value())
	if t < TypeHeader || t > TypeFooter {
		d.fail("a descriptor does not name a message section") // the text of a decoded value can have any size
	}
	return t
}

// decode reads a section of type t.
func (m *Message) decode(d *decoder, t Type) {
	if d.problem != "" {
		return
	}
	if d.lenient && t != TypeValue && t != TypeData && t != TypeSequence && len(d.in) > 0 && d.in[0] == codeNull {
		d.u8() // a null instead of a map or list is an empty section
		return
	}
	switch t {
	case TypeHeader:
		m.Header, _ = d.composite(t).(*Header)
	case TypeDeliveryAnnotations:
		m.DeliveryAnnotations = as[Map](d, "a map")
	case TypeMessageAnnotations:
		m.MessageAnnotations = as[Map](d, "a map")
	case TypeProperties:
		m.Properties, _ = d.composite(t).(*Properties)
	case TypeApplicationProperties:
		m.ApplicationProperties = as[Map](d, "a map")
	case TypeFooter:
		m.Footer = as[Map](d, "a map")
	default:
		d.shareText = d.lenient && len(d.in) > maxCopiedText
		m.decodeBody(d, t)
		d.shareText = false // a property can outlive its message, and must not keep the body in memory
	}
	if d.problem != "" {
		d.problem = t.String() + ": " + d.problem
	}
}

// decodeBody adds a section to the body. All body sections must have the same type.
func (m *Message) decodeBody(d *decoder, t Type) {
	switch t {
	case TypeData:
		data, ok := m.Body.(Data)
		if m.Body != nil && !ok {
			d.fail("the body mixes different section types")
		}
		m.Body = append(data, d.bytes())
	case TypeSequence:
		sequence, ok := m.Body.(Sequence)
		if m.Body != nil && !ok {
			d.fail("the body mixes different section types")
		}
		var l []any
		if !d.tolerate(func() { l = as[[]any](d, "a list") }) {
			l = []any{Unreadable{}}
		}
		m.Body = append(sequence, l)
	case TypeValue:
		if m.Body != nil {
			d.fail("the body mixes different section types")
		}
		m.Body = Value{d.element()}
	}
}

// AppendMessage appends the sections of a message.
func AppendMessage(b []byte, m *Message) []byte {
	if m.Header != nil {
		b = AppendComposite(b, m.Header)
	}
	b = appendMap(b, TypeDeliveryAnnotations, m.DeliveryAnnotations)
	b = appendMap(b, TypeMessageAnnotations, m.MessageAnnotations)
	if m.Properties != nil {
		b = AppendComposite(b, m.Properties)
	}
	b = appendMap(b, TypeApplicationProperties, m.ApplicationProperties)
	switch body := m.Body.(type) {
	case Data:
		for _, s := range body {
			b = appendBytes(append(b, codeDescribed, codeSmallUlong, byte(TypeData)), s)
		}
	case Sequence:
		for _, s := range body {
			b = appendSection(b, TypeSequence, s)
		}
	case Value:
		b = appendSection(b, TypeValue, body.Value)
	}
	return appendMap(b, TypeFooter, m.Footer)
}

func appendMap(b []byte, t Type, m Map) []byte {
	if m == nil {
		return b
	}
	return appendSection(b, t, m)
}

func appendSection(b []byte, t Type, v any) []byte {
	return AppendValue(append(b, codeDescribed, codeSmallUlong, byte(t)), v)
}
