package openwire

import (
	"fmt"
	"math"
)

// Newest is the latest version of the protocol. This package supports all versions up to Newest.
const Newest = 12

// WireFormatInfo is the first command that each side sends. It carries the sender's preferred
// options, and has no Head.
type WireFormatInfo struct {
	Version    int32
	Properties []byte // see Options
}

const magic = "ActiveMQ"

// Type returns TypeWireFormatInfo.
func (x *WireFormatInfo) Type() Type { return TypeWireFormatInfo }

func (x *WireFormatInfo) fields(c *coder) {
	if c.writing {
		c.out = append(c.out, magic...)
	} else if b := c.take(len(magic)); b != nil && string(b) != magic {
		c.fail(malformed("the magic string is %q, expected %q", b, magic))
	}
	c.int(&x.Version)
	c.bytes(&x.Properties)
}

// Options are the wire format options that one side offers, or that both sides have negotiated. A
// connection starts with the zero value.
type Options struct {
	Version            int32
	Tight              bool  // tight encoding: packed booleans and variable-length numbers
	Cache              bool  // recurring structures are sent only once
	CacheSize          int32 // number of slots; ActiveMQ's client hangs with 1 to 99
	StackTrace         bool  // exceptions include stack traces
	SizePrefixDisabled bool  // frames have no size prefix
	TCPNoDelay         bool

	MaxFrameSize int64 // bytes; 0 is no limit

	// MaxInactivityDuration is the time without input after which the peer is considered dead; 0
	// disables the check. MaxInactivityDurationInitialDelay applies during the negotiation. Both
	// are in milliseconds.
	MaxInactivityDuration             int64
	MaxInactivityDurationInitialDelay int64

	// Informational fields. Host is the host name that the client used to reach the broker.
	Host            string
	ProviderName    string
	ProviderVersion string
	PlatformDetails string
}

// An option links a WireFormatInfo property to its field in Options.
type option struct {
	name  string
	field any
}

// table lists the properties, spelled as all clients spell them.
func (o *Options) table() []option {
	return []option{
		{"TightEncodingEnabled", &o.Tight},
		{"CacheEnabled", &o.Cache},
		{"CacheSize", &o.CacheSize},
		{"StackTraceEnabled", &o.StackTrace},
		{"SizePrefixDisabled", &o.SizePrefixDisabled},
		{"TcpNoDelayEnabled", &o.TCPNoDelay},
		{"MaxFrameSize", &o.MaxFrameSize},
		{"MaxInactivityDuration", &o.MaxInactivityDuration},
		{"MaxInactivityDurationInitalDelay", &o.MaxInactivityDurationInitialDelay},
		{"Host", &o.Host},
		{"ProviderName", &o.ProviderName},
		{"ProviderVersion", &o.ProviderVersion},
		{"PlatformDetails", &o.PlatformDetails},
	}
}

// Info returns the WireFormatInfo that offers o.
func (o Options) Info() (*WireFormatInfo, error) {
	var m []Property
	for _, p := range o.table() {
		switch f := p.field.(type) {
		case *bool:
			m = append(m, Property{p.name, *f})
		case *int32:
			m = append(m, Property{p.name, *f})
		case *int64:
			m = append(m, Property{p.name, *f})
		case *string:
			if *f != "" {
				m = append(m, Property{p.name, *f})
			}
		}
	}
	b, err := AppendMap(nil, m)
	return &WireFormatInfo{Version: o.Version, Properties: b}, err
}

// Options returns the options that x offers. Unknown properties are ignored.
func (x *WireFormatInfo) Options() (Options, error) {
	o := Options{Version: x.Version}
	if o.Version < 1 {
		return o, malformed("invalid version %d: the lowest version is 1", o.Version)
	}
	m, err := decodeMap(x.Properties, Login().Objects)
	if err != nil {
		return o, fmt.Errorf("properties of WireFormatInfo: %w", err)
	}
	table := o.table()
	for _, p := range m {
		for _, t := range table {
			if t.name == p.Name && !t.set(p.Value) {
				return o, malformed("invalid WireFormatInfo property %s=%.100v of type %T", p.Name, p.Value, p.Value)
			}
		}
	}
	return o, nil
}

// set sets the field and reports whether v has a suitable type. It accepts both integer sizes,
// because clients in other languages differ in which they send.
func (t option) set(v any) bool {
	number, isNumber := int64(0), true
	switch n := v.(type) {
	case int32:
		number = int64(n)
	case int64:
		number = n
	default:
		isNumber = false
	}
	ok := false
	switch f := t.field.(type) {
	case *bool:
		*f, ok = v.(bool)
	case *string:
		*f, ok = v.(string)
	case *int32:
		*f, ok = int32(number), isNumber && number >= 0 && number <= math.MaxInt32
	case *int64:
		*f, ok = number, isNumber
	}
	return ok || v == nil
}

// Agree returns the negotiated options: the lower version and sizes, and the features that both
// sides enable. Both sides compute the same result, so it is never sent.
func Agree(a, b Options) Options {
	return Options{
		Version:            min(a.Version, b.Version),
		Tight:              a.Tight && b.Tight,
		Cache:              a.Cache && b.Cache,
		CacheSize:          min(a.CacheSize, b.CacheSize),
		StackTrace:         a.StackTrace && b.StackTrace,
		SizePrefixDisabled: a.SizePrefixDisabled && b.SizePrefixDisabled,
		TCPNoDelay:         a.TCPNoDelay && b.TCPNoDelay,
		MaxFrameSize:       lowerLimit(a.MaxFrameSize, b.MaxFrameSize),

		MaxInactivityDuration:             min(a.MaxInactivityDuration, b.MaxInactivityDuration),
		MaxInactivityDurationInitialDelay: min(a.MaxInactivityDurationInitialDelay, b.MaxInactivityDurationInitialDelay),
	}
}

// lowerLimit returns the lower of two limits, where 0 means no limit.
func lowerLimit(a, b int64) int64 {
	if a <= 0 || b > 0 && b < a {
		return max(b, 0)
	}
	return a
}
