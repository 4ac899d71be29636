package stomp

import (
	"errors"
	"fmt"
)

// ErrMalformed is returned for input that is not a valid frame.
var ErrMalformed = errors.New("malformed frame")

// ErrTooBig is returned for a frame that exceeds one of the limits.
var ErrTooBig = errors.New("frame too big")

// Limits are the maximum sizes that a Reader accepts, in bytes unless noted.
type Limits struct {
	Command int // the command line
	Line    int // one header line, before unescaping
	Headers int // the number of headers
	Head    int // all header lines together
	Body    int // the body
	Frame   int // headers and body together; 0 means no separate limit
}

// Default returns ActiveMQ's limits, and an additional limit on the total size of the headers.
func Default() Limits {
	return Limits{Command: 1 << 10, Line: 10 << 10, Headers: 1000, Head: 256 << 10, Body: 100 << 20}
}

// Login returns the limits for a peer that has not logged in. They allow a token of 16 KiB as the passcode.
func Login() Limits {
	return Limits{Command: 1 << 10, Line: 32 << 10, Headers: 64, Head: 32 << 10, Body: 8 << 10, Frame: 32 << 10}
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
}

func tooBig(subject string, limit int) error {
	return fmt.Errorf("%w: %s exceeds the limit of %d", ErrTooBig, subject, limit)
}
