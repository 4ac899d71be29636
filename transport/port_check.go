package transport

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/platform"
)

// Try returns why a connector could not be opened now, nil if it could. Nobody can
// connect meanwhile: the port is bound and never listened on.
func Try(name, bind string) error {
	addr, err := net.ResolveTCPAddr("tcp", bind)
	if err != nil {
		return listenError(name, bind, err)
	}
	if addr.Port == 0 {
		return nil
	}
	if err := platform.TryBind(addr); err != nil {
		return listenError(name, bind, err)
	}
	return nil
}

// A Process is one that has a port open. It is not known, and zero, where it belongs to another
// user.
type Process struct {
	Name string
	ID   int
}

// A TakenError says that somebody has the port of a connector.
type TakenError struct {
	By  Process
	err error
}

// Error says who that is.
func (e *TakenError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *TakenError) Unwrap() error { return e.err }

// Holder returns the process that listens on a port, the zero Process if that is not known.
func Holder(port string) Process {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return Process{}
	}
	suffix := fmt.Sprintf(":%04X", n)
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		raw, err := os.ReadFile(table)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(raw)) {
			f := strings.Fields(line) // number, local address, remote address, state, …, inode
			if len(f) < 10 || !strings.HasSuffix(f[1], suffix) || f[3] != tcpListenState {
				continue
			}
			if p, ok := socketOwner("socket:[" + f[9] + "]"); ok {
				return p
			}
		}
	}
	return Process{}
}

// listening is the state of a listener in the kernel's table.
const tcpListenState = "0A"

// owner returns the process that has a socket open.
func socketOwner(socket string) (Process, bool) {
	open, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return Process{}, false
	}
	for _, fd := range open {
		if target, err := os.Readlink(fd); err != nil || target != socket {
			continue
		}
		dir := filepath.Dir(filepath.Dir(fd))
		name, err := os.ReadFile(filepath.Join(dir, "comm"))
		id, errID := strconv.Atoi(filepath.Base(dir))
		return Process{strings.TrimSpace(string(name)), id}, err == nil && errID == nil
	}
	return Process{}, false
}
