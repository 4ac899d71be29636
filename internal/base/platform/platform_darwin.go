package platform

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Uptime reads CLOCK_MONOTONIC_RAW, which on macOS continues during sleep.
func Uptime() (time.Duration, error) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &t)
	return time.Duration(t.Nano()), err
}

func blockSize(st *unix.Statfs_t) int64 { return int64(st.Bsize) }

// Supervised puts the child into a process group of its own.
func Supervised() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// SetUserTimeout sets TCP_RXT_CONNDROPTIME, in whole seconds.
func SetUserTimeout(c syscall.RawConn, d time.Duration) error {
	return tune(c, unix.IPPROTO_TCP, unix.TCP_RXT_CONNDROPTIME, int(max(d/time.Second, 1)))
}

func peerOf(fd uintptr) (Peer, error) {
	cred, err := unix.GetsockoptXucred(int(fd), unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return Peer{}, err
	}
	pid, err := unix.GetsockoptInt(int(fd), unix.SOL_LOCAL, unix.LOCAL_PEERPID)
	return Peer{UID: int(cred.Uid), PID: pid}, err
}
