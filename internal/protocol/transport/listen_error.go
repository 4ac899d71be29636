package transport

import (
	"fmt"
	"net"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
)

// listenError wraps an error from opening a port with advice for the operator.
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
		return &TakenError{by, fmt.Errorf("connector %s: port %s on %s is in use by another process: stop it or give the connector another port%s: %w", name, port, host, holder, err)}
	case platform.Is(err, syscall.EACCES):
		return fmt.Errorf("connector %s: this user is not permitted to open port %s: choose a port above 1023 or grant the permission: %w", name, port, err)
	case platform.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("connector %s: %s is not an address of this machine: use 0.0.0.0 or a local address: %w", name, host, err)
	}
	return fmt.Errorf("connector %s: listen on %s: %w", name, bind, err)
}
