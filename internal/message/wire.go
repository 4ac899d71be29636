package message

import (
	"encoding/binary"
	"math"
	"slices"
)

// Wire holds the parts of an OpenWire message that do not fit in the common fields. Most messages
// have no Wire. Messages may share a Wire, so it must not be modified.
type Wire struct {
	// Compressed is set if Body is the sender's compressed content. Encoding is OpenWire then.
	Compressed bool
	// InflateLimit bounds the size of a compressed body after inflation, in bytes.
	InflateLimit int
	// RawText is set if the Body of a text message holds the sender's original bytes, because they
	// are not in Java's modified UTF-8.
	RawText bool
	// Verbatim holds the encoded properties whose decoded values would not encode to the same
	// bytes.
	Verbatim string

	// A blob message has the format Plain and refers to its body by URL.
	Blob, DeletedByBroker bool
	BlobURL, MimeType     string

	// Transaction is the producer's transaction (JMSXProducerTXID).
	Transaction Transaction

	// Sender stands for the user who chose the message's ID, which another user can choose too. The
	// target of a bridge detects duplicates separately for each Sender. It is empty without logins.
	Sender string
	// Resent is set if a bridge or a migration may have sent the message before, or if the previous
	// broker may have delivered it. Every delivery then has the redelivered flag.
	Resent bool
}

// A Transaction identifies a local or XA transaction. The zero value means no transaction.
type Transaction struct {
	XA     bool
	Number int64  // local: the number within the connection; XA: the format id
	Owner  string // local: the connection id; XA: the global transaction id
	Branch string // XA: the branch qualifier
}

// Essential reports whether the message's body cannot be interpreted without w, as for a compressed
// body or a blob message. w may be nil.
func (w *Wire) Essential() bool { return w != nil && (w.Compressed || w.Blob) }

// OfBody returns the part of w that describes Body, or nil. w may be nil.
func (w *Wire) OfBody() *Wire {
	if w == nil || !w.Compressed && !w.RawText {
		return nil
	}
	return &Wire{Compressed: w.Compressed, InflateLimit: w.InflateLimit, RawText: w.RawText}
}

// inTimeTolerance is the difference in milliseconds between InTime and Timestamp above which InTime
// is stored.
const inTimeTolerance = 1000

// ReceivedAt returns when the broker received the message, in milliseconds since 1970, or 0 if that is
// unknown. For a message that was read from disk it may be off by a second.
func (m *Message) ReceivedAt() int64 {
	if m.InTime != 0 {
		return m.InTime
	}
	return m.Timestamp
}

// extensionMark starts the header extension, which holds Wire and InTime. The extension is stored
// in the After field of a Native with the form Lost.
//
//	byte    'W'; AMQP sections begin with 0
//	uvarint the bits below
//	…       the fields of the bits that are set, in the order of the bits
const extensionMark = 'W'

const (
	extInTime      = 1 << iota // varint
	extTransaction             // varint number, string owner, string branch
	extXA
	extRawText
	extVerbatim   // string
	extCompressed // varint limit
	extBlob       // string URL, string MIME type
	extDeletedByBroker
	extSender // string
	extResent
)

// nativeResent is the bit of the stored Native.Properties that stands for Wire.Resent if AMQP sections
// leave no place for the extension.
const nativeResent = 1 << 30

// takeResent moves nativeResent to Wire. It must follow takeIdentity.
func (m *Message) takeResent() {
	if n := m.Native; n != nil && n.Form != Lost && n.Properties&nativeResent != 0 {
		n.Properties &^= nativeResent
		m.Wire = &Wire{Resent: true}
	}
}

// extension returns the bits of the extension, and whether the header needs one.
func (m *Message) extension() (bits uint64, needed bool) {
	set := func(bit uint64, on bool) {
		if on {
			bits |= bit
		}
	}
	set(extInTime, m.InTime != 0 && (m.Timestamp < m.InTime-inTimeTolerance || m.Timestamp > m.InTime+inTimeTolerance))
	if w := m.Wire; w != nil {
		set(extTransaction, w.Transaction != Transaction{})
		set(extXA, w.Transaction.XA)
		set(extRawText, w.RawText)
		set(extVerbatim, w.Verbatim != "")
		set(extCompressed, w.Compressed)
		set(extBlob, w.Blob)
		set(extDeletedByBroker, w.DeletedByBroker)
		set(extSender, w.Sender != "")
		set(extResent, w.Resent)
	}
	// If the sender set a property with an empty name, a real Native must be written before it, so
	// that the decoder does not mistake that property for Native.
	return bits, (bits != 0 || m.hasUnnamed()) && (m.Native == nil || m.Native.Form == Lost && len(m.Native.After) == 0)
}

func (m *Message) hasUnnamed() bool {
	return slices.ContainsFunc(m.Properties, func(p Property) bool { return p.Name == "" })
}

func (m *Message) appendExtension(b []byte, bits uint64) []byte {
	b = binary.AppendUvarint(append(b, extensionMark), bits)
	w := m.Wire
	if bits&extInTime != 0 {
		b = binary.AppendVarint(b, m.InTime)
	}
	if bits&extTransaction != 0 {
		b = appendString(appendString(binary.AppendVarint(b, w.Transaction.Number), w.Transaction.Owner), w.Transaction.Branch)
	}
	if bits&extVerbatim != 0 {
		b = appendString(b, w.Verbatim)
	}
	if bits&extCompressed != 0 {
		b = binary.AppendVarint(b, int64(min(w.InflateLimit, math.MaxInt32)))
	}
	if bits&extBlob != 0 {
		b = appendString(appendString(b, w.BlobURL), w.MimeType)
	}
	if bits&extSender != 0 {
		b = appendString(b, w.Sender)
	}
	return b
}

// takeExtension moves the extension of a decoded header from Native to its fields. Fields that a later
// release has added are ignored.
func (m *Message) takeExtension() error {
	n := m.Native
	if n == nil || n.Form != Lost || len(n.After) == 0 || n.After[0] != extensionMark {
		return nil
	}
	d := decoder{B: n.After[1:]}
	bits := d.Uvarint()
	w := Wire{RawText: bits&extRawText != 0, DeletedByBroker: bits&extDeletedByBroker != 0, Resent: bits&extResent != 0}
	if bits&extInTime != 0 {
		m.InTime = d.Varint()
	}
	if bits&extTransaction != 0 {
		w.Transaction = Transaction{XA: bits&extXA != 0, Number: d.Varint(), Owner: d.string(), Branch: d.string()}
	}
	if bits&extVerbatim != 0 {
		w.Verbatim = d.string()
	}
	if bits&extCompressed != 0 {
		w.Compressed, w.InflateLimit = true, int(d.bounded(0, math.MaxInt32))
	}
	if bits&extBlob != 0 {
		w.Blob, w.BlobURL, w.MimeType = true, d.string(), d.string()
	}
	if bits&extSender != 0 {
		w.Sender = d.string()
	}
	if w != (Wire{}) {
		m.Wire = &w
	}
	if n.After = n.After[:0]; n.ID == "" && n.Properties == 0 {
		m.Native = nil
	}
	return d.err()
}
