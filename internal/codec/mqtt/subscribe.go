package mqtt

import "github.com/quorate/quorate/internal/base/limits"

// A Filter is a topic filter and its options in a SUBSCRIBE packet.
type Filter struct {
	Topic          string
	QoS            byte
	NoLocal        bool // MQTT 5: omit the client's own messages
	AsPublished    bool // MQTT 5: keep the RETAIN flag as it was published
	RetainHandling byte // MQTT 5: send retained messages always (0), for a new subscription (1), or never (2)
}

// Subscribe is a SUBSCRIBE packet [MQTT-3.8].
type Subscribe struct {
	ID         uint16
	Filters    []Filter
	Properties *Properties
}

// Type returns [TypeSubscribe].
func (*Subscribe) Type() Type { return TypeSubscribe }

func (p *Subscribe) decode(d *decoder, flags byte) {
	if d.version > V31 {
		d.reserved(TypeSubscribe, flags, 2)
	}
	p.ID = d.id()
	p.Properties = d.properties(TypeSubscribe)
	if len(d.b) == 0 {
		d.fail("SUBSCRIBE without a topic filter [MQTT-3.8.3-3]")
	}
	for d.more(len(p.Filters), limits.MQTTFilters, "topic filters") {
		f := Filter{Topic: d.text()}
		o := d.byte()
		f.QoS = o & 3
		if d.version >= V5 {
			f.NoLocal, f.AsPublished, f.RetainHandling = o&4 != 0, o&8 != 0, o>>4&3
			o &= 0xc0
		} else {
			o &^= 3
		}
		if d.err == nil && (f.QoS > 2 || f.RetainHandling > 2 || o != 0 && d.version > V31) {
			d.fail("invalid subscription options for %.100q [MQTT-3.8.3-4]", f.Topic)
		}
		p.Filters = append(p.Filters, f)
	}
}

// Append appends the packet.
func (p *Subscribe) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, TypeSubscribe, 2)
	b = appendProperties(appendUint16(b, p.ID), p.Properties, v)
	for _, f := range p.Filters {
		o := f.QoS | f.RetainHandling<<4
		if f.NoLocal {
			o |= 4
		}
		if f.AsPublished {
			o |= 8
		}
		b = append(appendString(b, f.Topic), o)
	}
	return endPacket(b, from)
}

// Suback is a SUBACK or UNSUBACK packet [MQTT-3.9, 3.11]. An UNSUBACK has codes only in MQTT 5.
type Suback struct {
	Kind       Type
	ID         uint16
	Codes      []Code // for each filter, the granted QoS or a reason code
	Properties *Properties
}

// Type returns p.Kind.
func (p *Suback) Type() Type { return p.Kind }

func (p *Suback) decode(d *decoder, flags byte) {
	d.reserved(p.Kind, flags, 0)
	p.ID = d.id()
	p.Properties = d.properties(p.Kind)
	for _, c := range d.take(len(d.b)) {
		p.Codes = append(p.Codes, Code(c))
	}
}

// Append appends the packet.
func (p *Suback) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, p.Kind, 0)
	b = appendProperties(appendUint16(b, p.ID), p.Properties, v)
	if p.Kind == TypeSuback || v >= V5 {
		for _, c := range p.Codes {
			b = append(b, byte(c))
		}
	}
	return endPacket(b, from)
}

// Unsubscribe is an UNSUBSCRIBE packet [MQTT-3.10].
type Unsubscribe struct {
	ID         uint16
	Filters    []string
	Properties *Properties
}

// Type returns [TypeUnsubscribe].
func (*Unsubscribe) Type() Type { return TypeUnsubscribe }

func (p *Unsubscribe) decode(d *decoder, flags byte) {
	if d.version > V31 {
		d.reserved(TypeUnsubscribe, flags, 2)
	}
	p.ID = d.id()
	p.Properties = d.properties(TypeUnsubscribe)
	if len(d.b) == 0 {
		d.fail("UNSUBSCRIBE without a topic filter [MQTT-3.10.3-2]")
	}
	for d.more(len(p.Filters), limits.MQTTFilters, "topic filters") {
		p.Filters = append(p.Filters, d.text())
	}
}

// Append appends the packet.
func (p *Unsubscribe) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, TypeUnsubscribe, 2)
	b = appendProperties(appendUint16(b, p.ID), p.Properties, v)
	for _, f := range p.Filters {
		b = appendString(b, f)
	}
	return endPacket(b, from)
}
