package relaywire

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A Message is a message inside a CBOR value.
type Message struct{ Header, Body []byte }

// NewMessage encodes the header of m, and shares its body.
func NewMessage(m *message.Message) *Message { return &Message{m.AppendHeader(nil), m.Body} }

// Decode is the inverse of NewMessage. A nil Message is an error.
func (w *Message) Decode() (*message.Message, error) {
	if w == nil {
		return nil, ErrBadFrame
	}
	m, err := message.DecodeHeader(w.Header)
	if err == nil {
		m.Body = w.Body
	}
	return m, err
}

// appendHeader appends the header of a message, preceded by its length in four bytes.
func appendHeader(b []byte, m *message.Message) []byte {
	at := len(b)
	b = m.AppendHeader(append(b, 0, 0, 0, 0))
	binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// readMessage reads the result of appendHeader. The rest of r is the body, which keep makes
// permanent.
func readMessage(r *varint.Reader, keep func([]byte) []byte) (*message.Message, error) {
	length := r.Take(4)
	if r.Bad {
		return nil, ErrBadFrame
	}
	header := r.Take(uint64(binary.LittleEndian.Uint32(length)))
	if r.Bad {
		return nil, ErrBadFrame
	}
	m, err := message.DecodeHeader(header)
	if err == nil && len(r.B) > 0 {
		m.Body = keep(r.B)
	}
	return m, err
}

// A Will is the last will of a client on a relay stream.
type Will struct {
	Message *Message
	Delay   time.Duration
}

// FromWill returns the will that w describes, or nil if w is nil.
func FromWill(w *Will) (*broker.Will, error) {
	if w == nil {
		return nil, nil
	}
	m, err := w.Message.Decode()
	return &broker.Will{Message: m, Delay: w.Delay}, err
}
