package openwire

import (
	"errors"
	"fmt"
)

// ErrMalformed is returned for input that is not a valid frame in the negotiated version. The
// stream cannot be read any further.
var ErrMalformed = errors.New("malformed OpenWire command")

// ErrTooBig is returned for a frame that exceeds a limit: a local limit when reading, or the peer's
// limit when writing.
var ErrTooBig = errors.New("OpenWire command too big")

// ErrVersion is returned for a command that does not exist in the negotiated version.
var ErrVersion = errors.New("OpenWire command requires a later protocol version")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
}

func tooBig(unit string, size, limit int) error {
	return fmt.Errorf("%w: %d %s, the limit is %d", ErrTooBig, size, unit, limit)
}
