package message

import "github.com/quorate/quorate/internal/base/varint"

// Names are the texts by which an operator can search for a message. Those that it lacks are empty.
type Names struct {
	ID, NativeID  []byte // one of them is the JMSMessageID
	CorrelationID []byte
	TraceID       []byte // of a traceparent, which may be invalid
}

// NamesOf returns the names in an encoded header, with which they share memory. Unlike DecodeHeader, it allocates
// nothing and validates nothing, because every node calls it for every stored message.
func NamesOf(header []byte) (n Names) {
	r := varint.Reader{B: header}
	r.Byte()
	present := r.Uvarint()
	skipDestination := func() { r.Byte(); r.Bytes() }
	skipDestination()
	n.ID = r.Bytes()
	r.Uvarint()
	r.Take(2)
	for bit := uint64(hasOriginal); bit < hasProperties; bit <<= 1 {
		switch present & bit {
		case hasOriginal, hasReplyTo:
			skipDestination()
		case hasCorrelationID:
			n.CorrelationID = r.Bytes()
		case hasType, hasGroupID, hasUserID:
			r.Bytes()
		case hasGroupSeq, hasExpiration:
			r.Uvarint()
		}
	}
	if present&hasProperties != 0 {
		n.readProperties(&r)
	}
	return n
}

func (n *Names) readProperties(r *varint.Reader) {
	for range r.Count(2) {
		name, value := r.Bytes(), *r
		skipValue(r, 0)
		switch {
		case len(name) == 0 && n.NativeID == nil: // see appendNative
			if string(value.Take(3)) == string([]byte{typeList, 6, typeString}) {
				n.NativeID = value.Bytes()
			}
		case string(name) == TraceParent && n.TraceID == nil && value.Byte() == typeString:
			if parent := value.Bytes(); len(parent) >= parentLength {
				n.TraceID = parent[len("00-"):][:idLength]
			}
		}
	}
}

func skipValue(r *varint.Reader, depth int) {
	switch t := r.Byte(); t {
	case typeInt8:
		r.Byte()
	case typeInt16, typeChar, typeInt32, typeInt64:
		r.Uvarint()
	case typeFloat32:
		r.Take(4)
	case typeFloat64:
		r.Take(8)
	case typeString, typeBytes:
		r.Bytes()
	case typeList, typeMap:
		for n := r.Count(1); n > 0 && depth < maxDepth; n-- {
			if t == typeMap {
				r.Bytes()
			}
			skipValue(r, depth+1)
		}
	}
}
