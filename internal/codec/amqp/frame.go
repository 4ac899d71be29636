package amqp

import "encoding/binary"

// The protocol headers. A header is sent at the start of a connection, and again after a SASL
// exchange [AMQP 2.2, 5.3].
const (
	ProtocolAMQP = "AMQP\x00\x01\x00\x00"
	ProtocolSASL = "AMQP\x03\x01\x00\x00"
)

// MinMaxFrameSize is the lowest max-frame-size that a peer may set. It is also the frame size limit
// until the peer has set one [AMQP 2.3].
const MinMaxFrameSize = 512

const (
	frameHeader = 8 // bytes
	frameAMQP   = 0
	frameSASL   = 1
)

// A Frame holds one performative. The frame of a Transfer also holds part of a message.
type Frame struct {
	SASL    bool
	Channel uint16
	Body    Composite // nil for an empty frame (a heartbeat)
	Payload []byte    // owned by the Reader and valid until its next call
}

// AppendFrame appends an AMQP frame. A nil body produces an empty frame.
func AppendFrame(b []byte, channel uint16, body Composite, payload []byte) []byte {
	return appendFrame(b, frameAMQP, channel, body, payload)
}

// AppendSASL appends a frame of a SASL exchange.
func AppendSASL(b []byte, body Composite) []byte {
	return appendFrame(b, frameSASL, 0, body, nil)
}

func appendFrame(b []byte, kind byte, channel uint16, body Composite, payload []byte) []byte {
	at := len(b)
	b = append(b, 0, 0, 0, 0, frameHeader/4, kind, byte(channel>>8), byte(channel))
	if body != nil {
		b = AppendComposite(b, body)
	}
	b = append(b, payload...)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	return b
}

// AppendTransfer appends one frame of at most limit bytes, with as much of message as fits. It
// returns the rest of the message, which is nil after the last frame. It sets t.More.
func AppendTransfer(b []byte, channel uint16, t *Transfer, message []byte, limit uint32) (frame, rest []byte) {
	at := len(b)
	t.More = false
	b = AppendFrame(b, channel, t, nil)
	if len(message) > 0 && len(b)-at+len(message) > int(limit) {
		t.More = true
		b = AppendFrame(b[:at], channel, t, nil)
		size := min(max(int(limit)-(len(b)-at), 1), len(message))
		message, rest = message[:size], message[size:]
	}
	b = append(b, message...)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	return b, rest
}
