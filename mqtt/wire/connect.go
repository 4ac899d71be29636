package wire

import "fmt"

// Connect begins a session [MQTT-3.1].
type Connect struct {
	Version    Version
	ClientID   string
	Clean      bool   // clean session; in MQTT 5 clean start
	KeepAlive  uint16 // seconds; 0 is none
	User       string
	Password   []byte
	HasUser    bool
	HasPass    bool
	Will       *Publish // published when the client goes without a farewell; nil for none
	Properties *Properties
}

// Type returns [TypeConnect].
func (*Connect) Type() Type { return TypeConnect }

// Bits of the flags of a CONNECT.
const (
	flagClean      = 1 << 1
	flagWill       = 1 << 2
	flagWillRetain = 1 << 5
	flagPassword   = 1 << 6
	flagUser       = 1 << 7
)

func (p *Connect) decode(d *decoder, flags byte) {
	d.reserved(TypeConnect, flags, 0)
	name := d.text()
	p.Version = Version(d.byte())
	if d.err == nil && (name != "MQTT" || p.Version < V311) && (name != "MQIsdp" || p.Version != V31) {
		if name != "MQTT" && name != "MQIsdp" {
			d.fail("protocol %.20q, want MQTT [MQTT-3.1.2-1]", name)
		} else {
			d.err = fmt.Errorf("%w: %s with level %d", ErrVersion, name, p.Version)
		}
		return
	}
	if p.Version > V5 {
		d.err = fmt.Errorf("%w: %d, 3 to 5 are served", ErrVersion, p.Version)
		return
	}
	d.version = p.Version
	bits := d.byte()
	p.Clean, p.HasUser, p.HasPass = bits&flagClean != 0, bits&flagUser != 0, bits&flagPassword != 0
	if bits&1 != 0 && d.version > V31 {
		d.fail("CONNECT with a reserved flag [MQTT-3.1.2-3]")
	}
	p.KeepAlive = d.uint16()
	p.Properties = d.properties(TypeConnect)
	p.ClientID = d.text()
	p.decodeWill(d, bits)
	if p.HasUser {
		p.User = d.text()
	}
	if p.HasPass {
		p.Password = d.binary()
	}
}

func (p *Connect) decodeWill(d *decoder, bits byte) {
	qos := bits >> 3 & 3
	if bits&flagWill == 0 {
		if d.version > V31 && (qos != 0 || bits&flagWillRetain != 0) {
			d.fail("CONNECT without a will has flags of one [MQTT-3.1.2-13]")
		}
		return
	}
	if qos > 2 {
		d.fail("a will of QoS 3 [MQTT-3.1.2-14]")
		return
	}
	p.Will = &Publish{QoS: qos, Retain: bits&flagWillRetain != 0, Properties: d.properties(typeWill), Topic: d.text(), Payload: d.binary()}
}

// Append appends the packet in its own version.
func (p *Connect) Append(b []byte, _ Version) []byte {
	b, from := beginPacket(b, TypeConnect, 0)
	name := "MQTT"
	if p.Version == V31 {
		name = "MQIsdp"
	}
	bits := byte(0)
	for _, f := range []struct {
		on  bool
		bit byte
	}{{p.Clean, flagClean}, {p.HasUser, flagUser}, {p.HasPass, flagPassword}, {p.Will != nil, flagWill}, {p.Will != nil && p.Will.Retain, flagWillRetain}} {
		if f.on {
			bits |= f.bit
		}
	}
	if p.Will != nil {
		bits |= p.Will.QoS << 3
	}
	b = append(appendString(b, name), byte(p.Version), bits)
	b = appendProperties(appendUint16(b, p.KeepAlive), p.Properties, p.Version)
	b = appendString(b, p.ClientID)
	if w := p.Will; w != nil {
		b = appendString(appendString(appendProperties(b, w.Properties, p.Version), w.Topic), w.Payload)
	}
	if p.HasUser {
		b = appendString(b, p.User)
	}
	if p.HasPass {
		b = appendString(b, p.Password)
	}
	return endPacket(b, from)
}

// Connack answers a CONNECT [MQTT-3.2].
type Connack struct {
	Present    bool // the session of before goes on
	Code       Code
	Properties *Properties
}

// Type returns [TypeConnack].
func (*Connack) Type() Type { return TypeConnack }

func (p *Connack) decode(d *decoder, flags byte) {
	d.reserved(TypeConnack, flags, 0)
	p.Present = d.byte()&1 != 0
	p.Code = Code(d.byte())
	p.Properties = d.properties(TypeConnack)
}

// Append appends the packet. MQTT 3.1 does not tell whether a session is present.
func (p *Connack) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, TypeConnack, 0)
	present := byte(0)
	if p.Present && v > V31 {
		present = 1
	}
	return endPacket(appendProperties(append(b, present, byte(p.Code)), p.Properties, v), from)
}
