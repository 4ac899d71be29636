package broker

import "errors"

// A wireError is an error on a relay stream. It keeps the kind, the text, and the sentinel that a
// protocol may test for.
type wireError struct {
	Kind     Kind
	Op       string `cbor:",omitempty"`
	Detail   string `cbor:",omitempty"`
	Cause    string `cbor:",omitempty"`
	Sentinel string `cbor:",omitempty"` // a key of sentinels
}

// sentinels has the errors that keep their identity on a relay stream.
var sentinels = map[string]error{
	"no branch": ErrNoBranch, "not prepared": ErrNotPrepared, "prepared": ErrPrepared, "forced": ErrForced,
	"forced back": ErrForcedBack, "branch finished": ErrBranchFinished, "torn": ErrTorn, "token expired": ErrTokenExpired,
}

func toWireError(err error) *wireError {
	if err == nil {
		return nil
	}
	w := &wireError{Kind: KindOf(err), Detail: err.Error()}
	if e, ok := err.(*Error); ok {
		if w.Op, w.Detail = e.Op, e.Detail; e.Err != nil {
			w.Cause = e.Err.Error()
		}
	}
	for name, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			w.Sentinel = name
		}
	}
	return w
}

// err returns the error that w describes. w may be nil.
func (w *wireError) err() error {
	if w == nil {
		return nil
	}
	e := &Error{Kind: w.Kind, Op: w.Op, Detail: w.Detail}
	if w.Cause != "" || w.Sentinel != "" {
		e.Err = &remoteCause{w.Cause, sentinels[w.Sentinel]}
	}
	return e
}

// A remoteCause is the cause of an error that occurred at the other end of a relay stream.
type remoteCause struct {
	text     string
	sentinel error
}

func (c *remoteCause) Error() string { return c.text }
func (c *remoteCause) Unwrap() error { return c.sentinel }
