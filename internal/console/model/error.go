package model

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message/selector"
)

// ErrBad is returned for an invalid request.
var ErrBad = errors.New("bad request")

// ErrMissing is returned when the named object does not exist.
var ErrMissing = errors.New("not found")

// ErrIncomplete is returned, together with the counts, when an operation has skipped messages.
var ErrIncomplete = errors.New("the operation is incomplete")

// ErrNoRoute is returned for a request that the API does not have.
var ErrNoRoute = errors.New("no route")

// An incompleteError is ErrIncomplete with its description.
type incompleteError struct {
	done    int
	skipped string // see Skipped
}

func (e incompleteError) Error() string {
	return fmt.Sprintf("%v: %d processed%s", ErrIncomplete, e.done, e.skipped)
}

func (e incompleteError) Unwrap() error { return ErrIncomplete }

// A Failure is a class of errors. Programs decide by its code, because the text of an error may change.
type Failure struct {
	Code    string
	Status  int    // of HTTP
	Meaning string // for the reference

	field    string // the field at fault, if the class implies it
	includes func(error) bool
}

// Failures lists the classes. The first one that includes an error applies.
var Failures = []Failure{
	{"memoryShort", http.StatusServiceUnavailable, "The request has waited in vain for memory, and was not executed. Repeat it later.", "", is(budget.ErrShort)},
	{"forbidden", http.StatusForbidden, "The user lacks a role or a permission.", "", either(is(ErrForbidden, ErrForeign), ofKind(broker.KindSecurity))},
	{"invalidSelector", http.StatusBadRequest, "The selector is invalid.", "selector", either(isSelectorError, ofKind(broker.KindInvalidSelector))},
	{"invalidRequest", http.StatusBadRequest, "A field or a parameter is invalid.", "", either(is(ErrBad), ofKind(broker.KindInvalidArgument))},
	{"invalidClientId", http.StatusBadRequest, "The client id is missing or in use.", "client", ofKind(broker.KindInvalidClientID)},
	{"noRoute", http.StatusNotFound, "The node that answers has no such route. It may run an earlier release.", "", is(ErrNoRoute)},
	{"logGone", http.StatusGone, "The log entries are no longer available.", "", is(backup.ErrCut)},
	{"notFound", http.StatusNotFound, "The named object does not exist.", "", either(is(ErrMissing, backup.ErrNoShot), ofKind(broker.KindNotFound))},
	{"unavailable", http.StatusServiceUnavailable, "There is no master, or the node that has to answer is unreachable or has failed.", "",
		either(is(console.ErrNotMaster, ErrUnavailable), ofKind(broker.KindNotMaster))},
	{"unknownOutcome", http.StatusServiceUnavailable, "The request may have been executed. Check the result before you repeat it.", "", ofKind(broker.KindUnknown)},
	{"invalidDestination", http.StatusNotFound, "A destination does not exist, has an invalid name, or does not support the operation.", "", ofKind(broker.KindInvalidDestination)},
	{"inUse", http.StatusConflict, "The object is in use, or already exists.", "", ofKind(broker.KindInUse)},
	{"resourceLimit", http.StatusInsufficientStorage, "A limit is reached, for example that of the bin.", "", ofKind(broker.KindResourceLimit)},
	{"incomplete", http.StatusConflict, "The operation has skipped messages. `done` counts them, and `detail` says why.", "", is(ErrIncomplete)},
	{"failed", http.StatusConflict, "The request has failed for another reason.", "", func(error) bool { return true }},
}

func is(targets ...error) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
}

func ofKind(k broker.Kind) func(error) bool {
	return func(err error) bool { return broker.KindOf(err) == k }
}

func either(a, b func(error) bool) func(error) bool {
	return func(err error) bool { return a(err) || b(err) }
}

func isSelectorError(err error) bool {
	_, ok := errors.AsType[*selector.Error](err)
	return ok
}

// FailureOf returns the class of an error.
func FailureOf(err error) *Failure {
	return &Failures[slices.IndexFunc(Failures, func(f Failure) bool { return f.includes(err) })]
}

// Status returns the HTTP status code for an error, which may be nil.
func Status(err error) int {
	if err == nil {
		return http.StatusOK
	}
	return FailureOf(err).Status
}

// A fieldError is an error in one field or parameter of a request.
type fieldError struct {
	error
	field string
}

func (e fieldError) Unwrap() error { return e.error }

// InField attributes err, which may be nil, to a field or parameter of the request.
func InField(field string, err error) error {
	if err == nil {
		return nil
	}
	return fieldError{err, field}
}

// BadField returns an ErrBad for a field or parameter of the request.
func BadField(field, format string, args ...any) error {
	return InField(field, fmt.Errorf("%w: %w", ErrBad, fmt.Errorf(format, args...)))
}

// FieldOf returns the field or parameter that has caused err, or "".
func FieldOf(err error) string {
	if e, ok := errors.AsType[fieldError](err); ok {
		return e.field
	}
	return FailureOf(err).field
}

// Detail returns the text of err without the beginning that only names its class.
func Detail(err error) string {
	if e, ok := errors.AsType[incompleteError](err); ok {
		return strings.TrimPrefix(e.skipped, ", ")
	}
	text := err.Error()
	if e, ok := errors.AsType[*broker.Error](err); ok && e.Detail == "" && e.Err != nil {
		text = strings.TrimPrefix(text, strings.TrimSuffix(e.Error(), e.Err.Error()))
	}
	for _, class := range []error{ErrBad, ErrMissing} {
		text = strings.TrimPrefix(text, class.Error()+": ")
	}
	return text
}
