package wire

import (
	"errors"
	"fmt"
)

// ErrMalformed is returned for bytes that are no frame of the agreed version.
// Nothing can be read after it.
var ErrMalformed = errors.New("malformed OpenWire command")

// ErrTooBig is returned for a frame that exceeds one of the limits: ours when
// reading, the peer's when writing.
var ErrTooBig = errors.New("OpenWire command too big")

// ErrVersion is returned for a command that the agreed version does not know.
var ErrVersion = errors.New("OpenWire command of a later version")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
}

func tooBig(unit string, size, limit int) error {
	return fmt.Errorf("%w: %d %s, allowed are %d", ErrTooBig, size, unit, limit)
}
