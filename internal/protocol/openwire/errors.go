package openwire

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// exceptionClasses maps the broker's error kinds to Java exception classes. Java clients
// instantiate the class by name, and newer clients translate javax to jakarta.
var exceptionClasses = map[broker.Kind]string{
	broker.KindInternal:           "javax.jms.JMSException",
	broker.KindInvalidDestination: "javax.jms.InvalidDestinationException",
	broker.KindInvalidSelector:    "javax.jms.InvalidSelectorException",
	broker.KindInvalidClientID:    "javax.jms.InvalidClientIDException",
	broker.KindInvalidArgument:    "javax.jms.JMSException",
	broker.KindSecurity:           "java.lang.SecurityException",
	broker.KindResourceLimit:      "javax.jms.ResourceAllocationException",
	broker.KindInUse:              "javax.jms.JMSException",
	broker.KindNotFound:           "javax.jms.JMSException",
	broker.KindTxRolledBack:       "javax.jms.TransactionRolledBackException",
	broker.KindDisconnected:       "javax.jms.JMSException",
}

// An exception is an error with an explicit Java class, for cases that exceptionClasses does not
// cover.
type exception struct {
	class, text string
	fatal       bool // the connection is closed after the exception is sent
}

func (e *exception) Error() string { return e.text }

func invalid(format string, args ...any) error {
	return &exception{class: "javax.jms.JMSException", text: fmt.Sprintf(format, args...)}
}

// fatal wraps err so that reporting it closes the connection.
func fatal(err error) error {
	if mustNotAnswer(err) {
		return err
	}
	t := throwable(err)
	return &exception{class: t.Class, text: t.Message, fatal: true}
}

// mustNotAnswer reports whether the connection must be closed without a response to err. This
// applies if the outcome is unknown or if this node is no longer the master. The client then
// retries on the next master.
func mustNotAnswer(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// maxExceptionText limits the length of an exception message, which may quote client input.
const maxExceptionText = 4096

func throwable(err error) *wire.Throwable {
	t := &wire.Throwable{Message: err.Error(), Class: exceptionClasses[broker.KindOf(err)]}
	_, fromBroker := errors.AsType[*broker.Error](err) // takes precedence over an exception that it wraps
	if e, ok := errors.AsType[*exception](err); ok && !fromBroker {
		t.Class = e.class
	}
	if len(t.Message) > maxExceptionText {
		t.Message = t.Message[:maxExceptionText] + "…"
	}
	return t
}
