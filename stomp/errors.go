package stomp

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/stomp/frame"
)

// A fault is something a client did wrong that the protocol itself forbids.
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

// A protocolError is answered with an ERROR frame. The detail says what was
// wrong and what is allowed.
type protocolError struct {
	fault  fault
	detail string
}

func (e *protocolError) Error() string { return e.detail }

func protocolErrorf(f fault, format string, args ...any) error {
	return &protocolError{f, fmt.Sprintf(format, args...)}
}

// messages is the one table of the message header of ERROR frames: what the
// protocol forbids, then what the broker refuses. An empty entry takes the
// error's own text, where ActiveMQ's clients know it.
var errorMessages = struct {
	fault map[fault]string
	kind  map[broker.Kind]string
}{
	fault: map[fault]string{
		badFrame:             "Malformed frame.",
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
		broker.KindInvalidDestination: "Invalid destination.",
		broker.KindInvalidSelector:    "Invalid selector.",
		broker.KindInvalidClientID:    "Invalid client id.",
		broker.KindInvalidArgument:    "Invalid request.",
		broker.KindSecurity:           "",
		broker.KindResourceLimit:      "Resource limit reached.",
		broker.KindInUse:              "In use.",
		broker.KindNotFound:           "Not found.",
		broker.KindTxRolledBack:       "Transaction rolled back.",
	},
}

// silent reports whether nothing may be answered: the outcome is unknown, or
// this node does not serve any more, and the client will ask the next one.
func isFailover(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// describe gives the message header and the body of an ERROR frame.
func describe(err error) (message, body string) {
	body = err.Error()
	var pe *protocolError
	if errors.As(err, &pe) {
		message = errorMessages.fault[pe.fault]
	} else {
		message = errorMessages.kind[broker.KindOf(err)]
	}
	if message == "" {
		message = body
	}
	return message, body
}

// survives reports whether the conversation goes on after an ERROR frame. STOMP has
// the connection end with it [STOMP 1.2 ERROR], ActiveMQ's connections go on, and its
// clients count on that: they acknowledge twice, or answer a requester that has left.
// Where going on could lose something the connection ends all the same: what follows
// cannot be read, the client was not let in, or a limit refused a message and the next
// one would overtake it.
func (s *session) isRecoverable(err error) bool {
	if !s.connected {
		return false
	}
	var pe *protocolError
	if errors.As(err, &pe) {
		return pe.fault != badFrame && pe.fault != badCommand
	}
	switch broker.KindOf(err) {
	case broker.KindInvalidDestination, broker.KindInvalidSelector, broker.KindInvalidArgument, broker.KindInUse, broker.KindNotFound, broker.KindSecurity:
		return true
	}
	return false
}

// refuse answers a frame that was not accepted, in the order of the frames. r is the
// reply that is owed for it, nil if none is.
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

// fail answers with an ERROR frame, after which the connection is closed: whatever a
// client sent behind the refused frame is not processed.
func (s *session) fail(receipt string, err error) {
	s.PushLast(item{frame: s.errorFrame(receipt, err)})
}

func (s *session) errorFrame(receipt string, err error) []byte {
	message, body := describe(err)
	f := frame.Frame{Command: frame.Error, Body: []byte(body + "\n"), Headers: []frame.Header{
		{Name: "message", Value: message}, {Name: "content-type", Value: "text/plain"},
	}}
	if receipt != "" {
		f.Headers = append(f.Headers, frame.Header{Name: "receipt-id", Value: receipt})
	}
	var pe *protocolError
	if errors.As(err, &pe) && pe.fault == badVersion {
		f.Headers = append(f.Headers, frame.Header{Name: "version", Value: "1.2,1.1,1.0"})
	}
	return f.Append(nil, s.version)
}
