package broker

import (
	"errors"
	"fmt"
)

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
)

var kindNames = [...]string{
	"internal error", "invalid destination", "invalid selector", "invalid client id", "invalid argument",
	"not allowed", "resource limit", "in use", "not found", "transaction rolled back", "not master", "unknown outcome",
}

// String returns a short description of the kind.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// An Error describes why a request to the broker failed.
type Error struct {
	Kind   Kind
	Op     string // the operation, such as "send" or "commit"; empty if the text is ActiveMQ's
	Detail string // a readable description, including any limit and its usage
	Err    error  // the cause, may be nil

	noSpace bool // flow control has refused a message that can fit later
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

// activeMQError returns an error with exactly ActiveMQ's text, which applications may match.
func activeMQError(k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Detail: fmt.Sprintf(format, args...)}
}

func errorf(k Kind, op, format string, args ...any) *Error {
	return &Error{Kind: k, Op: op, Detail: fmt.Sprintf(format, args...)}
}
