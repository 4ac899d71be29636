package wire

// A Message has the sections of a message [AMQP 3.2]. Maps that are nil are absent.
type Message struct {
	Header                *Header
	DeliveryAnnotations   Map
	MessageAnnotations    Map
	Properties            *Properties
	ApplicationProperties Map
	Body                  any // Data, Sequence, Value, or nil if there is no section of a body
	Footer                Map

	// Sections tell where DecodeMessage has found what. They are not written.
	Sections []Section
}

// A Section is the place of one section in the bytes of a message.
type Section struct {
	Type       Type
	Begin, End int
}

// The bodies of a message.
type (
	Data     [][]byte            // the bytes of each data section
	Sequence [][]any             // the list of each sequence section
	Value    struct{ Value any } // what the only value section has
)

// Header is what intermediaries look at and change [AMQP 3.2.1].
type Header struct {
	Durable       Opt[bool]   // absent: false
	Priority      Opt[uint8]  // absent: 4
	TTL           Opt[uint32] // milliseconds; absent: for ever
	FirstAcquirer bool
	DeliveryCount uint32 // earlier deliveries that failed
}

// Type returns TypeHeader.
func (*Header) Type() Type { return TypeHeader }

func (h *Header) fields(c *coder) {
	c.may("durable", &h.Durable)
	c.may("priority", &h.Priority)
	c.may("ttl", &h.TTL)
	c.may("first-acquirer", &h.FirstAcquirer)
	c.may("delivery-count", &h.DeliveryCount)
}

// Properties are those that every message may have, and that nobody changes on the way [AMQP 3.2.4].
type Properties struct {
	MessageID          any    // nil, uint64, UUID, []byte or string
	UserID             []byte // nil is absent
	To                 Opt[string]
	Subject            Opt[string]
	ReplyTo            Opt[string]
	CorrelationID      any // as MessageID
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
	c.may("message-id", &p.MessageID)
	c.may("user-id", &p.UserID)
	c.may("to", &p.To)
	c.may("subject", &p.Subject)
	c.may("reply-to", &p.ReplyTo)
	c.may("correlation-id", &p.CorrelationID)
	c.may("content-type", &p.ContentType)
	c.may("content-encoding", &p.ContentEncoding)
	c.may("absolute-expiry-time", &p.AbsoluteExpiryTime)
	c.may("creation-time", &p.CreationTime)
	c.may("group-id", &p.GroupID)
	c.may("group-sequence", &p.GroupSequence)
	c.may("reply-to-group-id", &p.ReplyToGroupID)
}

// DecodeMessage reads the sections of a message. Its byte strings share memory with b. Sections of a kind that
// the specification does not know are refused, and so are those out of order [AMQP 3.2].
func DecodeMessage(b []byte) (*Message, error) {
	d := newDecoder(b, true)
	return d.message()
}

// message reads all sections.
func (d *decoder) message() (*Message, error) {
	b := d.in
	m := &Message{Sections: make([]Section, 0, 4)} // most have no more
	last := Type(0)
	for d.problem == "" && len(d.in) > 0 {
		begin := len(b) - len(d.in)
		t := d.section()
		if t < last || t == last && t != TypeData && t != TypeSequence {
			d.fail("section %v behind %v", t, last)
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
		d.fail("type code %#02x, a section was expected", code)
	}
	descriptor := d.value()
	t, _ := typeOf(descriptor)
	if t < TypeHeader || t > TypeFooter {
		d.fail("%v, which is no section", descriptor)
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
		m.decodeBody(d, t)
	}
	if d.problem != "" {
		d.problem = t.String() + ": " + d.problem
	}
}

// decodeBody adds a section to the body, which has only one kind of them.
func (m *Message) decodeBody(d *decoder, t Type) {
	switch t {
	case TypeData:
		data, ok := m.Body.(Data)
		if m.Body != nil && !ok {
			d.fail("a second kind of body")
		}
		m.Body = append(data, d.bytes())
	case TypeSequence:
		sequence, ok := m.Body.(Sequence)
		if m.Body != nil && !ok {
			d.fail("a second kind of body")
		}
		var l []any
		if !d.tolerate(func() { l = as[[]any](d, "a list") }) {
			l = []any{Unreadable{}}
		}
		m.Body = append(sequence, l)
	case TypeValue:
		if m.Body != nil {
			d.fail("a second kind of body")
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
