// Package relaywire defines the frames of a relay stream, which connects an edge to the master.
// The DESIGN.md of package edge describes the protocol.
//
// Requests, answers and deliveries are frequent and have their own encodings. All other values are
// CBOR maps with field names, so a field must keep its name. A later version may add fields, frames,
// notices and flags, which earlier versions ignore.
package relaywire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/message"
)

// Version changes only if an edge and a master of different versions cannot work together.
const Version = 1

// The frames from an edge to the master.
const (
	FrameJoin    = 'J' // Join; the first frame
	FrameResume  = 'R' // SavedConn; Join.Conns of these follow the first frame
	FrameRequest = 'Q' // request
	FramePing    = 'P' // the edge's clock, which the master returns
	FrameReadmit = 'M' // no payload; a snapshot may have hidden the admission, so the master logs it again
)

// The frames from the master to an edge.
const (
	FrameHello      = 'H' // Hello; the first frame
	FrameAdmitted   = 'A' // no payload
	FrameRestoring  = 'r' // no payload; keeps the stream alive until the admission
	FrameRefused    = 'F' // no payload; the gate is already open
	FrameAnswer     = 'a' // answer
	FrameDelivery   = 'd' // delivery
	FrameNotice     = 'n' // notice
	FrameEmpty      = 'e' // connection, subscription, number of the Flow
	FramePong       = 'p' // the edge's clock; 1 if the master may store non-persistent messages
	FrameHandedOver = 'O' // numbers of the canceled requests; no other unanswered request was started; the edge sends it back empty
)

// A Hello introduces the master.
type Hello struct {
	Version  int
	MasterID uint64
	Logins   bool `cbor:",omitempty"` // the master admits only authenticated clients
}

// A Join introduces an edge's session.
type Join struct {
	Session uint64
	Conns   int
}

// A Notice reports an event of a relayed connection that is not the answer to a request.
type Notice struct {
	Kind    NoticeKind
	Conn    uint64
	Sub     uint64   `cbor:",omitempty"`
	Tx      uint64   `cbor:",omitempty"`
	IDs     []uint64 `cbor:",omitempty"`
	Settled bool     `cbor:",omitempty"`
	Queue   QueueRef `cbor:",omitzero"`
	Group   string   `cbor:",omitempty"`
	Err     *Error   `cbor:",omitempty"`
}

// A NoticeKind is the event that a Notice reports.
type NoticeKind uint8

// The kinds of notice.
const (
	NoticeClosed       NoticeKind = iota + 1 // the master has ended the connection with Err
	NoticeNotResumed                         // the master does not know the connection, because of Err
	NoticeAborted                            // the master has ended Sub with Err
	NoticeDrain                              // the client has connected again; see Drainer
	NoticeReleased                           // an XA branch no longer holds the deliveries IDs of Sub
	NoticeClaimsLost                         // the messages of the deliveries IDs of Sub no longer exist
	NoticeBacklogLost                        // the pending messages of the non-durable subscription Sub are lost
	NoticeBranchEnded                        // the XA branch Tx is no longer open
	NoticeTempLost                           // the pending messages of a temporary queue are lost
	NoticeExposed                            // the connection has taken over a backlog that may have persistent messages
	NoticeGroupLost                          // Sub no longer owns Group in Queue
	NoticeQueueStarted                       // Queue, from which Sub consumes, no longer waits for more consumers
	NoticeQueueLeft                          // Sub no longer consumes from Queue
)

// Strings are encoded as bytes, because names that clients choose need not be valid UTF-8.
var (
	cborEncoding = must(cbor.EncOptions{String: cbor.StringToByteString, Time: cbor.TimeRFC3339Nano}.EncMode())
	cborDecoding = must(cbor.DecOptions{
		ByteStringToString: cbor.ByteStringToStringAllowed, MaxArrayElements: MaxFrame, MaxMapPairs: MaxFrame,
	}.DecMode())
)

// must returns v. It is for results whose error depends only on the program text.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Encode encodes a value as CBOR. It panics if the type has no encoding.
func Encode(v any) []byte { return must(cborEncoding.Marshal(v)) }

// Decode is the inverse of Encode.
func Decode[T any](b []byte) (v T, err error) {
	if err := cborDecoding.Unmarshal(b, &v); err != nil {
		return v, fmt.Errorf("decode %T from a relay stream: %w", v, err)
	}
	return v, nil
}

// Read reads the next frame, which must have the given type.
func Read[T any](in *StreamReader, want byte) (v T, err error) {
	typ, payload, err := in.Next()
	if err != nil {
		return v, err
	}
	if typ != want {
		return v, fmt.Errorf("a relay stream has a frame of type %q instead of %q", typ, want)
	}
	return Decode[T](payload)
}

// ErrBadFrame reports a payload that cannot be decoded.
var ErrBadFrame = errors.New("a relay stream has a malformed frame")

// AppendNumbers appends unsigned varints.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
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

// An Error is an error on a relay stream. It keeps the kind, the text, and the sentinel that a
// protocol may test for.
type Error struct {
	Kind     uint8
	Op       string `cbor:",omitempty"`
	Detail   string `cbor:",omitempty"`
	Cause    string `cbor:",omitempty"`
	Sentinel string `cbor:",omitempty"` // the name of a sentinel error
}

// A Will is the last will of a client on a relay stream.
type Will struct {
	Message *Message
	Delay   time.Duration
}
