// Package stomp encodes and decodes the frames of STOMP 1.0, 1.1 and 1.2. It has no broker logic.
//
// A frame has this layout, where EOL is LF, or CR LF if the version allows it:
//
//	*EOL                     between frames: heart-beats or padding
//	command EOL              SEND, MESSAGE, ...
//	*( name ":" value EOL )  escaped since 1.1, except in CONNECT and CONNECTED
//	EOL
//	body                     content-length bytes, or everything up to the NUL
//	NUL
//
// A Reader is safe for untrusted input. Every part of a frame has a limit, and memory grows with
// the bytes received, never with an announced length.
//
// Frames are written by appending to a slice. Each frame ends with NUL and a newline, as in
// ActiveMQ.
package stomp

// The commands of a client [STOMP 1.2 Client Frames] and of a server
// [STOMP 1.2 Server Frames].
const (
	Connect     = "CONNECT"
	Stomp       = "STOMP"
	Send        = "SEND"
	Subscribe   = "SUBSCRIBE"
	Unsubscribe = "UNSUBSCRIBE"
	Ack         = "ACK"
	Nack        = "NACK"
	Begin       = "BEGIN"
	Commit      = "COMMIT"
	Abort       = "ABORT"
	Disconnect  = "DISCONNECT"

	Connected = "CONNECTED"
	Message   = "MESSAGE"
	Receipt   = "RECEIPT"
	Error     = "ERROR"
)

// Version is a STOMP version. The zero value means that no version has been negotiated yet.
type Version uint8

// Protocol versions, in ascending order.
const (
	Unknown Version = iota
	V10
	V11
	V12
)

// String returns the version as it appears in the accept-version header.
func (v Version) String() string {
	switch v {
	case V10:
		return "1.0"
	case V11:
		return "1.1"
	case V12:
		return "1.2"
	}
	return "unknown"
}

// A Header is one header of a frame, unescaped.
type Header struct{ Name, Value string }

// A Frame is a command with headers and a body. If a header is repeated, only its first value is
// kept [STOMP 1.2 Repeated Header Entries].
type Frame struct {
	Command string
	Headers []Header
	Body    []byte
	// Counted reports whether the frame has a content-length header. ActiveMQ treats the body of
	// such a frame as bytes, and any other body as text.
	Counted bool
}

// Get returns the value of the named header and whether the header is present.
func (f *Frame) Get(name string) (string, bool) {
	for i := range f.Headers {
		if f.Headers[i].Name == name {
			return f.Headers[i].Value, true
		}
	}
	return "", false
}

// Value returns the value of the named header, or "" if the header is missing.
func (f *Frame) Value(name string) string {
	v, _ := f.Get(name)
	return v
}

// command returns the constant for a known command, which avoids an allocation. SUB and UNSUB are
// accepted as abbreviations, as in ActiveMQ.
func command(b []byte) string {
	switch string(b) {
	case Connect:
		return Connect
	case Stomp:
		return Stomp
	case Send:
		return Send
	case Subscribe, "SUB":
		return Subscribe
	case Unsubscribe, "UNSUB":
		return Unsubscribe
	case Ack:
		return Ack
	case Nack:
		return Nack
	case Begin:
		return Begin
	case Commit:
		return Commit
	case Abort:
		return Abort
	case Disconnect:
		return Disconnect
	case Connected:
		return Connected
	case Message:
		return Message
	case Receipt:
		return Receipt
	case Error:
		return Error
	}
	return string(b)
}

// IsStandardHeader reports whether a SEND header has a defined meaning or may be set only by the
// broker. All other headers become message properties.
func IsStandardHeader(name string) bool {
	switch name {
	case "destination", "content-length", "receipt", "transaction", "persistent", "priority", "expires",
		"correlation-id", "reply-to", "type", "timestamp", "JMSXGroupID", "JMSXGroupSeq",
		"JMSDeliveryMode", "JMSPriority", "JMSExpiration", "JMSCorrelationID", "JMSReplyTo", "JMSType", "JMSTimestamp", "JMSRedelivered",
		// A client cannot forge these.
		"message-id", "redelivered", "subscription", "JMSXUserID", "JMSXDeliveryCount", "JMSXGroupFirstForConsumer", "ack",
		HeaderProducer, HeaderSequence, HeaderFormat:
		return true
	}
	return false
}

// If the SUBSCRIBE header HeaderFormat is true, each MESSAGE has that header with the JMS type of its body, which STOMP's
// own headers do not always show. A SEND with the value FormatMap is refused unless its text can be converted to a map.
const (
	HeaderFormat = "quorate-format"

	FormatNone    = "none"
	FormatText    = "text"
	FormatBytes   = "bytes"
	FormatMap     = "map"
	FormatStream  = "stream"
	FormatObject  = "object"
	FormatOmitted = "omitted" // the content is not in the frame
)

// SEND headers that let the broker detect messages that a client resends after a failover.
// HeaderProducer is a producer name that is never reused. HeaderSequence is the message's sequence
// number, which starts at 1 and increases. A producer may have at most 2,000 unconfirmed messages.
// The broker removes both headers.
const (
	HeaderProducer = "quorate-producer"
	HeaderSequence = "quorate-sequence"
)

// HeaderDuplicate is a SEND header for duplicate detection that any client can use. The cluster
// keeps the most recent IDs. A SEND that repeats such an ID for the same destination is confirmed
// and dropped. Consumers receive the ID as HeaderOriginalDuplicate, so that a message which is sent again
// with its received headers is no duplicate.
const (
	HeaderDuplicate         = "duplicate-id"
	HeaderOriginalDuplicate = "original-duplicate-id"
)

// If the UNSUBSCRIBE header HeaderDelete is true, the broker also deletes the queue. The queue must
// be empty and have no other consumers, or the response is an ERROR frame. The header is meant for
// the private queues of failover drills, so the queue name must begin with DrillQueues.
const (
	HeaderDelete = "quorate-delete"
	DrillQueues  = "quorate.drill."
)
