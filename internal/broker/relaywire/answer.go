package relaywire

import (
	"bytes"

	"github.com/quorate/quorate/internal/base/varint"
)

// An Answer is the master's response to a request.
type Answer struct {
	Number uint64
	Flags  AnswerFlags
	Err    *Error
	Result []byte // the CBOR result of a call
}

// AnswerFlags modify an Answer.
type AnswerFlags uint64

// The flags of an answer.
const (
	AnswerAccepted  AnswerFlags = 1 << iota // a request with FlagAwaited was accepted, and its outcome follows
	AnswerRefused                           // the broker refused the request without starting it
	AnswerTxFailed                          // the request's transaction can no longer commit
	AnswerCommitted                         // the commit took effect, even if there is an error
)

// AppendFields appends the frame's payload, up to the result.
func (a *Answer) AppendFields(b []byte) []byte {
	var err []byte
	if a.Err != nil {
		err = Encode(a.Err)
	}
	return appendText(AppendNumbers(b, a.Number, uint64(a.Flags)), err)
}

// Decode reads the payload of a frame.
func (a *Answer) Decode(payload []byte) error {
	r := &varint.Reader{B: payload}
	a.Number, a.Flags = r.Uvarint(), AnswerFlags(r.Uvarint())
	encoded := r.Bytes()
	if r.Bad {
		return ErrBadFrame
	}
	if len(r.B) > 0 {
		a.Result = bytes.Clone(r.B)
	}
	if len(encoded) == 0 {
		return nil
	}
	w, err := Decode[*Error](encoded)
	a.Err = w
	return err
}
