package mqtt

import "github.com/quorate/quorate/internal/base/limits"

// Properties holds the properties of an MQTT 5 packet [MQTT-2.2.2]. The field of an absent property
// has the zero value. Use Has to distinguish an absent property from a zero value.
type Properties struct {
	has uint64 // one bit for each property that is present

	PayloadFormat   byte // 1: the payload is UTF-8
	MessageExpiry   uint32
	ContentType     string
	ResponseTopic   string
	CorrelationData []byte
	SubscriptionIDs []uint32

	SessionExpiry    uint32
	AssignedClientID string
	ServerKeepAlive  uint16
	AuthMethod       string
	AuthData         []byte
	RequestProblem   byte
	WillDelay        uint32
	RequestResponse  byte
	ResponseInfo     string
	ServerReference  string
	Reason           string

	ReceiveMaximum    uint16
	TopicAliasMaximum uint16
	TopicAlias        uint16
	MaximumQoS        byte
	RetainAvailable   byte
	User              []UserProperty
	MaximumPacketSize uint32

	WildcardAvailable       byte
	SubscriptionIDAvailable byte
	SharedAvailable         byte
}

// A UserProperty is a name and a value. A packet may repeat a name.
type UserProperty struct{ Name, Value string }

// A Property is a property identifier.
type Property byte

// Property identifiers.
const (
	PayloadFormat           Property = 0x01
	MessageExpiry           Property = 0x02
	ContentType             Property = 0x03
	ResponseTopic           Property = 0x08
	CorrelationData         Property = 0x09
	SubscriptionID          Property = 0x0b
	SessionExpiry           Property = 0x11
	AssignedClientID        Property = 0x12
	ServerKeepAlive         Property = 0x13
	AuthMethod              Property = 0x15
	AuthData                Property = 0x16
	RequestProblem          Property = 0x17
	WillDelay               Property = 0x18
	RequestResponse         Property = 0x19
	ResponseInfo            Property = 0x1a
	ServerReference         Property = 0x1c
	ReasonString            Property = 0x1f
	ReceiveMaximum          Property = 0x21
	TopicAliasMaximum       Property = 0x22
	TopicAlias              Property = 0x23
	MaximumQoS              Property = 0x24
	RetainAvailable         Property = 0x25
	User                    Property = 0x26
	MaximumPacketSize       Property = 0x27
	WildcardAvailable       Property = 0x28
	SubscriptionIDAvailable Property = 0x29
	SharedAvailable         Property = 0x2a
)

// typeWill is a pseudo packet type for the will properties in a CONNECT packet.
const typeWill Type = 0

// allowedPackets lists the packet types in which each property may appear.
var allowedPackets = map[Property][]Type{
	PayloadFormat: {TypePublish, typeWill}, MessageExpiry: {TypePublish, typeWill}, ContentType: {TypePublish, typeWill}, ResponseTopic: {TypePublish, typeWill},
	CorrelationData: {TypePublish, typeWill}, SubscriptionID: {TypePublish, TypeSubscribe}, SessionExpiry: {TypeConnect, TypeConnack, TypeDisconnect},
	AssignedClientID: {TypeConnack}, ServerKeepAlive: {TypeConnack}, AuthMethod: {TypeConnect, TypeConnack, TypeAuth}, AuthData: {TypeConnect, TypeConnack, TypeAuth},
	RequestProblem: {TypeConnect}, WillDelay: {typeWill}, RequestResponse: {TypeConnect}, ResponseInfo: {TypeConnack}, ServerReference: {TypeConnack, TypeDisconnect},
	ReasonString:   {TypeConnack, TypePuback, TypePubrec, TypePubrel, TypePubcomp, TypeSuback, TypeUnsuback, TypeDisconnect, TypeAuth},
	ReceiveMaximum: {TypeConnect, TypeConnack}, TopicAliasMaximum: {TypeConnect, TypeConnack}, TopicAlias: {TypePublish}, MaximumQoS: {TypeConnack},
	RetainAvailable: {TypeConnack}, User: nil, MaximumPacketSize: {TypeConnect, TypeConnack}, WildcardAvailable: {TypeConnack},
	SubscriptionIDAvailable: {TypeConnack}, SharedAvailable: {TypeConnack},
}

// allowedPacketMask is allowedPackets with one bit per packet type.
var allowedPacketMask = func() (all [0x2b]uint32) {
	for p, types := range allowedPackets {
		for _, t := range types {
			all[p] |= 1 << t
		}
	}
	all[User] = 1<<16 - 1
	return all
}()

// Has reports whether a property is present. p may be nil.
func (p *Properties) Has(id Property) bool { return p != nil && p.has&(1<<id) != 0 }

// Set marks properties as present and returns p. The caller sets their fields.
func (p *Properties) Set(ids ...Property) *Properties {
	for _, id := range ids {
		p.has |= 1 << id
	}
	return p
}

// properties reads the properties of a packet. It returns nil if there are none.
func (d *decoder) properties(t Type) *Properties {
	if d.version < V5 {
		return nil
	}
	n := d.length()
	if n == 0 || d.err != nil {
		return nil
	}
	rest := d.b
	d.b = d.take(n)
	p := new(Properties)
	for n := 0; d.more(n, limits.MQTTProperties, "properties"); n++ {
		d.property(t, p)
	}
	if d.err == nil {
		d.b = rest[n:]
	}
	return p
}

