package relaywire

import (
	"errors"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
)

// An Error is an error on a relay stream. It keeps the kind, the text, and the sentinel that a
// protocol may test for.
type Error struct {
	Kind     uint8
	Op       string `cbor:",omitempty"`
	Detail   string `cbor:",omitempty"`
	Cause    string `cbor:",omitempty"`
	Sentinel string `cbor:",omitempty"` // the name of a sentinel error
}

// sentinels has the errors that keep their identity on a relay stream.
var sentinels = map[string]error{
	"no branch": broker.ErrNoBranch, "not prepared": broker.ErrNotPrepared, "prepared": broker.ErrPrepared, "forced": broker.ErrForced,
	"forced back": broker.ErrForcedBack, "branch finished": broker.ErrBranchFinished, "torn": broker.ErrTorn, "token expired": broker.ErrTokenExpired,
	"topic removed": session.ErrTopicRemoved,
}

// ToError returns the description of err, which may be nil.
func ToError(err error) *Error {
	if err == nil {
		return nil
	}
	w := &Error{Kind: uint8(broker.KindOf(err)), Detail: err.Error()}
	if e, ok := err.(*broker.Error); ok {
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

// FromError returns the error that w describes. w may be nil.
func FromError(w *Error) error {
	if w == nil {
		return nil
	}
	e := &broker.Error{Kind: broker.Kind(w.Kind), Op: w.Op, Detail: w.Detail}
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
