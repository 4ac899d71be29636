package stomp

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A fault is a kind of protocol violation by a client.
type fault int

const (
	badFrame fault = iota
	notConnected
	connectedTwice
	badVersion
	badCommand
	badLogin
	badHeader
	missingHeader
	unknownSubscription
	unknownMessage
	alreadyAcknowledged
	unknownTransaction
	duplicateTransaction
)

// A protocolError is a protocol violation, which is answered with an ERROR frame. The detail says
// what is wrong and what is allowed.
type protocolError struct {
	fault  fault
	detail string
}

func (e *protocolError) Error() string { return e.detail }

func protocolErrorf(f fault, format string, args ...any) error {
	return &protocolError{f, fmt.Sprintf(format, args...)}
}

// errorMessages maps protocol violations and broker error kinds to the message header of an ERROR
// frame. An empty entry selects the error's own text, which ActiveMQ's clients expect in the
// header.
var errorMessages = struct {
	fault map[fault]string
	kind  map[broker.Kind]string
}{
	fault: map[fault]string{
		badFrame:             wording.MalformedFrame,
		notConnected:         "Not connected.",
		connectedTwice:       "Already connected.",
		badVersion:           "",
		badCommand:           "",
		badLogin:             "",
		badHeader:            "Invalid header.",
		missingHeader:        "Missing header.",
		unknownSubscription:  "No subscription matched.",
		unknownMessage:       "",
		alreadyAcknowledged:  "",
		unknownTransaction:   "",
		duplicateTransaction: "",
	},
	kind: map[broker.Kind]string{
		broker.KindInternal:           "Internal error.",
		broker.KindInvalidDestination: wording.InvalidDestination,
		broker.KindInvalidSelector:    "Invalid selector.",
		broker.KindInvalidClientID:    "Invalid client id.",
		broker.KindInvalidArgument:    "Invalid request.",
		broker.KindSecurity:           "",
		broker.KindResourceLimit:      "Resource limit reached.",
		broker.KindInUse:              "In use.",
		broker.KindNotFound:           "Not found.",
		broker.KindTxRolledBack:       "Transaction rolled back.",
		broker.KindDisconnected:       "Closed by an operator.",
	},
}

// isFailover reports whether err means that the outcome of a request is unknown or that this node
// is no longer the master. Such a request must not be answered. The client retries it on the next
// master.
func isFailover(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// describe returns the message header and the body of the ERROR frame for err.
func describe(err error) (message, body string) {
	body = err.Error()
	if pe, ok := errors.AsType[*protocolError](err); ok {
		message = errorMessages.fault[pe.fault]
	} else {
		message = errorMessages.kind[broker.KindOf(err)]
	}
	if message == "" {
		message = body
	}
	return message, body
}

// isRecoverable reports whether the connection stays open after the ERROR frame for err. STOMP
// requires closing it [STOMP 1.2 ERROR], but ActiveMQ keeps it open, and clients rely on that: they
// acknowledge twice, or reply to a requester that has disconnected.
//
// The connection is still closed if continuing could lose data: the rest of the stream is
// unreadable, the client is not logged in, or a limit refused a message that the next message would
// overtake.
func (s *session) isRecoverable(err error) bool {
	if !s.connected {
		return false
	}
	if pe, ok := errors.AsType[*protocolError](err); ok {
		return pe.fault != badFrame && pe.fault != badCommand
	}
	switch broker.KindOf(err) {
	case broker.KindInvalidDestination, broker.KindInvalidSelector, broker.KindInvalidArgument, broker.KindInUse, broker.KindNotFound, broker.KindSecurity:
		return true
	}
	return false
}

// refuse answers a rejected frame with an ERROR frame, in frame order. r is the frame's pending
// reply, or nil.
func (s *session) refuse(r *reply, err error) {
	switch {
	case isFailover(err):
		s.End(err)
	case !s.isRecoverable(err):
		s.fail(r.id(), err)
	default:
		if r == nil {
			r = &reply{unordered: true}
		}
		r.refusal = s.errorFrame(r.receipt, err)
		s.ready(r)
	}
}

// fail sends an ERROR frame and then closes the connection. Frames after the rejected frame are not
// processed.
func (s *session) fail(receipt string, err error) {
	s.PushLast(item{frame: s.errorFrame(receipt, err)})
}

// refuseInput answers a frame that the reader cannot read, after the earlier frames have been executed and answered.
func (s *session) refuseInput(err error) {
	r := &reply{last: true, refusal: s.errorFrame(s.reader.Partial().Value("receipt"), &protocolError{badFrame, err.Error()})}
	answer := func() {
		s.addPending(r)
		s.ready(r)
	}
	if !s.Turns.Busy(&s.requests) || !s.Turns.Leave(&s.requests, 0, answer) {
		answer()
	}
	s.Discard()
	s.OutliveHalf(s.notifyClosed)
	s.Answer(s.notifyClosed)
}

func (s *session) errorFrame(receipt string, err error) []byte {
	message, body := describe(err)
	f := frame.Frame{Command: frame.Error, Body: []byte(body + "\n"), Headers: []frame.Header{
		{Name: "message", Value: message}, {Name: "content-type", Value: "text/plain"},
	}}
	if receipt != "" {
		f.Headers = append(f.Headers, frame.Header{Name: "receipt-id", Value: receipt})
	}
	if pe, ok := errors.AsType[*protocolError](err); ok && pe.fault == badVersion {
		f.Headers = append(f.Headers, frame.Header{Name: "version", Value: "1.2,1.1,1.0"})
	}
	return f.Append(nil, s.version)
}
