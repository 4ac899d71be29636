package broker

import (
	"errors"
	"fmt"
	"strings"
)

// An Error describes why a request to the broker failed.
type Error struct {
	Kind   Kind
	Op     string // the operation, such as "send" or "commit"; empty if the text is ActiveMQ's
	Detail string // a readable description, including any limit and its usage
	Err    error  // the cause, may be nil

	NoSpace bool // flow control has refused a message that can fit later
}

// Error returns the operation, the detail and the cause in one line.
func (e *Error) Error() string {
	s := ""
	if e.Op != "" {
		s = e.Op + ": "
	}
	if e.Detail != "" {
		s += e.Detail
	} else {
		s += e.Kind.String()
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is matches errors by kind, so that errors.Is(err, ErrUnknown) and similar tests work.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Op == "" && t.Kind == e.Kind
}

// A Kind classifies an Error. Each protocol maps kinds to its own error codes in one table.
type Kind uint8

// The kinds of an Error.
const (
	KindInternal           Kind = iota // a fault of the broker
	KindInvalidDestination             // the destination does not exist, or does not support the operation
	KindInvalidSelector                // the selector is invalid
	KindInvalidClientID                // the client identifier is missing or in use
	KindInvalidArgument                // the request is invalid
	KindSecurity                       // authentication failed, or a permission is missing
	KindResourceLimit                  // a configured limit was reached; Detail names it
	KindInUse                          // another client has exclusive use of the object
	KindNotFound                       // the delivery, subscription or transaction does not exist
	KindTxRolledBack                   // the transaction was rolled back
	KindNotMaster                      // the request was refused before it was logged, because this node is not the master
	KindUnknown                        // the request may or may not be in the log; the connection closes without a response
	KindDisconnected                   // an operator has closed the connection
)

var kindNames = [...]string{
	"internal error", "invalid destination", "invalid selector", "invalid client id", "invalid argument",
	"not allowed", "resource limit", "in use", "not found", "transaction rolled back", "not master", "unknown outcome", "disconnected",
}

// String returns a short description of the kind.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Sentinel errors for use with errors.Is.
var (
	// ErrUnknown means that the outcome of a request is unknown. It is never sent to a client. The
	// connection is closed instead, and the client's failover logic resolves the request [M11].
	ErrUnknown = &Error{Kind: KindUnknown}
	// ErrNotMaster means that the request did not enter the log and never will.
	ErrNotMaster = &Error{Kind: KindNotMaster}
)

// KindOf returns the kind of err, or KindInternal if err is not an Error.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return KindInternal
}

// ActiveMQError returns an error with exactly ActiveMQ's text, which applications may match.
func ActiveMQError(k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Detail: fmt.Sprintf(format, args...)}
}

// Errorf returns an error of the operation op.
func Errorf(k Kind, op, format string, args ...any) *Error {
	return &Error{Kind: k, Op: op, Detail: fmt.Sprintf(format, args...)}
}

// EndsConnection reports whether err is an outcome after which the connection accepts no more
// requests.
func EndsConnection(err error) bool {
	return err != nil && (errors.Is(err, ErrUnknown) || errors.Is(err, ErrNotMaster))
}

// ClosedError is the error of a request on a connection that has ended, or whose context is done.
// When the master stops, the context is done before Client.Usable reports an error.
func ClosedError(op string) error {
	return &Error{Kind: KindNotMaster, Op: op, Detail: "the connection is closed"}
}

// ErrConnectionClosed is ClosedError for any request.
var ErrConnectionClosed = ClosedError("request")

// NotServing returns the error for a login at a node that accepts no clients.
func NotServing() error {
	return &Error{Kind: KindNotMaster, Op: "connect", Detail: "this node is not the master"}
}

// MaxLoggedName is the number of characters that are logged of a user name whose login failed. The
// limit keeps an unauthenticated client from filling the logs.
const MaxLoggedName = 200

// Clip truncates client-supplied text for use in a log line or an error.
func Clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), 2*MaxLoggedName)], "") }
