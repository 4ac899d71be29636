package mqtt

import "fmt"

// Connect is a CONNECT packet, the first packet of a connection [MQTT-3.1].
type Connect struct {
	Version    Version
	ClientID   string
	Clean      bool   // clean session; in MQTT 5 clean start
	KeepAlive  uint16 // in seconds; 0 disables the keep-alive
	User       string
	Password   []byte
	HasUser    bool
	HasPass    bool
	Will       *Publish // published if the client disconnects abnormally; nil if there is no will
	Properties *Properties
	Bridge     bool // the client is another broker; see bridgeBit
}

// bridgeBit is set in the protocol level by the MQTT 3 bridges of Mosquitto and other brokers.
const bridgeBit = 0x80

// Type returns [TypeConnect].
func (*Connect) Type() Type { return TypeConnect }

// CONNECT flags.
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
	if p.Bridge = p.Version == V31|bridgeBit || p.Version == V311|bridgeBit; p.Bridge {
		p.Version &^= bridgeBit
	}
	if d.err == nil && (name != "MQTT" || p.Version < V311) && (name != "MQIsdp" || p.Version != V31) {
		if name != "MQTT" && name != "MQIsdp" {
			d.fail("protocol name is %.20q, want MQTT [MQTT-3.1.2-1]", name)
		} else {
			d.err = fmt.Errorf("%w: %s with level %d", ErrVersion, name, p.Version)
		}
		return
	}
	if p.Version > V5 {
		d.err = fmt.Errorf("%w: level %d; levels 3 to 5 are supported", ErrVersion, p.Version)
		return
	}
	d.version = p.Version
	bits := d.byte()
	p.Clean, p.HasUser, p.HasPass = bits&flagClean != 0, bits&flagUser != 0, bits&flagPassword != 0
	if bits&1 != 0 && d.version > V31 {
		d.fail("the reserved CONNECT flag is set [MQTT-3.1.2-3]")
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
			d.fail("Will QoS or Will Retain is set without the Will Flag [MQTT-3.1.2-13]")
		}
		return
	}
	if qos > 2 {
		d.fail("the will has QoS 3 [MQTT-3.1.2-14]")
		return
	}
	p.Will = &Publish{QoS: qos, Retain: bits&flagWillRetain != 0, Properties: d.properties(typeWill), Topic: d.text(), Payload: d.binary()}
}

// Append appends the packet, encoded for p.Version.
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
	level := byte(p.Version)
	if p.Bridge {
		level |= bridgeBit
	}
	b = append(appendString(b, name), level, bits)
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

// Connack is a CONNACK packet, the response to CONNECT [MQTT-3.2].
type Connack struct {
	Present    bool // Session Present: a stored session is resumed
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

// Append appends the packet. MQTT 3.1 has no Session Present flag.
func (p *Connack) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, TypeConnack, 0)
	present := byte(0)
	if p.Present && v > V31 {
		present = 1
	}
	return endPacket(appendProperties(append(b, present, byte(p.Code)), p.Properties, v), from)
}
