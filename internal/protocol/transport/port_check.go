package transport

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/platform"
)

// Try checks whether a connector's port could be opened now, and returns the error if not. It binds
// the port without listening, so no client can connect during the check.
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

// A Process identifies the process that has a port open. It is zero if the process is unknown, for
// example because it belongs to another user.
type Process struct {
	Name string
	ID   int
}

// A TakenError reports that a connector's port is already in use.
type TakenError struct {
	By  Process
	err error
}

// Error returns the message, which names the process if it is known.
func (e *TakenError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *TakenError) Unwrap() error { return e.err }

// Holder returns the process that listens on a port, or the zero Process if it is unknown.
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

// tcpListenState is the value of the LISTEN state in /proc/net/tcp.
const tcpListenState = "0A"

// socketOwner returns the process that has a socket open.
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
