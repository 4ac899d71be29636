package transport

import (
	"fmt"
	"net"
	"syscall"

	"github.com/quorate/quorate/internal/platform"
)

// explain says what an operator can do about a port that cannot be had.
func listenError(name, bind string, err error) error {
	host, port, splitErr := net.SplitHostPort(bind)
	switch {
	case splitErr != nil:
		return fmt.Errorf("connector %s: %q is not host:port: %w", name, bind, splitErr)
	case platform.Is(err, syscall.EADDRINUSE):
		holder, by := "", Holder(port)
		if by.ID > 0 {
			holder = fmt.Sprintf(" (%s, process %d)", by.Name, by.ID)
		}
		return &TakenError{by, fmt.Errorf("connector %s: port %s on %s is taken by another process: stop it or give the connector another port%s: %w", name, port, host, holder, err)}
	case platform.Is(err, syscall.EACCES):
		return fmt.Errorf("connector %s: port %s may not be opened by this user: choose one above 1023 or grant the right: %w", name, port, err)
	case platform.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("connector %s: %s is no address of this machine: use 0.0.0.0 or one that is: %w", name, host, err)
	}
	return fmt.Errorf("connector %s: listen on %s: %w", name, bind, err)
}
