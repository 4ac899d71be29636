package amqp

import (
	"errors"
	"fmt"
)

// ErrMalformed is returned for bytes that are not a valid frame, performative or message.
var ErrMalformed = errors.New("malformed AMQP")

// ErrTooBig is returned for a frame that exceeds the limit.
var ErrTooBig = errors.New("AMQP frame too big")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
}

// An Error describes why an endpoint was closed or an operation failed [AMQP 2.8.14].
type Error struct {
	Condition   Symbol // InternalError, …
	Description string
	Info        Map
}

// Type returns TypeError.
func (*Error) Type() Type { return TypeError }

func (e *Error) Error() string {
	if e.Description == "" {
		return string(e.Condition)
	}
	return string(e.Condition) + ": " + e.Description
}

func (e *Error) fields(c *coder) {
	c.required("condition", &e.Condition)
	c.optional("description", &e.Description)
	c.optional("info", &e.Info)
}

// The error conditions [AMQP 2.8.15 to 2.8.18, 4.5.9].
const (
	InternalError         Symbol = "amqp:internal-error"
	NotFound              Symbol = "amqp:not-found"
	UnauthorizedAccess    Symbol = "amqp:unauthorized-access"
	DecodeError           Symbol = "amqp:decode-error"
	ResourceLimitExceeded Symbol = "amqp:resource-limit-exceeded"
	NotAllowed            Symbol = "amqp:not-allowed"
	InvalidField          Symbol = "amqp:invalid-field"
	NotImplemented        Symbol = "amqp:not-implemented"
	ResourceLocked        Symbol = "amqp:resource-locked"
	ResourceDeleted       Symbol = "amqp:resource-deleted"
	IllegalState          Symbol = "amqp:illegal-state"

	ConnectionForced Symbol = "amqp:connection:forced"
	FramingError     Symbol = "amqp:connection:framing-error"

	HandleInUse Symbol = "amqp:session:handle-in-use"

	TransferLimitExceeded Symbol = "amqp:link:transfer-limit-exceeded"
	MessageSizeExceeded   Symbol = "amqp:link:message-size-exceeded"

	UnknownTransaction  Symbol = "amqp:transaction:unknown-id"
	TransactionRollback Symbol = "amqp:transaction:rollback"
)
