package relaywire

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A Request is a request from an edge to the master. The edge numbers its connections, and each
// connection numbers its request queues, subscriptions and local transactions.
type Request struct {
	Kind   RequestKind
	Flags  RequestFlags
	Number uint64 // identifies the answer and the tag; 0 if the edge expects no answer
	Conn   uint64
	Line   uint64 // the request queue
	Sub    uint64 // 0: none
	Tx     uint64 // 0: none; even: a local transaction; odd: an XA branch, numbered by the master
	Args   [4]int64
	IDs    []uint64  // deliveries, ascending
	oneID  [1]uint64 // holds IDs in the usual case of one delivery
	Text   string    // the cause of a settlement, or the method of a call
	Value  []byte    // a CBOR value

	Producer broker.Producer
	Message  *message.Message
}

// A RequestKind selects the operation of a Request.
type RequestKind uint8

// The kinds of request. Each comment lists the fields that are set.
const (
	RequestCall        RequestKind = iota + 1 // Text, Value
	RequestSend                               // Producer, Message, Tx; Sub and Args[0] for SendTo; Value for SendOnce
	RequestSettle                             // Sub, IDs, Tx, Text; Args: the Result, the number of stored messages
	RequestCommit                             // Tx
	RequestRollback                           // Tx
	RequestFail                               // Tx, Value
	RequestWithdraw                           // Sub, Tx, IDs
	RequestUnsubscribe                        // Sub; Args: the argument of CloseAfter
	RequestEcho                               // does nothing, and is answered in order
	RequestPrefetch                           // Sub; Args: the prefetch
	RequestFlow                               // Sub; Args: credit, wait, number of the Flow, deliveries received under Flow
	RequestWritten                            // Args: bytes
	RequestSuspend                            // Sub; Args: bytes, which are negative when they are written
)

// RequestFlags modify a Request.
type RequestFlags uint64

// The flags of a request.
const (
	FlagOrdered     RequestFlags = 1 << iota // the request must not overtake a blocked request of its line
	FlagAwaited                              // the edge waits until the master has accepted or refused the request
	FlagTracked                              // the request must leave a tag in the log, even if it stores nothing
	FlagSkipped                              // Outcome.Skipped
	FlagDecline                              // the settlement is a call of Decline
	FlagSeen                                 // the unsubscribe is a call of Close
	FlagNew                                  // Producer.New
	FlagForwarded                            // Producer.Forwarded
	FlagBarrier                              // no request of the connection may overtake the request
	FlagFollows                              // Producer.Follows
	FlagNoReply                              // Producer.NoReply, Outcome.NoReply, or a commit after Tx.NoReply
	_                                        // unused
	FlagDefaultMode                          // Producer.DefaultMode
)

// Has reports whether one of the flags is set.
func (q *Request) Has(f RequestFlags) bool { return q.Flags&f != 0 }

// MakeIDs gives IDs the length n.
func (q *Request) MakeIDs(n int) {
	if q.IDs = q.oneID[:]; n != 1 {
		q.IDs = make([]uint64, n)
	}
}

// AddTo queues the request as a frame.
func (q *Request) AddTo(w *StreamWriter) {
	var body []byte
	if q.Kind == RequestSend {
		body = q.Message.Body
	}
	w.Add(FrameRequest, q.AppendFields, body)
}

// AppendFields appends the frame's payload, up to the body of the message.
func (q *Request) AppendFields(b []byte) []byte {
	flags := q.Flags
	if q.Producer.New {
		flags |= FlagNew
	}
	if q.Producer.Forwarded {
		flags |= FlagForwarded
	}
	if q.Producer.Follows {
		flags |= FlagFollows
	}
	if q.Producer.NoReply {
		flags |= FlagNoReply
	}
	if q.Producer.DefaultMode {
		flags |= FlagDefaultMode
	}
	b = AppendNumbers(b, uint64(q.Kind), uint64(flags), q.Number, q.Conn, q.Line, q.Sub, q.Tx)
	for _, n := range q.Args {
		b = binary.AppendVarint(b, n)
	}
	b = appendText(appendText(b, q.Text), q.Value)
	b = binary.AppendUvarint(b, uint64(len(q.IDs)))
	previous := uint64(0)
	for _, id := range q.IDs {
		b, previous = binary.AppendUvarint(b, id-previous), id
	}
	if q.Kind != RequestSend {
		return b
	}
	b = appendText(appendText(b, q.Producer.Name), q.Producer.ID)
	return appendHeader(binary.AppendUvarint(b, q.Producer.Sequence), q.Message)
}

// Decode reads a request from the payload of a frame. keep makes a part of the payload permanent.
func (q *Request) Decode(payload []byte, keep func([]byte) []byte) (err error) {
	r := &varint.Reader{B: payload}
	q.Kind, q.Flags = RequestKind(r.Uvarint()), RequestFlags(r.Uvarint())
	q.Number, q.Conn, q.Line, q.Sub, q.Tx = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	for i := range q.Args {
		q.Args[i] = r.Varint()
	}
	q.Text = string(r.Bytes())
	if value := r.Bytes(); len(value) > 0 {
		q.Value = bytes.Clone(value)
	}
	if n := r.Count(1); n > 0 {
		q.MakeIDs(n)
		previous := uint64(0)
		for i := range q.IDs {
			previous += r.Uvarint()
			q.IDs[i] = previous
		}
	}
	if q.Kind == RequestSend {
		q.Producer = broker.Producer{Name: string(r.Bytes()), ID: string(r.Bytes()), Sequence: r.Uvarint(),
			New: q.Has(FlagNew), Forwarded: q.Has(FlagForwarded), Follows: q.Has(FlagFollows), NoReply: q.Has(FlagNoReply),
			DefaultMode: q.Has(FlagDefaultMode)}
		q.Message, err = readMessage(r, keep)
	}
	if r.Bad {
		return ErrBadFrame
	}
	return err
}

// Calls reports whether the request is one of the named calls.
func (q *Request) Calls(names ...string) bool {
	return q.Kind == RequestCall && slices.Contains(names, q.Text)
}
