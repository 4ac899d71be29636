package tcp

import (
	"errors"
	"net"
)

// IsTimeout reports whether err is, or wraps, the timeout of a network operation.
func IsTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}
