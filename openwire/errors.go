package openwire

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// classes is the one table of the exceptions that errors of the broker become. Java
// clients make objects of them by name, and newer ones translate javax to jakarta.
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
}

// An exception is an error that the table does not know.
type exception struct {
	class, text string
	fatal       bool // the connection ends with it
}

func (e *exception) Error() string { return e.text }

func invalid(format string, args ...any) error {
	return &exception{class: "javax.jms.JMSException", text: fmt.Sprintf(format, args...)}
}

// lastWord makes err end the connection.
func fatal(err error) error {
	if mustNotAnswer(err) {
		return err
	}
	t := throwable(err)
	return &exception{class: t.Class, text: t.Message, fatal: true}
}

// silent reports whether nothing may be answered: the outcome is unknown, or this
// node does not serve any more, and the client will ask the next one.
func mustNotAnswer(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}

// longestText bounds the text of an exception, which may quote a client.
const maxExceptionText = 4096

func throwable(err error) *wire.Throwable {
	t := &wire.Throwable{Message: err.Error(), Class: exceptionClasses[broker.KindOf(err)]}
	var brokerErr *broker.Error // whose cause may be an exception of ours
	var e *exception
	if !errors.As(err, &brokerErr) && errors.As(err, &e) {
		t.Class = e.class
	}
	if len(t.Message) > maxExceptionText {
		t.Message = t.Message[:maxExceptionText] + "…"
	}
	return t
}
