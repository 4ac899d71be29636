package model

import (
	"errors"
	"net/http"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
)

// ErrBad is returned for an invalid request.
var ErrBad = errors.New("bad request")

// ErrMissing is returned when the named object does not exist.
var ErrMissing = errors.New("not found")

// ErrIncomplete is returned, together with the counts, when an operation has skipped messages.
var ErrIncomplete = errors.New("the operation is incomplete")

// Status returns the HTTP status code for an error.
func Status(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, ErrForbidden), errors.Is(err, ErrForeign):
		return http.StatusForbidden
	case errors.Is(err, ErrBad):
		return http.StatusBadRequest
	case errors.Is(err, backup.ErrCut):
		return http.StatusGone
	case errors.Is(err, ErrMissing), errors.Is(err, backup.ErrNoShot):
		return http.StatusNotFound
	case errors.Is(err, console.ErrNotMaster), errors.Is(err, ErrUnavailable):
		return http.StatusServiceUnavailable
	}
	switch broker.KindOf(err) {
	case broker.KindInvalidDestination, broker.KindNotFound:
		return http.StatusNotFound
	case broker.KindInvalidSelector, broker.KindInvalidArgument, broker.KindInvalidClientID:
		return http.StatusBadRequest
	case broker.KindInUse:
		return http.StatusConflict
	case broker.KindSecurity:
		return http.StatusForbidden
	case broker.KindResourceLimit:
		return http.StatusInsufficientStorage
	case broker.KindNotMaster, broker.KindUnknown:
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}
