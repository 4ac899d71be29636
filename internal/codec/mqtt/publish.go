package mqtt

// Publish is a PUBLISH packet, which carries a message [MQTT-3.3].
type Publish struct {
	Dup        bool
	QoS        byte
	Retain     bool
	Topic      string
	ID         uint16 // 0 for QoS 0
	Properties *Properties
	Payload    []byte
}

// Type returns [TypePublish].
func (*Publish) Type() Type { return TypePublish }

func (p *Publish) decode(d *decoder, flags byte) {
	p.Retain, p.QoS, p.Dup = flags&1 != 0, flags>>1&3, flags&8 != 0
	if p.QoS > 2 {
		d.fail("QoS 3 is invalid [MQTT-3.3.1-4]")
		return
	}
	p.Topic = d.topic()
	if p.QoS > 0 {
		p.ID = d.id()
	}
	p.Properties = d.properties(TypePublish)
	p.Payload = d.own(d.take(len(d.b)))
}

// AppendHead appends the packet without its payload. The caller must write the payload next.
func (p *Publish) AppendHead(b []byte, v Version) []byte {
	flags := p.QoS << 1
	if p.Dup {
		flags |= 8
	}
	if p.Retain {
		flags |= 1
	}
	n := 2 + len(p.Topic) + len(p.Payload)
	if p.QoS > 0 {
		n += 2
	}
	var scratch [64]byte
	props := appendProperties(scratch[:0], p.Properties, v)
	b = appendString(appendLength(append(b, byte(TypePublish)<<4|flags), n+len(props)), p.Topic)
	if p.QoS > 0 {
		b = appendUint16(b, p.ID)
	}
	return append(b, props...)
}

// Append appends the packet.
func (p *Publish) Append(b []byte, v Version) []byte { return append(p.AppendHead(b, v), p.Payload...) }

// An Ack is a PUBACK, PUBREC, PUBREL or PUBCOMP [MQTT-3.4 to 3.7].
type Ack struct {
	Kind       Type
	ID         uint16
	Code       Code // MQTT 5 only
	Properties *Properties
}

// Type returns p.Kind.
func (p *Ack) Type() Type { return p.Kind }

func (p *Ack) decode(d *decoder, flags byte) {
	want := byte(0)
	if p.Kind == TypePubrel {
		want = 2
	}
	if d.version > V31 { // in MQTT 3.1, PUBREL may also have the DUP flag
		d.reserved(p.Kind, flags, want)
	}
	p.ID = d.id()
	if d.version >= V5 && len(d.b) > 0 {
		if p.Code = Code(d.byte()); len(d.b) > 0 {
			p.Properties = d.properties(p.Kind)
		}
	}
}

// Append appends the packet. A success without properties uses the short form.
func (p *Ack) Append(b []byte, v Version) []byte {
	flags := byte(0)
	if p.Kind == TypePubrel {
		flags = 2
	}
	b, from := beginPacket(b, p.Kind, flags)
	b = appendUint16(b, p.ID)
	if v >= V5 && (p.Code != Success || p.Properties != nil) {
		if b = append(b, byte(p.Code)); p.Properties != nil {
			b = appendProperties(b, p.Properties, v)
		}
	}
	return endPacket(b, from)
}