func (d *decoder) property(t Type, p *Properties) {
	id := Property(d.byte())
	if int(id) >= len(allowedPacketMask) || allowedPacketMask[id] == 0 {
		d.fail("property %#x is unknown", byte(id))
		return
	}
	name := t.String()
	if t == typeWill {
		name = "a will"
	}
	if allowedPacketMask[id]&(1<<t) == 0 {
		d.fail("property %#x is not allowed in %s", byte(id), name)
		return
	}
	if p.Has(id) && id != User && id != SubscriptionID {
		d.fail("property %#x appears twice in %s", byte(id), name)
		return
	}
	p.Set(id)
	if b := p.flagField(id); b != nil {
		*b = d.byte()
		if *b > 1 {
			d.fail("property %#x is %d, want 0 or 1", byte(id), *b)
		}
		return
	}
	if s := p.stringField(id); s != nil {
		*s = d.text()
		return
	}
	d.number(id, p)
}

// flagField returns the field of a property that is 0 or 1, or nil for any other property.
func (p *Properties) flagField(id Property) *byte {
	switch id {
	case PayloadFormat:
		return &p.PayloadFormat
	case RequestProblem:
		return &p.RequestProblem
	case RequestResponse:
		return &p.RequestResponse
	case MaximumQoS:
		return &p.MaximumQoS
	case RetainAvailable:
		return &p.RetainAvailable
	case WildcardAvailable:
		return &p.WildcardAvailable
	case SubscriptionIDAvailable:
		return &p.SubscriptionIDAvailable
	case SharedAvailable:
		return &p.SharedAvailable
	}
	return nil
}

// stringField returns the field of a string property, or nil for any other property.
func (p *Properties) stringField(id Property) *string {
	switch id {
	case ContentType:
		return &p.ContentType
	case ResponseTopic:
		return &p.ResponseTopic
	case AssignedClientID:
		return &p.AssignedClientID
	case AuthMethod:
		return &p.AuthMethod
	case ResponseInfo:
		return &p.ResponseInfo
	case ServerReference:
		return &p.ServerReference
	case ReasonString:
		return &p.Reason
	}
	return nil
}

// uint32Field returns the field of a four-byte integer property, or nil for any other property.
func (p *Properties) uint32Field(id Property) *uint32 {
	switch id {
	case MessageExpiry:
		return &p.MessageExpiry
	case SessionExpiry:
		return &p.SessionExpiry
	case WillDelay:
		return &p.WillDelay
	case MaximumPacketSize:
		return &p.MaximumPacketSize
	}
	return nil
}

func (p *Properties) uint16Field(id Property) *uint16 {
	switch id {
	case ServerKeepAlive:
		return &p.ServerKeepAlive
	case ReceiveMaximum:
		return &p.ReceiveMaximum
	case TopicAliasMaximum:
		return &p.TopicAliasMaximum
	case TopicAlias:
		return &p.TopicAlias
	}
	return nil
}

func (d *decoder) number(id Property, p *Properties) {
	if n := p.uint32Field(id); n != nil {
		if *n = d.uint32(); *n == 0 && id == MaximumPacketSize {
			d.fail("Maximum Packet Size must not be 0 [MQTT-3.1.2-24]")
		}
		return
	}
	if n := p.uint16Field(id); n != nil {
		if *n = d.uint16(); *n == 0 && id == ReceiveMaximum {
			d.fail("Receive Maximum must not be 0")
		}
		return
	}
	switch id {
	case CorrelationData:
		p.CorrelationData = d.binary()
	case AuthData:
		p.AuthData = d.binary()
	case User:
		p.User = append(p.User, UserProperty{d.text(), d.text()})
	case SubscriptionID:
		n := d.length()
		if n == 0 {
			d.fail("Subscription Identifier must not be 0")
		}
		p.SubscriptionIDs = append(p.SubscriptionIDs, uint32(n))
	}
}

// appendProperties appends the property length and the properties that are present.
func appendProperties(b []byte, p *Properties, v Version) []byte {
	if v < V5 {
		return b
	}
	b = append(b, 0)
	if p == nil {
		return b
	}
	from := len(b)
	for id := range Property(len(allowedPacketMask)) {
		if p.Has(id) {
			b = p.append(b, id)
		}
	}
	return endPacket(b, from)
}

func (p *Properties) append(b []byte, id Property) []byte {
	if f := p.flagField(id); f != nil {
		return append(b, byte(id), *f)
	}
	if s := p.stringField(id); s != nil {
		return appendString(append(b, byte(id)), *s)
	}
	if n := p.uint32Field(id); n != nil {
		return appendUint32(append(b, byte(id)), *n)
	}
	if n := p.uint16Field(id); n != nil {
		return appendUint16(append(b, byte(id)), *n)
	}
	switch id {
	case CorrelationData:
		return appendString(append(b, byte(id)), p.CorrelationData)
	case AuthData:
		return appendString(append(b, byte(id)), p.AuthData)
	case User:
		for _, u := range p.User {
			b = appendString(appendString(append(b, byte(id)), u.Name), u.Value)
		}
	case SubscriptionID:
		for _, n := range p.SubscriptionIDs {
			b = appendLength(append(b, byte(id)), int(n))
		}
	}
	return b
}
