package mqtt

// A Ping is a PINGREQ or a PINGRESP [MQTT-3.12, 3.13].
type Ping struct{ Kind Type }

// Type returns p.Kind.
func (p *Ping) Type() Type { return p.Kind }

func (p *Ping) decode(d *decoder, flags byte) { d.reserved(p.Kind, flags, 0) }

// Append appends the packet.
func (p *Ping) Append(b []byte, _ Version) []byte { return append(b, byte(p.Kind)<<4, 0) }

// Disconnect is a DISCONNECT or AUTH packet [MQTT-3.14, 3.15]. Before MQTT 5, only clients send
// DISCONNECT, and it has no reason code.
type Disconnect struct {
	Kind       Type
	Code       Code
	Properties *Properties
}

// Type returns p.Kind.
func (p *Disconnect) Type() Type { return p.Kind }

func (p *Disconnect) decode(d *decoder, flags byte) {
	d.reserved(p.Kind, flags, 0)
	if p.Kind == TypeAuth && d.version < V5 {
		d.fail("MQTT %s has no AUTH packet", d.version)
	}
	if d.version >= V5 && len(d.b) > 0 {
		if p.Code = Code(d.byte()); len(d.b) > 0 {
			p.Properties = d.properties(p.Kind)
		}
	}
}

// Append appends the packet.
func (p *Disconnect) Append(b []byte, v Version) []byte {
	b, from := beginPacket(b, p.Kind, 0)
	if v >= V5 && (p.Code != Success || p.Properties != nil) {
		b = appendProperties(append(b, byte(p.Code)), p.Properties, v)
	}
	return endPacket(b, from)
}
