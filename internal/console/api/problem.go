package api

import (
	"errors"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
)

// A Problem is the response to a failed request.
type Problem struct {
	Error    string `json:"error"`
	Code     string `json:"code"`               // of a model.Failure
	Field    string `json:"field,omitempty"`    // the field or parameter at fault, if it is known
	Detail   string `json:"detail,omitempty"`   // Error without its class and the advice to force, if that differs
	Forcible bool   `json:"forcible,omitempty"` // force=true overcomes this refusal
	Done     any    `json:"done,omitempty"`     // the result of an operation that has partly succeeded
}

// WriteProblem answers a request that has failed. done is the result up to the failure, or nil.
func WriteProblem(w http.ResponseWriter, err error, done any) {
	failure := model.FailureOf(err)
	p := Problem{Error: err.Error(), Code: failure.Code, Field: model.FieldOf(err), Detail: model.Detail(err), Done: done}
	if e, ok := errors.AsType[forcibleError](err); ok {
		p.Forcible, p.Detail = true, strings.ReplaceAll(p.Detail, e.hint, "")
	}
	if p.Detail == p.Error {
		p.Detail = ""
	}
	writeJSON(w, failure.Status, p)
}

// A forcibleError is a refusal that force overcomes.
type forcibleError struct {
	error
	hint string // the part of the text that says so
}

func (e forcibleError) Unwrap() error { return e.error }

// markForcible returns err, which may be nil, as a forcibleError if the broker has advised forcing the request.
func markForcible(err error, review *master.Review) error {
	if err == nil {
		return nil
	}
	if hint := review.HintIn(err.Error()); hint != "" {
		return forcibleError{err, hint}
	}
	return err
}
