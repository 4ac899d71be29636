package timing

import (
	"errors"
	"net"
	"os"
	"time"
)

// Pause is the delay of a timer that shows that the process was not running.
const Pause = 250 * time.Millisecond

// UnlessSilent performs a read or write that fails with [os.ErrDeadlineExceeded] after limit without progress. A pause of
// this process is not the other end's silence, so the wait continues for at least a quarter of limit after one.
//
// try sets the deadline of its connection and performs the operation. It is called again after a timeout, unless
// another goroutine has caused that timeout with an earlier deadline.
func UnlessSilent(limit time.Duration, try func(deadline time.Time) (int, error)) (int, error) {
	for last := false; ; {
		wait := limit / 4
		if !last {
			wait = limit - wait
		}
		deadline := time.Now().Add(wait)
		n, err := try(deadline)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		late := time.Since(deadline)
		paused := late >= Pause
		if late < 0 || last && !paused {
			return 0, err
		}
		last = !paused
	}
}

// Read reads from conn under [UnlessSilent].
func Read(conn net.Conn, p []byte, limit time.Duration) (int, error) {
	return UnlessSilent(limit, func(deadline time.Time) (int, error) {
		if err := conn.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
		return conn.Read(p)
	})
}
