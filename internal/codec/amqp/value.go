package amqp

// An AMQP value is represented by one of nil, bool, uint8, uint16, uint32, uint64, int8, int16,
// int32, int64, float32, float64, Decimal32, Decimal64, Decimal128, Char, Timestamp, UUID, []byte,
// string, Symbol, []any (a list), Map, Array and Described [AMQP 1.6]. A described value that the
// specification defines as a composite is decoded to its Composite type, such as &DeleteOnClose{}.

// A Symbol is an ASCII name from a set of values known to both peers.
type Symbol string

// A UUID is a universally unique identifier in the layout of RFC 4122.
type UUID [16]byte

// A Timestamp is a time in milliseconds since 1970, UTC.
type Timestamp int64

// A Char is a Unicode character.
type Char rune

// The IEEE 754-2008 decimal types, in the binary integer decimal encoding. This package treats them
// as opaque bytes.
type (
	Decimal32  [4]byte
	Decimal64  [8]byte
	Decimal128 [16]byte
)

// A Map is an AMQP map. It preserves the order in which the entries were sent.
type Map []Pair

// A Pair is one entry of a Map.
type Pair struct{ Key, Value any }

// Get returns the value of the first entry whose key is the symbol or string name, and reports
// whether such an entry exists.
func (m Map) Get(name string) (any, bool) {
	for _, p := range m {
		switch k := p.Key.(type) {
		case Symbol:
			if string(k) == name {
				return p.Value, true
			}
		case string:
			if k == name {
				return p.Value, true
			}
		}
	}
	return nil, false
}

// An Array has elements of one type.
type Array []any

// A Described is a value annotated with a descriptor that defines its meaning. In practice the
// descriptor is a Symbol or a uint64.
type Described struct{ Descriptor, Value any }

// An Opt is an optional field for which the specification distinguishes absent from zero. The zero
// Opt is absent.
type Opt[T any] struct {
	Value T
	Set   bool
}

// Some returns an Opt that is set to v.
func Some[T any](v T) Opt[T] { return Opt[T]{v, true} }

// Or returns the value, or def if the field is absent.
func (o Opt[T]) Or(def T) T {
	if o.Set {
		return o.Value
	}
	return def
}
