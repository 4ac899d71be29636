package amqp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// conditions maps broker error kinds to AMQP error conditions. Qpid JMS converts the conditions to
// exceptions.
var conditions = map[broker.Kind]wire.Symbol{
	broker.KindInternal:           wire.InternalError,
	broker.KindInvalidDestination: wire.NotFound,
	broker.KindInvalidSelector:    wire.InvalidField,
	broker.KindInvalidClientID:    wire.InvalidField,
	broker.KindInvalidArgument:    wire.NotAllowed,
	broker.KindSecurity:           wire.UnauthorizedAccess,
	broker.KindResourceLimit:      wire.ResourceLimitExceeded,
	broker.KindInUse:              wire.ResourceLocked,
	broker.KindNotFound:           wire.NotFound,
	broker.KindTxRolledBack:       wire.TransactionRollback,
	broker.KindDisconnected:       wire.ConnectionForced,
}

const (
	maxKeptText        = 1024 // maximum bytes that a link keeps of a text that no limit counts
	maxErrorText       = 4096 // maximum bytes of an error description, which may quote client input
	errorFrameOverhead = 192  // bytes of an error frame, excluding the description
)

// newError returns an AMQP error with the given condition and description.
func newError(condition wire.Symbol, format string, args ...any) error {
	return &wire.Error{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

// mustNotReply reports whether err must not be sent to the client. That is the case if the outcome
// is unknown, or if this node has stopped being the master and the client should retry with the
// next master.
func mustNotReply(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// truncate returns text as valid UTF-8 of at most n bytes.
func truncate(text string, n int) string {
	const ellipsis = "…"
	if text = strings.ToValidUTF8(text, "\uFFFD"); len(text) <= n {
		return text
	}
	return strings.ToValidUTF8(text[:n-len(ellipsis)], "") + ellipsis
}

// errorOf returns the error that a frame carries, or nil.
func errorOf(body wire.Composite) *wire.Error {
	switch b := body.(type) {
	case *wire.Close:
		return b.Error
	case *wire.End:
		return b.Error
	case *wire.Detach:
		return b.Error
	case *wire.Disposition:
		if r, ok := b.State.(*wire.Rejected); ok && b.Role == wire.RoleReceiver { // a disposition with the sender role only echoes the client's error
			return r.Error
		}
	}
	return nil
}

// conditionOf converts err to the AMQP error that is sent to the client.
func conditionOf(err error) *wire.Error {
	if own, ok := errors.AsType[*wire.Error](err); ok {
		copied := *own
		return &copied
	}
	kind := broker.KindOf(err)
	e := &wire.Error{Condition: conditions[kind], Description: err.Error()}
	switch {
	case kind == broker.KindInvalidClientID: // clients expect this info map from ActiveMQ
		e.Info = wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}
	case errors.Is(err, wire.ErrMalformed):
		e.Condition = wire.DecodeError
	case errors.Is(err, wire.ErrTooBig):
		e.Condition = wire.FramingError
	}
	return e
}
