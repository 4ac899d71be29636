package platform

import (
	"syscall"
	"time"
	_ "unsafe" // for go:linkname

	"golang.org/x/sys/unix"
)

// RelaxTimers lets the kernel end the sleeps of this process up to a millisecond late.
//
// While any goroutine runs, Go's monitor thread asks for sleeps of 20 microseconds. In a node that answers one request at
// a time, its wake-ups are half of all context switches. No request waits for a timer of that precision.
func RelaxTimers() {
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(time.Millisecond), 0) // only advice
}

// SyncData makes the data of a file durable, like the method of f. fd is the descriptor of f.
//
// An ordinary system call keeps its processor until Go's monitor thread takes it away, which takes longer than a flush; see
// RelaxTimers. This call leaves the processor to other goroutines at once.
func SyncData(_ interface{ SyncData() error }, fd uintptr) error {
	if errno := blockingFdatasync(fd); errno != 0 {
		return errno
	}
	return nil
}

// The stack must not grow or move between the two calls of the runtime.
//
//go:nosplit
//go:norace
func blockingFdatasync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	exitsyscall()
	return errno
}

// The runtime promises to keep these two functions [go.dev/issue/67401].

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
