package transport

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"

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
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return Process{}
	}
	//lint:ignore SA1019 netlink is faster, but this runs once, after a port was found in use
	v4, _ := proc.NetTCP() // a table is missing if its protocol is turned off
	//lint:ignore SA1019 as above
	v6, _ := proc.NetTCP6()
	for _, s := range slices.Concat(v4, v6) {
		if s.LocalPort == n && s.St == tcpListenState {
			if p, ok := socketOwner(proc, s.Inode); ok {
				return p
			}
		}
	}
	return Process{}
}

// tcpListenState is the value of the LISTEN state in /proc/net/tcp.
const tcpListenState = 0x0A

// socketOwner returns the process that has a socket open.
func socketOwner(proc procfs.FS, inode uint64) (Process, bool) {
	all, err := proc.AllProcs()
	if err != nil {
		return Process{}, false
	}
	socket := fmt.Sprintf("socket:[%d]", inode)
	for _, p := range all {
		if open, err := p.FileDescriptorTargets(); err == nil && slices.Contains(open, socket) {
			name, err := p.Comm()
			return Process{name, p.PID}, err == nil
		}
	}
	return Process{}, false
}
