package amqp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// conditions is the one table of what errors of the broker become. Qpid JMS makes exceptions of them.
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
}

const (
	longestText = 4096 // bytes of the text of an error, which may quote a client
	aroundText  = 192  // bytes of a frame with an error, without that text
)

// problem returns an error of this package.
func problem(condition wire.Symbol, format string, args ...any) error {
	return &wire.Error{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

// silent reports whether nothing may be answered: the outcome is unknown, or this
// node does not serve any more, and the client will ask the next one.
func silent(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// shortened returns a text as valid UTF-8 of at most n bytes.
func shortened(text string, n int) string {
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
		if r, ok := b.State.(*wire.Rejected); ok && b.Role == wire.RoleReceiver { // the other role repeats the client's error
			return r.Error
		}
	}
	return nil
}

// conditionOf returns what a client is told of an error.
func conditionOf(err error) *wire.Error {
	var own *wire.Error
	if errors.As(err, &own) {
		copied := *own
		return &copied
	}
	kind := broker.KindOf(err)
	e := &wire.Error{Condition: conditions[kind], Description: err.Error()}
	switch {
	case kind == broker.KindInvalidClientID: // as clients expect it of ActiveMQ
		e.Info = wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}
	case errors.Is(err, wire.ErrMalformed):
		e.Condition = wire.DecodeError
	case errors.Is(err, wire.ErrTooBig):
		e.Condition = wire.FramingError
	}
	return e
}
