package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/quorate/quorate/internal/framing"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/varint"
)

// This file and the other relay_wire files define the frames of a relay stream. Requests, answers
// and deliveries are frequent and have their own encodings. All other values are CBOR maps with
// field names, so a later version may add fields.

// relayVersion changes only if an edge and a master of different versions cannot work together.
const relayVersion = 1

// The frames from an edge to the master.
const (
	frameJoin    = 'J' // joinFrame; the first frame
	frameResume  = 'R' // savedConn; joinFrame.Conns of these follow the first frame
	frameRequest = 'Q' // request
	framePing    = 'P' // the edge's clock, which the master returns
)

// The frames from the master to an edge.
const (
	frameHello      = 'H' // helloFrame; the first frame
	frameAdmitted   = 'A' // no payload
	frameRefused    = 'F' // no payload; the gate is already open
	frameAnswer     = 'a' // answer
	frameDelivery   = 'd' // delivery
	frameNotice     = 'n' // notice
	frameEmpty      = 'e' // connection, subscription, number of the Flow
	framePong       = 'p' // the edge's clock; 1 if the master may store non-persistent messages
	frameHandedOver = 'O' // numbers of the canceled requests; no other unanswered request was started; the edge sends it back empty
)

const (
	pingInterval = 100 * time.Millisecond
	// edgeLease is how long after sending a ping that was answered an edge may write to clients.
	edgeLease = time.Second
	// relaySilence is the time without input after which both ends close a relay stream. It exceeds
	// edgeLease, so an edge stops writing before the master requeues the edge's deliveries.
	relaySilence = 3 * time.Second
	// admissionTimeout is how long an edge waits for the master's response to its first frame.
	admissionTimeout = 10 * time.Second
)

type helloFrame struct {
	Version  int
	MasterID uint64
	Logins   bool `cbor:",omitempty"` // the master admits only authenticated clients
	Exposes  bool `cbor:",omitempty"` // the master reports exposed connections; see master.expose
}

type joinFrame struct {
	Session uint64
	Conns   int
}

// A notice reports an event of a relayed connection that is not the answer to a request.
type notice struct {
	Kind    noticeKind
	Conn    uint64
	Sub     uint64     `cbor:",omitempty"`
	Tx      uint64     `cbor:",omitempty"`
	IDs     []uint64   `cbor:",omitempty"`
	Settled bool       `cbor:",omitempty"`
	Err     *wireError `cbor:",omitempty"`
}

type noticeKind uint8

const (
	noticeClosed      noticeKind = iota + 1 // the master has ended the connection with Err
	noticeNotResumed                        // the master does not know the connection, because of Err
	noticeAborted                           // the master has ended Sub with Err
	noticeDrain                             // the client has connected again; see Drainer
	noticeReleased                          // an XA branch no longer holds the deliveries IDs of Sub
	noticeClaimsLost                        // the messages of the deliveries IDs of Sub no longer exist
	noticeBacklogLost                       // the pending messages of the non-durable subscription Sub are lost
	noticeBranchEnded                       // the XA branch Tx is no longer open
	noticeTempLost                          // the pending messages of a temporary queue are lost
	noticeExposed                           // the connection has taken over a backlog that may have persistent messages
)

// Strings are encoded as bytes, because names that clients choose need not be valid UTF-8.
var (
	cborEncoding = must(cbor.EncOptions{String: cbor.StringToByteString, Time: cbor.TimeRFC3339Nano}.EncMode())
	cborDecoding = must(cbor.DecOptions{
		ByteStringToString: cbor.ByteStringToStringAllowed, MaxArrayElements: framing.MaxFrame, MaxMapPairs: framing.MaxFrame,
	}.DecMode())
)

// must returns v. It is for results whose error depends only on the program text.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// encodeValue encodes one of the package's own types, all of which have an encoding.
func encodeValue(v any) []byte { return must(cborEncoding.Marshal(v)) }

func decodeValue[T any](b []byte) (v T, err error) {
	if err := cborDecoding.Unmarshal(b, &v); err != nil {
		return v, fmt.Errorf("decode %T from a relay stream: %w", v, err)
	}
	return v, nil
}

// readValue reads the next frame, which must have the given type.
func readValue[T any](in *framing.Reader, want byte) (v T, err error) {
	typ, payload, err := in.Next()
	if err != nil {
		return v, err
	}
	if typ != want {
		return v, fmt.Errorf("a relay stream has a frame of type %q instead of %q", typ, want)
	}
	return decodeValue[T](payload)
}

var errBadFrame = errors.New("a relay stream has a malformed frame")

func appendNumbers(b []byte, numbers ...uint64) []byte {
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
		return nil, errBadFrame
	}
	header := r.Take(uint64(binary.LittleEndian.Uint32(length)))
	if r.Bad {
		return nil, errBadFrame
	}
	m, err := message.DecodeHeader(header)
	if err == nil && len(r.B) > 0 {
		m.Body = keep(r.B)
	}
	return m, err
}

// A wireMessage is a message inside a CBOR value.
type wireMessage struct{ Header, Body []byte }

func toWireMessage(m *message.Message) *wireMessage { return &wireMessage{m.AppendHeader(nil), m.Body} }

func (w *wireMessage) message() (*message.Message, error) {
	if w == nil {
		return nil, errBadFrame
	}
	m, err := message.DecodeHeader(w.Header)
	if err == nil {
		m.Body = w.Body
	}
	return m, err
}

// flagIf returns flag if on is set, and 0 otherwise.
func flagIf[T ~uint64](on bool, flag T) T {
	if on {
		return flag
	}
	return 0
}
