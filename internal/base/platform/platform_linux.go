package platform

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// blockSize returns the unit of the block counts in st. Bsize is the preferred transfer size, which
// may be larger.
func blockSize(st *unix.Statfs_t) int64 { return cmp.Or(int64(st.Frsize), int64(st.Bsize)) }

// Supervised returns the attributes of a child process that does not receive Ctrl-C from the
// terminal, so its parent must forward the signal. On Linux the child is also killed when the
// thread that started it exits.
func Supervised() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// DropCache advises the kernel to remove a file from the page cache.
func DropCache(fd uintptr) {
	_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) // only advice
}

// StartWriteback advises the kernel to start writing a range of a file to the disk. It does not wait,
// and it leaves any write error for the next sync to report.
func StartWriteback(fd uintptr, offset, length int64) {
	_ = unix.SyncFileRange(int(fd), offset, length, unix.SYNC_FILE_RANGE_WRITE) // only advice
}

// SetUserTimeout makes the kernel close a connection whose peer acknowledges no data for d.
func SetUserTimeout(c syscall.RawConn, d time.Duration) error {
	return tune(c, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// Unresponsive reports whether a TCP peer has left repeated packets unanswered for at least d. A
// peer that merely stops reading does not count, because its kernel still answers while the receive
// window is closed.
func Unresponsive(c syscall.RawConn, d time.Duration) bool {
	var info *unix.TCPInfo
	err := control(c, func(fd uintptr) (err error) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	if err != nil {
		return false
	}
	silent := time.Duration(info.Last_ack_recv) * time.Millisecond
	return silent >= d && (info.Retransmits >= 2 || info.Probes >= 2)
}

// PeerClosed reports whether a socket will receive nothing beyond its unread input, because either
// end has closed it or the connection has failed.
func PeerClosed(c syscall.RawConn) bool {
	var ready int
	closed := c.Control(func(fd uintptr) {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // after an error, the caller asks again later
	})
	return closed != nil || ready > 0
}

// withAlias calls do with a short name for path, for the address of a Unix socket.
func withAlias(path string, do func(string) error) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
}

func peerOf(fd uintptr) (Peer, error) {
	cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Peer{}, err
	}
	return Peer{UID: int(cred.Uid), PID: int(cred.Pid)}, nil
}
